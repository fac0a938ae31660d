package killtest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/test/kit/loopfs"
)

// bufferedFile is a file that a Disk has opened without O_DIRECT.
type bufferedFile struct {
	t    *testing.T
	fs   *loopfs.FileSystem
	disk disk.Disk
	file disk.File
}

// forEachBufferedDisk runs test with a new file on each backend.
func forEachBufferedDisk(t *testing.T, kind loopfs.Kind, test func(t *testing.T, f bufferedFile)) {
	for _, mode := range []string{backend.Auto, backend.Portable} {
		t.Run(mode, func(t *testing.T) {
			f := bufferedFile{t: t, fs: loopfs.New(t, kind, 128<<20)}
			var err error
			if f.disk, err = backend.Open(f.fs.Path, mode, backend.Options{Buffered: true}); err != nil {
				t.Fatal(err)
			}
			defer f.disk.Close()
			f.file = f.mustRun(disk.Operation{Kind: disk.Open, Path: "file", Flags: disk.Create}).File
			test(t, f)
		})
	}
}

func (f bufferedFile) run(op disk.Operation) disk.Operation {
	op.File = f.file
	f.disk.Submit(&op)
	for f.disk.InFlight() > 0 {
		if _, err := f.disk.Wait(nil, -1); err != nil {
			f.t.Fatal(err)
		}
	}
	return op
}

func (f bufferedFile) mustRun(op disk.Operation) disk.Operation {
	f.t.Helper()
	op = f.run(op)
	if op.Err != nil {
		f.t.Fatal(op.Err)
	}
	return op
}

func TestBufferedIOReachesTheDeviceAsRequested(t *testing.T) {
	forEachBufferedDisk(t, "btrfs", func(t *testing.T, f bufferedFile) {
		view, err := os.Open(filepath.Join(f.fs.Path, "file"))
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		pages := func() (pages unix.Cachestat_t) {
			if unix.Cachestat(uint(view.Fd()), &unix.CachestatRange{}, &pages, 0) != nil {
				t.Skip(needsCachestat)
			}
			return pages
		}

		data := disk.AlignedBytes(1 << 20)
		write := f.mustRun(disk.Operation{Kind: disk.Write, Buffer: data, More: [][]byte{data}, Offset: disk.BlockBytes})
		if got := pages(); write.Done != 2*len(data) || got.Dirty+got.Writeback > 0 {
			t.Errorf("a write of %d bytes left %+v", write.Done, got)
		}

		f.mustRun(disk.Operation{Kind: disk.Flush})
		if err := unix.Fadvise(int(view.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			t.Fatal(err)
		}
		before := pages().Cache
		f.mustRun(disk.Operation{Kind: disk.Read, Buffer: data[:os.Getpagesize()]})
		if loaded := pages().Cache - before; loaded > 1 {
			t.Errorf("a read of one page loaded %d", loaded)
		}
	})
}

// The device works again when the fsync runs, so only the earlier write-back error can fail it.
func TestWriteBackErrorFailsTheWriteAndTheNextFsync(t *testing.T) {
	forEachBufferedDisk(t, loopfs.Ext4, func(t *testing.T, f bufferedFile) {
		write := disk.Operation{Kind: disk.Write, Buffer: disk.AlignedBytes(disk.BlockBytes)}
		f.mustRun(write)
		f.mustRun(disk.Operation{Kind: disk.SyncFilesystem})

		f.fs.Fail()
		if err := f.run(write).Err; !errors.Is(err, unix.EIO) {
			t.Errorf("write: got %v, want EIO", err)
		}
		f.fs.Recover()
		if err := f.run(disk.Operation{Kind: disk.Flush}).Err; !errors.Is(err, unix.EIO) {
			t.Errorf("fsync: got %v, want EIO", err)
		}
	})
}
