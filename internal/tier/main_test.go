package tier

import (
	"os"
	"testing"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/testkit/testenv"
)

// The quick tier keeps the stores in memory if there is room, because creating and syncing files takes a third of its CPU time.
func TestMain(m *testing.M) {
	const memory, room = "/dev/shm", 1 << 30
	if info, err := fsinfo.Of(memory); err == nil && info.FreeBytes >= room && !testenv.Soak() {
		os.Setenv("GOTMPDIR", memory)
	}
	m.Run()
}
