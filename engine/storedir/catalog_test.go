package storedir

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"ringlog/engine/segment"
)

// version1 is the content of testdata/ringlog.store, which every later release must read.
var version1 = Catalog{
	"events":  {ID: ID{1}, RetentionMillis: 60_000, RetentionBytes: 1 << 20},
	"old":     {ID: ID{2}, Deleted: true},
	"raft.v1": {ID: ID{3}, Rewrite: &Rewrite{Batch: []byte("batch"), Start: 7}},
}

// version2 is the content of testdata/version2/ringlog.store, which also has outdated lines and an uncommitted one.
var version2 = Catalog{
	"events":  {ID: ID{1}, RetentionBytes: 1 << 20},
	"old":     {ID: ID{2}, Deleted: true},
	"raft.v1": {ID: ID{3}, Rewrite: &Rewrite{Batch: []byte("batch"), Start: 7}},
}

var fixtures = map[string]Catalog{"testdata": version1, "testdata/version2": version2}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// content returns a catalog without its padding.
func content(t *testing.T, dir string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, CatalogName))
	check(t, err)
	return bytes.TrimRight(content, " ")
}

func setContent(t *testing.T, dir string, content []byte) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, CatalogName), content, fileMode))
}

func expectCatalog(t *testing.T, dir string, want Catalog) {
	t.Helper()
	if got, err := Read(dir); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%s has %v, want %v: %v", dir, got, want, err)
	}
}

// openCopy opens a copy of a fixture.
func openCopy(t *testing.T, fixture string) (w *Writer, dir string) {
	dir = t.TempDir()
	setContent(t, dir, content(t, fixture))
	w, err := OpenWriter(dir)
	check(t, err)
	t.Cleanup(func() { check(t, w.Close()) })
	return w, dir
}

func TestEachVersionIsReadAndTakesChanges(t *testing.T) {
	for fixture, want := range fixtures {
		w, dir := openCopy(t, fixture)
		expectCatalog(t, dir, want)
		if !bytes.Equal(content(t, dir), content(t, fixture)) {
			t.Errorf("opening %s has changed it", fixture)
		}
		want = maps.Clone(want)
		for _, name := range []string{"new", "raft.v1", "events"} {
			want[name] = Entry{ID: ID{9}}
			check(t, w.Commit(Catalog{name: want[name]}))
			expectCatalog(t, dir, want)
		}
		var found, checksum uint32 // as 0.7.0 reads it
		if _, err := fmt.Sscanf(string(content(t, dir)), "ringlog store %d crc32c %08x\n", &found, &checksum); err != nil || found != 2 {
			t.Errorf("version %d: %v", found, err)
		}
	}
}

func TestDamagedCatalogIsNeverMisread(t *testing.T) {
	for fixture := range fixtures {
		intact := content(t, fixture)
		intact = intact[:bytes.LastIndexByte(intact, '\n')+1] // without the uncommitted line
		for i := range intact {
			flipped := bytes.Clone(intact)
			flipped[i] ^= 1
			zeroed := append(bytes.Clone(intact[:i]), make([]byte, len(intact)-i)...)
			for _, damaged := range [][]byte{intact[:i], flipped, zeroed} {
				_, _, err := decode(fixture, damaged)
				if newer := bytes.HasPrefix(damaged, []byte("ringlog store 3")); newer && !errors.Is(err, segment.ErrNewerFormat) || !newer && !errors.Is(err, segment.ErrCorrupt) {
					t.Errorf("%q: %v", damaged, err)
				}
			}
		}
	}
}

func TestInterruptedCommitChangesNothing(t *testing.T) {
	w, dir := openCopy(t, "testdata/version2")
	before := content(t, dir)
	check(t, w.Commit(Catalog{"events": {ID: ID{1}, Deleted: true}, "new": {ID: ID{4}}}))
	after := content(t, dir)
	for end := bytes.LastIndexByte(before, '\n') + 1; end <= len(after); end++ {
		setContent(t, dir, append(before[:headerBytes:headerBytes], after[headerBytes:end]...))
		expectCatalog(t, dir, version2)
	}
}

func TestCommitRestoresACatalogThatWasChangedWhileOpen(t *testing.T) {
	w, dir := openCopy(t, "testdata/version2")
	path, want := filepath.Join(dir, CatalogName), maps.Clone(version2)
	for i, damage := range []func() error{
		func() error { return os.Truncate(path, headerBytes+10) },
		func() error { return os.WriteFile(path, bytes.Repeat([]byte("x"), 4096), fileMode) },
		func() error { return os.Remove(path) },
	} {
		want["new"] = Entry{ID: ID{byte(i)}}
		check(t, errors.Join(damage(), w.Commit(Catalog{"new": want["new"]})))
		expectCatalog(t, dir, want)
	}
}

func TestCostOfACommitDoesNotGrow(t *testing.T) {
	const logs, commits = 500, 40
	name := func(i int) string { return fmt.Sprint(strings.Repeat("n", 200), i) }
	want := Catalog{}
	for i := range logs {
		want[name(i)] = Entry{}
	}
	dir := t.TempDir()
	check(t, want.Write(dir))
	w, err := OpenWriter(dir)
	check(t, err)
	defer w.Close()
	stat := func(name string) os.FileInfo {
		info, err := os.Stat(filepath.Join(dir, name))
		check(t, err)
		return info
	}
	var changed, rewritten int64
	for i := range commits {
		changes := Catalog{name(logs + i): {}, name(i): {Deleted: true}, "split": {Rewrite: &Rewrite{Batch: make([]byte, 8<<10)}}}
		before := stat(CatalogName)
		check(t, w.Commit(changes))
		maps.Copy(want, changes)
		changed += int64(len(changes.lines()))
		after, live := stat(CatalogName), int64(len(want.lines()))
		if !os.SameFile(before, after) {
			rewritten += int64(len(content(t, dir)))
		}
		if spare := stat(spareName).Size(); after.Size() > 2*live+headerBytes || spare < live+spareMargin {
			t.Fatalf("entries of %d bytes take %d, with a spare of %d", live, after.Size(), spare)
		}
		w.Forget(name(i))
		delete(want, name(i))
	}
	if rewritten > changed {
		t.Errorf("changes of %d bytes have caused rewrites of %d", changed, rewritten)
	}
	got, err := Read(dir)
	check(t, err)
	maps.DeleteFunc(got, func(_ string, entry Entry) bool { return entry.Deleted })
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the catalog has %d entries, want %d", len(got), len(want))
	}
}

func TestRestoreGoesByTheContent(t *testing.T) {
	w, dir := openCopy(t, "testdata/version2")
	path := filepath.Join(dir, CatalogName)
	older, err := os.ReadFile(path)
	check(t, errors.Join(err, w.Commit(Catalog{"new": {ID: ID{1}}}), os.Chtimes(path, time.Time{}, time.Unix(1e9, 0))))
	if restored, err := w.Restore(); restored || err != nil {
		t.Errorf("after touch, restored %t: %v", restored, err)
	}
	check(t, os.WriteFile(path, older, fileMode))
	if restored, err := w.Restore(); !restored || err != nil {
		t.Errorf("after an older copy was put back, restored %t: %v", restored, err)
	}
}
