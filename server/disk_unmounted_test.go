package server

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"ringlog/broker"
	"ringlog/cluster"
	"ringlog/cluster/expiry"
	"ringlog/engine"
	"ringlog/frontend/security"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestMoveIsNotRecordedInAnEmptyMountPoint(t *testing.T) {
	const settings = "log.dirs=a,b"
	newMovingNode(t, settings)
	s := start(t, disksConfig(t, settings))
	mustSucceed(t, errors.Join(os.Rename("b", "b.unmounted"), os.Mkdir("b", 0o700)))
	err := s.disks.recordDisk(engine.LogID{1}, 0, 1)
	if noticed := s.engine.Disks()[1].Err != nil; !noticed && !errors.Is(err, errNotMounted) {
		t.Errorf("recording a move to the unmounted disk: %v", err)
	}
	if files, err := os.ReadDir("b"); err != nil || len(files) > 0 {
		t.Errorf("the mount point has %v, error %v", files, err)
	}
}

func TestMetadataFilesAreNotWrittenToAnEmptyMountPoint(t *testing.T) {
	dir := t.TempDir() + "/m"
	mustSucceed(t, os.Mkdir(dir, 0o700))
	s := unstartedServer(t, dir)
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".unmounted"), os.Mkdir(dir, 0o700)))
	moves := moveStore{s.lock}
	image := meta.NewImage()
	for name, err := range map[string]error{
		"no reports":        s.metadata.applyConflictReports(nil),
		"the feature level": s.disks.raiseFormat(image),
		"the disks":         s.disks.recordDisks(),
		"no log ends":       s.disks.forgetEnds(engine.DiskID{}),
		"a move":            moves.Add(broker.RequestedMove{}),
		"all moves":         moves.Replace(make([]broker.RequestedMove, 1)),
		"conflict reports":  s.metadata.applyConflictReports(make([]cluster.ConflictReport, 1)),
		"doubted removals":  s.metadata.distrustRemovals(nil, image, false),
		"replaced metadata": s.metadata.prepareForSnapshot(image, image, nil),
	} {
		if !errors.Is(err, errDirectoryGone) {
			t.Errorf("storing %s: %v", name, err)
		}
	}
	if s.metadata.replacedIsAcknowledged() {
		t.Error("the missing report counts as acknowledged")
	}
	s.metadata.saveLeftOver([]meta.LogID{{1}})
	s.expiry.record.Store(new(expiry.Record))
	s.storeExpiryRecord(true)
	s.metadata.doubted.logs, s.metadata.doubted.changed, s.stopping = map[meta.LogID]bool{{1}: true}, make(chan struct{}, 1), make(chan struct{})
	s.metadata.doubted.changed <- struct{}{}
	close(s.stopping)
	s.metadata.saveDoubts()
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the mount point has %v, error %v", files, err)
	}
}

// sharedLock returns a lock of dir that several unstarted servers can hold at once.
func sharedLock(t *testing.T, dir string) *nodedir.Dir {
	t.Helper()
	mustSucceed(t, nodedir.Append(dir, nodedir.LockName, ""))
	lock, err := nodedir.Share(dir)
	mustSucceed(t, err)
	t.Cleanup(func() { _ = lock.Release() })
	return lock
}

// unstartedServer returns node 1 with its metadata directory locked.
func unstartedServer(t *testing.T, dir string) *Server {
	config := &resolved{Config: Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}, nodeID: 1}
	config.authority = new(security.Authority)
	s, lock := newServer(config), sharedLock(t, dir)
	s.lock, s.disks.metadata, s.metadata.dir = lock, lock, lock
	return s
}
