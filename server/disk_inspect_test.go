package server

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/meta"
)

// A startup that waits for the quorum has formatted the new disk, and still lists the old one.
func TestToolsAcceptADiskThatAnUnfinishedStartupReplaced(t *testing.T) {
	enterTempDir(t)
	config := disksConfig(t, "log.dirs=a,b,c")
	s := start(t, config)
	old := s.disks.disks[1].diskRecord
	stop(t, s)
	unmount(t, "b")
	mustSucceed(t, MarkDiskReplaced("b"))
	s = start(t, config)
	stop(t, s)
	s.disks.givenUp = []diskRecord{old}
	mustSucceed(t, s.disks.recordDisks())

	for _, dirs := range []string{"a", absolute("a") + "," + absolute("b") + "," + absolute("c")} {
		if got := describeLayout(InspectLayout(dirs)); got != "a b c -b" {
			t.Errorf("%s: %s", dirs, got)
		}
	}
	unmount(t, "c")
	layout, err := InspectLayout(absolute("a") + "," + absolute("b"))
	if err != nil || len(layout.GivenUp) != 1 || len(layout.Disks) != 3 || layout.Disks[2].Err != errLeftOut {
		t.Errorf("with another disk left out: %+v, %v", layout, err)
	}
	mustSucceed(t, os.Mkdir(filepath.Join(LogsDirectory("b"), meta.LogID{1}.String()), 0o700))
	if layout, err := InspectLayout("a"); err != nil || len(layout.GivenUp) > 0 {
		t.Errorf("a disk with logs counts as a replacement: %+v, %v", layout, err)
	}
}
