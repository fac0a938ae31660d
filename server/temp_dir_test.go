package server

import (
	"testing"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/testkit/testenv"
)

// diskTempDir is t.TempDir for the tests of disks, which start hundreds of brokers that create and sync many files. The
// quick run keeps it in memory if there is room. The first temporary directory of a test decides where its others are.
func diskTempDir(t *testing.T) string {
	const memory, room = "/dev/shm", 1 << 30
	if info, err := fsinfo.Of(memory); err == nil && info.FreeBytes >= room && !testenv.Soak() {
		t.Setenv("GOTMPDIR", memory)
	}
	return t.TempDir()
}

func enterTempDir(t *testing.T) { t.Chdir(diskTempDir(t)) }
