package server

import (
	"errors"
	"os"
	"testing"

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
