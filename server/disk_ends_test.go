package server

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/server/internal/nodedir"
)

func TestEndsMatchTheFixture(t *testing.T) {
	const fixture = "testdata/disks/ringlog.ends-1"
	want := diskEnds{{0xab, 1}: {Generation: 2, Offset: 41}}
	text, _ := os.ReadFile(fixture)
	if got, diverged, err := readEnds(fixture); err != nil || diverged || !maps.Equal(got, want) || want.text(false) != string(text) {
		t.Errorf("read %v, %v; wrote %q", got, err, want.text(false))
	}
	if got, diverged, err := readEnds(fixture + "-diverged"); err != nil || !diverged || !maps.Equal(got, want) {
		t.Errorf("read %v, %t, %v", got, diverged, err)
	}
	path := filepath.Join(t.TempDir(), "ends")
	for _, bad := range []string{"", "ringlog ends 2\n", endsHeader + "ab 2 41\n"} {
		mustSucceed(t, nodedir.WriteFile(path, bad))
		if _, _, err := readEnds(path); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestOnlyTheLockedDirectoryIsMarkedRejected(t *testing.T) {
	dir := t.TempDir()
	lock, err := lockDirectory(dir)
	mustSucceed(t, err)
	defer func() { _ = lock.Release() }()
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700)))
	err = markRejected(dir, lock)
	if entries, _ := os.ReadDir(dir); err == nil || len(entries) > 0 {
		t.Errorf("the mount point has %v: %v", entries, err)
	}
}

func TestStatusNamesOtherContentsAtAMountPoint(t *testing.T) {
	enterTempDir(t)
	s := start(t, disksConfig(t, "log.dirs=a,b"))
	mustSucceed(t, errors.Join(os.Rename("b", "unmounted"), os.MkdirAll("b/other", 0o700)))
	waitUntil(t, "status names the cause", func() bool { return s.healthFacts().Disks[1].OtherContents || !canDropCache })
	_ = s.Shutdown(t.Context()) // it may report the offline disk
}

func TestLogFoundOlderLateRejectsItsDisk(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a metadata.log.dir=m")
	s := start(t, config)
	spec := engine.LogSpec{ID: engine.LogID{1}, Label: "t-0", Replica: replica.New(replica.Options{})}
	s.engine.ExpectEnd(0, spec.ID, engine.LogEnd{Generation: 9})
	if _, err := s.engine.Create(t.Context(), spec); !errors.Is(err, engine.ErrDiskOutdated) {
		t.Fatalf("got %v", err)
	}
	waitUntil(t, "the disk is offline", func() bool { return s.engine.Disks()[0].Err != nil && s.healthFacts().Disks[0].NeedsAccept })
	if disk := s.healthFacts().Disks[0]; !disk.Diverged || strings.Contains(disk.Error, "right disk") {
		t.Errorf("status has %+v", disk)
	}
	_ = s.Shutdown(t.Context()) // it may report the offline disk
	if layout, err := config.Layout(); err != nil || !errors.Is(layout.Disks[0].Err, errRejected) || !isDiverged(layout.Disks[0].Err) {
		t.Fatalf("a restart finds %+v, %v", layout, err)
	} else if _, err := layout.hasLog([16]byte{1}); err == nil || !strings.Contains(err.Error(), "mount the one to keep") {
		t.Errorf("an offline tool says %v", err)
	}
	mustSucceed(t, AcceptDiskCopies("a"))
	stop(t, start(t, config))
	if left, _ := filepath.Glob("m/" + nodedir.EndsPrefix + "*"); len(left) > 0 {
		t.Errorf("%v remains", left)
	}
}
