package server

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"ringlog/server/internal/nodedir"
)

// overdueKeeper returns a keeper whose disk is due for a new label.
func overdueKeeper(s *Server, index int) *diskKeeper {
	return &diskKeeper{set: &s.disks, broker: s.broker, metadataWorks: s.metadataWorks, index: index, logs: s.engine.Disks()[index].Directory, began: time.Now().Add(-runInterval)}
}

// blockList makes writes of the list of disks in a fail.
func blockList(t *testing.T) (unblock func()) {
	const path = "a/" + nodedir.Properties + ".new"
	mustSucceed(t, os.MkdirAll(path+"/obstacle", 0o700))
	return func() { mustSucceed(t, os.RemoveAll(path)) }
}

func TestRunsExposeSnapshots(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newMovingNode(t, dirs)
	list := func() identity {
		id, err := readIdentity("a")
		mustSucceed(t, err)
		return id
	}
	disks := func() []probe { return probeAll([]string{"a", "b"}) }
	plan := func(id identity, listed []probe) diskPlan {
		p, err := planDisks(id, "a", listed, probeAll)
		mustSucceed(t, err)
		return p
	}
	older := list()
	s := start(t, disksConfig(t, dirs))
	if !plan(older, disks()).olderMetadata {
		t.Error("a metadata disk from before the startup passes")
	}

	snapshots := disks()
	ctx, cancel := context.WithCancel(t.Context())
	var keeper sync.WaitGroup
	keeper.Go(func() { overdueKeeper(s, 1).run(ctx) })
	waitUntil(t, "the snapshot to count as older", func() bool { return plan(list(), snapshots).disks[1].restored() })
	cancel()
	keeper.Wait()

	older = list()
	if p := plan(older, disks()); p.olderMetadata || p.disks[1].restored() {
		t.Errorf("a crash would leave %+v", p)
	}
	if stop(t, s); !plan(older, disks()).olderMetadata {
		t.Error("a metadata disk from before the shutdown passes")
	}
}

func TestDelayedLabelIsNotWritten(t *testing.T) {
	dir := t.TempDir()
	lock, err := lockDirectory(dir)
	mustSucceed(t, err)
	defer lock.Release()
	var w labelWriter
	expect := func(run uint64, want error) {
		t.Helper()
		if _, err := w.write(dir, lock, diskLabel{run: run}); !errors.Is(err, want) {
			t.Errorf("run %d: got %v, want %v", run, err, want)
		}
	}
	expect(2, nil)
	expect(1, errLabelBusy)
	w.mu.Lock()
	expect(3, errLabelBusy)
	w.mu.Unlock()
	unmount(t, dir)
	expect(3, errNotMounted)
}
