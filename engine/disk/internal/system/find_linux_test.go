package system

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A local file system that is taken for a remote one makes every acknowledgement wait for another thread.
func TestOnlyKnownFileSystemsAreLocal(t *testing.T) {
	wantRemote := map[string]bool{"ext4": false, "xfs": false, "btrfs": false, "zfs": false, "tmpfs": false, "overlay": false, "proc": true}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]string{} // a later mount hides an earlier one
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		types[fields[1]] = fields[2]
	}
	for _, path := range []string{"/", "/tmp", "/dev/shm", "/proc"} {
		want, listed := wantRemote[types[path]]
		if !listed {
			continue
		}
		directory, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		if IsRemote(directory) != want {
			t.Errorf("%s on %s is remote: %t", path, types[path], !want)
		}
		_ = unix.Close(directory)
	}
}
