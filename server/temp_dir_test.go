package server

import (
	"testing"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/testkit/testenv"
)

// enterTempDir changes to a new temporary directory. The quick run keeps it in memory if there is room, because the tests
// of disks start hundreds of brokers, which spend much of their CPU time on creating and syncing files.
func enterTempDir(t *testing.T) {
	const memory, room = "/dev/shm", 1 << 30
	if info, err := fsinfo.Of(memory); err == nil && info.FreeBytes >= room && !testenv.Soak() {
		t.Setenv("GOTMPDIR", memory)
	}
	t.Chdir(t.TempDir())
}
