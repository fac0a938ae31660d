package storedir

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	loopfs.Isolate()
	os.Exit(m.Run())
}

// filler takes every free block of a file system, as another program would.
func filler(t *testing.T, dir string) (fill func()) {
	file, err := os.Create(filepath.Join(dir, "filler"))
	check(t, err)
	t.Cleanup(func() { check(t, file.Close()) })
	var size int64
	return func() {
		for step := int64(64 << 20); step >= 1024; {
			if err := syscall.Fallocate(int(file.Fd()), 0, size, step); errors.Is(err, syscall.ENOSPC) {
				step /= 4
			} else {
				check(t, err)
				size += step
			}
		}
	}
}

func TestEveryLogTakesRetentionAndDeletionOnAFullDisk(t *testing.T) {
	const logs, perCommit = 400, 50
	for kind, size := range map[loopfs.Kind]int64{loopfs.Ext4: 16 << 20, loopfs.XFS: 300 << 20} {
		t.Run(string(kind), func(t *testing.T) {
			dir := loopfs.New(t, kind, size).Path
			want := Catalog{}
			for i := range logs {
				want[fmt.Sprint("log", i)] = Entry{}
			}
			check(t, want.Write(dir))
			w, err := OpenWriter(dir)
			check(t, err)
			defer w.Close()
			fill := filler(t, dir)

			for _, entry := range []Entry{
				{RetentionMillis: math.MaxInt64},
				{RetentionMillis: math.MaxInt64, RetentionBytes: math.MaxInt64},
				{RetentionMillis: math.MaxInt64, RetentionBytes: math.MaxInt64, Deleted: true},
			} {
				for first := 0; first < logs; first += perCommit {
					reader, err := os.Open(filepath.Join(dir, CatalogName)) // it would keep a replaced file's blocks
					check(t, err)
					defer reader.Close()
					fill()
					tooLarge := Catalog{"log0": {Rewrite: &Rewrite{Batch: make([]byte, 1<<20)}}}
					if first == perCommit && !errors.Is(w.Commit(tooLarge), syscall.ENOSPC) {
						t.Fatal("the disk is not full")
					}
					fill()
					changes := Catalog{}
					for i := first; i < first+perCommit; i++ {
						name := fmt.Sprint("log", i)
						changes[name], want[name] = entry, entry
					}
					check(t, w.Commit(changes))
					expectCatalog(t, dir, want)
				}
			}
		})
	}
}

func TestDeletionNeedsNoSpareWhileTheCatalogHasRoom(t *testing.T) {
	dir := loopfs.New(t, loopfs.Ext4, 16<<20).Path
	check(t, Catalog{"events": {}}.Write(dir))
	w, err := OpenWriter(dir)
	check(t, err)
	defer w.Close()
	check(t, w.Commit(Catalog{"events": {Rewrite: &Rewrite{Batch: make([]byte, outdatedBytesMin)}}})) // the next change is a rewrite
	check(t, os.Truncate(filepath.Join(dir, spareName), 0))
	fill := filler(t, dir)
	fill()
	if err := w.Commit(Catalog{"events": {Rewrite: &Rewrite{Batch: make([]byte, 1<<20)}}}); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a change that is too large: %v", err)
	}
	fill()
	deleted := Catalog{"events": {Deleted: true}}
	check(t, w.Commit(deleted))
	expectCatalog(t, dir, deleted)
}

func TestRewriteLeavesABlankSpareAndReturnsSpace(t *testing.T) {
	w, dir := openCopy(t, "testdata/version2")
	check(t, w.Commit(Catalog{"events": {Rewrite: &Rewrite{Batch: make([]byte, 1<<20)}}}))
	check(t, w.Commit(Catalog{"events": {}}))
	for _, name := range []string{CatalogName, spareName} {
		found, err := os.ReadFile(filepath.Join(dir, name))
		check(t, err)
		if blank := len(bytes.TrimSpace(found)) == 0; len(found) != 2*blockBytes || blank != (name == spareName) {
			t.Errorf("%s has %d bytes: %.60q", name, len(found), found)
		}
	}
}

func TestReadOutlastsARewrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, CatalogName)
	check(t, syscall.Mkfifo(path, uint32(fileMode))) // the read waits while the test replaces and blanks the file
	done := make(chan error)
	go func() {
		old, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			err = errors.Join(version2.Write(dir), old.Close())
		}
		done <- err
	}()
	expectCatalog(t, dir, version2)
	check(t, <-done)
}

func TestEntryGrowthIsBounded(t *testing.T) {
	longest := Entry{RetentionMillis: math.MaxInt64, RetentionBytes: math.MaxInt64, Deleted: true}
	if growth := len(line("a", longest)) - len(line("a", Entry{})); growth != entryGrowthMax {
		t.Errorf("a line grows by %d bytes, want %d", growth, entryGrowthMax)
	}
}

func TestUnusableCatalogDoesNotBecomeTheSpare(t *testing.T) {
	w, dir := openCopy(t, "testdata/version2")
	path := filepath.Join(dir, CatalogName)
	for range 2 {
		check(t, errors.Join(os.Remove(path), os.Symlink("/outside", path)))
		if restored, err := w.Restore(); !restored || err != nil {
			t.Fatalf("restored %v: %v", restored, err)
		}
		expectCatalog(t, dir, version2)
	}
}

func TestCatalogWithAWriteErrorDoesNotBecomeTheSpare(t *testing.T) {
	if testenv.RanAlone(t) { // the limit below also applies to the files that go test writes
		return
	}
	const writable = 4 * blockBytes
	w, dir := openCopy(t, "testdata/version2")
	check(t, w.Commit(Catalog{"events": {Rewrite: &Rewrite{Batch: make([]byte, writable)}}}))
	check(t, w.Commit(Catalog{"events": {}}))
	old, err := os.Open(filepath.Join(dir, CatalogName))
	check(t, err)
	defer old.Close()

	var limit syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: writable, Max: limit.Max}))
	err = w.Commit(version2)
	check(t, errors.Join(err, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit)))
	expectCatalog(t, dir, version2)
	var status syscall.Stat_t
	if err := syscall.Fstat(int(old.Fd()), &status); err != nil || status.Nlink != 0 {
		t.Errorf("the old catalog has %d names: %v", status.Nlink, err)
	}
}

func TestRestoreIgnoresTheWritersOwnChanges(t *testing.T) {
	w, _ := openCopy(t, "testdata/version2")
	for _, batch := range []int{1, 2 * outdatedBytesMin, 1, 1} { // appends and a rewrite
		if restored, err := w.Restore(); restored || err != nil {
			t.Fatalf("restored %v: %v", restored, err)
		}
		check(t, w.Commit(Catalog{"events": {Rewrite: &Rewrite{Batch: make([]byte, batch)}}}))
	}
}
