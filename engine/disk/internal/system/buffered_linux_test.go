package system

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
	"ringlog/test/kit/seccomp"
)

func createBuffered(t *testing.T) *BufferedFile {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return NewBufferedFile(int(file.Fd()))
}

func writeOf(bytes int) *disk.Operation {
	return &disk.Operation{Kind: disk.Write, Buffer: disk.AlignedBytes(bytes)}
}

func TestBufferedWriteFailsOnlyIfWriteBackDoes(t *testing.T) {
	for name, c := range map[string]struct {
		call  uint32
		cause syscall.Errno
		want  error
	}{
		"a device error":     {unix.SYS_SYNC_FILE_RANGE, unix.EIO, unix.EIO},
		"no such call":       {unix.SYS_SYNC_FILE_RANGE, unix.ENOSYS, nil},
		"a denied call":      {unix.SYS_SYNC_FILE_RANGE, unix.EPERM, nil},
		"no free descriptor": {unix.SYS_OPENAT, unix.EMFILE, nil},
	} {
		file := createBuffered(t)
		t.Run(name, func(t *testing.T) {
			seccomp.FailCall(t, c.call, c.cause)
			if _, err := file.Write(writeOf(disk.BlockBytes)); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestOnlyASmallFsyncClosesTheGate(t *testing.T) {
	for bytes, want := range map[int]bool{0: false, smallFsyncBytes: true, smallFsyncBytes + disk.BlockBytes: false} {
		file := createBuffered(t)
		file.gate = new(writeGate)
		if _, err := file.Write(writeOf(bytes)); err != nil {
			t.Fatal(err)
		}
		file.BeginFsync().End()
		if got := file.gate.latest.Load() != nil; got != want {
			t.Errorf("after %d bytes: closed %v, want %v", bytes, got, want)
		}
	}
}

func TestFilesOfAFileSystemShareAGate(t *testing.T) {
	first, second := createBuffered(t), createBuffered(t)
	if first.gate != second.gate {
		t.Error("each file has a gate of its own")
	}
}

func TestLargeWriteWaitsForOneSmallFsync(t *testing.T) {
	file := createBuffered(t)
	file.gate = new(writeGate)
	synctest.Test(t, func(t *testing.T) {
		// start returns a channel with the result of a write, once that has finished or waits at the gate.
		start := func(bytes int) chan error {
			result := make(chan error, 1)
			go func() {
				_, err := file.Write(writeOf(bytes))
				result <- err
			}()
			synctest.Wait()
			return result
		}
		first := file.gate.begin()
		small, large := start(smallWriteBytes), start(2*smallWriteBytes)
		if len(small) != 1 || len(large) != 0 {
			t.Errorf("during an fsync, %d small and %d large writes finished", len(small), len(large))
		}

		hung := file.gate.begin()
		defer hung.End()
		first.End()
		synctest.Wait()
		if len(large) != 1 {
			t.Error("a write waits for a second fsync")
		}

		select {
		case <-start(2 * smallWriteBytes):
		case <-time.After(2 * priorityTime): // on the bubble's clock
			t.Error("a hung fsync stops writes")
		}
	})
}

func TestWriteBacksOfAFileSystemAreLimited(t *testing.T) {
	file := createBuffered(t)
	if file.writeBacks != createBuffered(t).writeBacks {
		t.Error("each file has a limit of its own")
	}
	synctest.Test(t, func(t *testing.T) {
		file.writeBacks = make(chan struct{}, 1)
		file.writeBacks <- struct{}{} // another write is at the limit
		result := make(chan error, 1)
		go func() {
			_, err := file.Write(writeOf(disk.BlockBytes))
			result <- err
		}()
		synctest.Wait()
		if len(result) != 0 {
			t.Error("a write-back has exceeded the limit")
		}
		<-file.writeBacks
		if err := <-result; err != nil || len(file.writeBacks) != 0 {
			t.Errorf("got %v, with %d write-backs left", err, len(file.writeBacks))
		}
	})
}
