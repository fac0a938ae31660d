package releasetest

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ringlog/engine/store"
	"ringlog/engine/storedir"
)

// TestReleasedStoreOpens opens the directories that each release's engine/store wrote. They have every field of the
// catalog: the killed one ends during a deletion and a truncation.
func TestReleasedStoreOpens(t *testing.T) {
	t.Parallel()
	for _, release := range guarded() {
		if !since(firstWithStore, release) {
			continue
		}
		for _, ending := range []string{"stopped", "killed"} {
			t.Run(release+"/"+ending, func(t *testing.T) {
				archive, listing := baseline(release, "store-"+ending+".tar.gz"), baseline(release, "store-"+ending+".txt")
				if *record != "" {
					recordStore(t, ending, archive, listing)
				}
				dir := t.TempDir()
				extract(t, archive, dir)
				expectStoreContents(t, dir, listing)
				expectStoreContents(t, dir, listing) // reads what the first recovery wrote
				expectStoreAppends(t, dir)
			})
		}
	}
}

// recordStore runs testdata/storewriter with the packages of the release.
func recordStore(t *testing.T, ending, archive, listing string) {
	source, dir := sourceDir(t), t.TempDir()
	must(t, os.CopyFS(filepath.Join(source, "storewriter"), os.DirFS("testdata/storewriter")))
	printed := output(t, "", "go", "run", "-C", source, "-tags=", "./storewriter", dir, ending)
	writeBaseline(t, listing, strings.Split(strings.TrimSpace(printed), "\n"))
	pack(t, archive, dir, ".")
}

// forEachLog opens a store, visits its logs and closes it.
func forEachLog(t *testing.T, dir string, visit func(name string, log *store.Log)) {
	s, err := store.Open(t.Context(), dir, store.Options{})
	must(t, err)
	defer func() { must(t, s.Close()) }()
	names, err := s.ListLogs()
	must(t, err)
	for _, name := range names {
		log, err := s.OpenLog(name)
		must(t, err)
		visit(name, log)
	}
}

// expectStoreContents also fails on a log or record that the listing lacks, because the release removed those.
func expectStoreContents(t *testing.T, dir, listing string) {
	var lines []string
	forEachLog(t, dir, func(name string, log *store.Log) {
		catalog, err := storedir.Read(dir) // the API does not report the retention
		must(t, err)
		entry := catalog[name]
		start, end := log.Offsets()
		lines = append(lines, fmt.Sprintf("%s: offsets %d to %d, retention %d ms and %d bytes", name, start, end, entry.RetentionMillis, entry.RetentionBytes))
		for r, err := range log.Read(t.Context(), start) {
			must(t, err)
			lines = append(lines, fmt.Sprintf("%s #%d: %d bytes, CRC %08x", name, r.Offset, len(r.Value), crc32.ChecksumIEEE(r.Value)))
		}
	})
	slices.Sort(lines)
	if diff := cmp.Diff(readBaseline(t, listing), lines); diff != "" {
		t.Errorf("the store differs from %s (-want +got):\n%s", listing, diff)
	}
}

func expectStoreAppends(t *testing.T, dir string) {
	forEachLog(t, dir, func(name string, log *store.Log) {
		_, end := log.Offsets()
		offset, err := log.Append(t.Context(), []byte("appended"))
		if err != nil || offset != end {
			t.Errorf("append to %s: offset %d, error %v; want offset %d", name, offset, err, end)
		}
	})
}
