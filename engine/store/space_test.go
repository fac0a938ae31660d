package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/test/kit/loopfs"
)

// diskUsage sums the sizes of all files.
func diskUsage(t *testing.T, dir string) (bytes int64) {
	must(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
		}
		return nil // the engine replaces files meanwhile
	}))
	return bytes
}

func TestLogThatKeepsOneRecordRecoversFromAFullDisk(t *testing.T) {
	t.Parallel()
	ctx, disk := t.Context(), loopfs.New(t, loopfs.Ext4, 48<<20)
	_, l := openEvents(t, filepath.Join(disk.Path, "store"))
	value := make([]byte, 500_000)
	var err error
	for err == nil {
		_, err = l.Append(ctx, value)
	}
	expectError(t, err, ErrNoSpace)
	_, full := l.Offsets()
	poll := time.Tick(10 * time.Millisecond)
	for end := full; end < 3*full; _, end = l.Offsets() {
		must(t, l.TrimFront(ctx, end-1))
		if _, err := l.Append(ctx, value); errors.Is(err, ErrNoSpace) {
			<-poll
		} else {
			must(t, err)
		}
	}
}

func TestDrainedLogReturnsItsSpaceAndKeepsItsLastRecords(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	empty := diskUsage(t, dir)
	for range 4 {
		must(t, errorOf(l.Append(ctx, bytes.Repeat([]byte("x"), 1<<20))))
	}
	appendWords(t, l, "a b c")
	must(t, errors.Join(l.TrimFront(ctx, 5), s.Close()))
	s, l = openEvents(t, dir) // a log is quiet from the beginning
	for poll := time.Tick(20 * time.Millisecond); diskUsage(t, dir) > empty+512<<10; <-poll {
		expectWords(t, l, 5, "b c")
	}
	expectWords(t, l, 5, "b c")
	must(t, l.Truncate(ctx, 6)) // into the rewritten segment
	appendWords(t, l, "d")
	must(t, s.Close())
	_, l = openEvents(t, dir)
	expectWords(t, l, 5, "b d")
}

func TestResetWorksOnADiskThatOthersHaveFilled(t *testing.T) {
	t.Parallel()
	disk := loopfs.New(t, loopfs.Ext4, 48<<20)
	dir := filepath.Join(disk.Path, "store")
	s, l := openEvents(t, dir)
	appendWords(t, l, "a b")
	other, err := os.Create(filepath.Join(disk.Path, "other"))
	must(t, err)
	for _, offset := range []int64{0, 1000} {
		for _, size := range []int{1 << 20, 1 << 10} {
			for block, err := make([]byte, size), error(nil); err == nil; {
				_, err = other.Write(block)
			}
			must(t, other.Sync())
		}
		must(t, l.Reset(t.Context(), offset))
		expectWords(t, l, offset, "")
	}
	must(t, errors.Join(other.Truncate(0), other.Sync(), other.Close(), s.Close()))
	_, l = openEvents(t, dir)
	appendWords(t, l, "c")
	expectWords(t, l, 1000, "c")
}
