package system

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
	"ringlog/test/kit/loopfs"
)

func TestMain(m *testing.M) {
	loopfs.Isolate()
	m.Run()
}

// Recovery zeroes what follows the end of each log, so a broker could not start otherwise.
func TestZeroRangeNeedsNoFreeSpace(t *testing.T) {
	const size, piece = 8 << 20, 64 << 10
	for _, kind := range []loopfs.Kind{loopfs.Ext4, loopfs.XFS} {
		t.Run(string(kind), func(t *testing.T) {
			fs := loopfs.New(t, kind, 320<<20)
			create := func(name string) int {
				descriptor, err := unix.Open(filepath.Join(fs.Path, name), unix.O_CREAT|unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0o600)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { unix.Close(descriptor) })
				return descriptor
			}
			segment, ballast := create("segment"), create("ballast")
			data, want := disk.AlignedBytes(piece), make([]byte, size)
			copy(data, bytes.Repeat([]byte{1}, piece))
			err := Preallocate(segment, 0, size)
			for _, at := range []int64{0, size / 2, size - piece} {
				_, failed := unix.Pwrite(segment, data, at)
				err = errors.Join(err, failed)
				copy(want[at:], data)
			}
			for at, step := int64(0), int64(64<<20); step >= disk.BlockBytes; step /= 2 {
				for Preallocate(ballast, at, step) == nil {
					at += step
				}
			}
			for i := range int64(200) { // extent maps take the last blocks, as they do when a journal is replayed
				_, failed := unix.Pwrite(ballast, data[:disk.BlockBytes], i*piece)
				err = errors.Join(err, failed)
			}
			var status unix.Stat_t
			if err := errors.Join(err, ZeroRange(segment, piece/2, size-piece), unix.Fstat(segment, &status)); err != nil {
				t.Fatal(err)
			}
			clear(want[piece/2 : size-piece/2])
			if got, err := os.ReadFile(filepath.Join(fs.Path, "segment")); !bytes.Equal(got, want) {
				t.Errorf("the content is wrong (%v)", err)
			}
			if allocated := status.Blocks * 512; allocated < size {
				t.Errorf("%d of %d bytes are still allocated", allocated, size)
			}
		})
	}
}
