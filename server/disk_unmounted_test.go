package server

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"ringlog/broker"
	"ringlog/engine"
)

func TestMoveIsNotRecordedInAnEmptyMountPoint(t *testing.T) {
	const settings = "log.dirs=a,b"
	newMovingNode(t, settings)
	s := start(t, disksConfig(t, settings))
	mustSucceed(t, errors.Join(os.Rename("b", "b.unmounted"), os.Mkdir("b", 0o700)))
	err := s.recordDisk(engine.LogID{1}, 0, 1)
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
	lock, err := lockDirectory(dir)
	mustSucceed(t, err)
	defer lock.release()
	s := &Server{config: &resolved{Config: Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}}, lock: lock}
	mustSucceed(t, errors.Join(os.Rename(dir, dir+".unmounted"), os.Mkdir(dir, 0o700)))
	moves := mountedMoveStore{moveStore(dir), s}
	for _, err := range []error{moves.Add(broker.RequestedMove{}), moves.Replace(make([]broker.RequestedMove, 1))} {
		if !errors.Is(err, ErrDirectoryGone) {
			t.Errorf("storing a move: %v", err)
		}
	}
	s.saveLeftOver("")
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the mount point has %v, error %v", files, err)
	}
}
