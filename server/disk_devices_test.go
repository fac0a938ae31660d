package server

import "testing"

func TestNewDiskOnTheRootFileSystemIsNoticed(t *testing.T) {
	disks := []plannedDisk{{diskRecord: diskRecord{path: "/a"}}, {diskRecord: diskRecord{path: "/b"}}}
	for _, test := range []struct {
		a, b uint64
		want bool
	}{{2, 1, true}, {2, 3, false}, {1, 1, false}} {
		devices := map[string]uint64{"/": 1, "/a": test.a, "/b": test.b}
		if got := looksUnmounted("/b", disks, func(path string) uint64 { return devices[path] }); got != test.want {
			t.Errorf("devices %v: %t", devices, got)
		}
	}
}
