package loopfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/test/kit/testenv"
	"ringlog/test/kit/volume"
)

// TestCutDuringMetadataWriteBack tears the blocks that a file system writes in place during an unmount, which a load
// seldom does. It must then mount, or fail in the known way.
func TestCutDuringMetadataWriteBack(t *testing.T) {
	RunCuts(t, testenv.Seed(), func(t *testing.T, disk *Disk) {
		writeDurably(t, filepath.Join(disk.Path, "file"), nil)
		links := map[string]bool{}
		for disk.MoreCuts() {
			for range 3 {
				changeDirectories(t, disk, links)
			}
			const latency = 20 * time.Millisecond
			disk.SetSpeed(volume.Speed{Latency: latency, Jitter: 0.3})
			unmounted := make(chan error)
			go func() { unmounted <- disk.fs.unmount() }()
			<-time.After(time.Duration(disk.Random.Int64N(int64(4 * latency))))
			disk.Cut(func() {})
			disk.SetSpeed(Jittery)
			if err := <-unmounted; err != nil {
				t.Fatal(err)
			}
			disk.PowerOn()
			if found, err := filepath.Glob(filepath.Join(disk.Path, "*", "*")); len(found) != len(links) {
				t.Fatalf("%d of %d links are left: %v", len(found), len(links), err)
			}
		}
	})
}

// changeDirectories adds and removes links, and commits that to the file system's log. Each directory stays
// near the size at which XFS changes its format.
func changeDirectories(t *testing.T, disk *Disk, links map[string]bool) {
	for range 200 {
		path := filepath.Join(disk.Path, fmt.Sprint(disk.Random.IntN(8)), fmt.Sprintf("%0200d", disk.Random.IntN(34)))
		var err error
		if links[path] {
			err = os.Remove(path)
			delete(links, path)
		} else {
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Link(filepath.Join(disk.Path, "file"), path))
			links[path] = true
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := os.Open(disk.Path)
	if err = errors.Join(err, unix.Syncfs(int(root.Fd())), root.Close()); err != nil {
		t.Fatal(err)
	}
}
