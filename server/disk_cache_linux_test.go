package server

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/segment"
)

// isCached reports whether the first page of a file is in the page cache.
func isCached(t *testing.T, path string) bool {
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	// A read with RWF_NOWAIT would start read-ahead, which can complete before the call returns.
	var pages unix.Cachestat_t
	if unix.Cachestat(uint(file.Fd()), &unix.CachestatRange{Len: 1}, &pages, 0) != nil {
		t.Skip(needsCachestat)
	}
	return pages.Cache > 0
}

const needsCachestat = "inspecting the page cache needs cachestat (Linux 6.5)"

const needsPageCache = "needs a temporary directory on ext4 or XFS, which evict cached pages on request"

func TestDropCacheEvictsAllButStagingFiles(t *testing.T) {
	dir := t.TempDir()
	var status unix.Statfs_t
	if unix.Statfs(dir, &status) != nil || status.Type != unix.EXT4_SUPER_MAGIC && status.Type != unix.XFS_SUPER_MAGIC {
		t.Skip(needsPageCache)
	}
	stays := map[string]bool{segment.JournalName(0): false, "log/0.log": false, segment.StageName(0): true}
	if err := os.Mkdir(filepath.Join(dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name := range stays {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 1<<16), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := dropCache(dir); err != nil {
		t.Fatal(err)
	}
	for name, want := range stays {
		if got := isCached(t, filepath.Join(dir, name)); got != want {
			t.Errorf("%s is cached: %v", name, got)
		}
	}
}
