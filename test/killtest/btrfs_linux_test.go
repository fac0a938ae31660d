package killtest

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk/backend"
	"ringlog/internal/base/badblocks"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
)

func TestBtrfsGetsNoDirectWrites(t *testing.T) {
	fs := loopfs.New(t, "btrfs", 128<<20)
	for _, mode := range []string{backend.Auto, backend.Portable} {
		d, err := backend.Open(fs.Path, mode, backend.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if info, err := d.Info(), d.Close(); err != nil || info.Direct {
			t.Errorf("%+v, %v", info, err)
		}
	}
}

func TestBtrfsBlockWithAWrongChecksumIsZeroed(t *testing.T) {
	fs := loopfs.New(t, "btrfs", 128<<20)
	path, good, bad := filepath.Join(fs.Path, "file"), bytes.Repeat([]byte("good"), 1024), bytes.Repeat([]byte("bad!"), 1024)
	if err := os.WriteFile(path, slices.Concat(good, bad, good[:100]), 0o600); err != nil {
		t.Fatal(err)
	}
	fs.Corrupt(bad)
	found, err := badblocks.Find(t.Context(), fs.Path, func(int64) {})
	if err != nil || !slices.Equal(found, []badblocks.Range{{File: "file", Offset: 4096, Bytes: 4096}}) {
		t.Fatalf("found %v, %v", found, err)
	}
	flaky := append(slices.Clone(found), badblocks.Range{File: "file", Bytes: 4096})
	if badblocks.Zero(t.Context(), fs.Path, flaky) == nil {
		t.Error("a block that is readable again did not stop the repair")
	}
	if _, err := os.ReadFile(path); err == nil {
		t.Error("the rejected repair has overwritten a block")
	}
	if err := badblocks.Zero(t.Context(), fs.Path, found); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); !bytes.Equal(got, slices.Concat(good, make([]byte, 4096), good[:100])) {
		t.Errorf("wrong content of %d bytes, %v", len(got), err)
	}
}

func TestStartupReadsBtrfsFromItsDevice(t *testing.T) {
	dir := filepath.Join(loopfs.New(t, "btrfs", 1<<30).Path, "data")
	broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: dir})
	broker.Kill()
	file, err := os.Create(filepath.Join(dir, "logs", "cached"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write(make([]byte, 1<<16)); err != nil {
		t.Fatal(err)
	}
	broker.Restart()
	defer broker.Stop()
	var pages unix.Cachestat_t
	if unix.Cachestat(uint(file.Fd()), &unix.CachestatRange{}, &pages, 0) != nil {
		t.Skip(needsCachestat)
	}
	if pages.Cache > 0 {
		t.Errorf("%d pages of the last run are still cached", pages.Cache)
	}
}

const needsCachestat = "inspecting the page cache needs cachestat (Linux 6.5)"
