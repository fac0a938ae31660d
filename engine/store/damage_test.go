package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/engine/storedir"
	"ringlog/record"
	"ringlog/test/kit/loopfs"
)

func (l *Log) path(names ...string) string {
	return filepath.Join(append([]string{l.store.catalog.dir, storedir.LogsName, l.id.String()}, names...)...)
}

// replaceText changes the first occurrence of old in a file.
func replaceText(path, old, text string) error {
	content, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(content, []byte(old)) {
		return errors.Join(err, errors.New("the file lacks "+old))
	}
	return os.WriteFile(path, bytes.Replace(content, []byte(old), []byte(text), 1), 0o600)
}

var firstSegment = segment.FileName(0, segment.LogSuffix)

func TestDamagedLogIsAnErrorAndCanBeDeleted(t *testing.T) {
	for name, damage := range map[string]func(*Log) error{
		"directory removed": func(l *Log) error { return os.RemoveAll(l.path()) },
		"directory emptied": func(l *Log) error { return errors.Join(os.RemoveAll(l.path()), os.Mkdir(l.path(), 0o700)) },
		"manifest removed":  func(l *Log) error { return os.Remove(l.path(segment.ManifestName)) },
		"manifest corrupt":  func(l *Log) error { return replaceText(l.path(segment.ManifestName), "events", "evenTs") },
		"segment removed":   func(l *Log) error { return os.Remove(l.path(firstSegment)) },
		"segment emptied":   func(l *Log) error { return os.Truncate(l.path(firstSegment), 0) },
		"record corrupt":    func(l *Log) error { return replaceText(l.path(firstSegment), "second", "sec0nd") },
		"last one corrupt":  func(l *Log) error { return replaceText(l.path(firstSegment), "third", "th1rd") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, dir := t.Context(), t.TempDir()
			s, l := openEvents(t, dir)
			other, err := s.CreateLog(ctx, "other")
			must(t, err)
			for _, word := range []string{"first", "second", "third"} {
				appendWords(t, l, word)
			}
			appendWords(t, other, "intact")
			must(t, errors.Join(s.Close(), damage(l)))

			for opening := range 2 {
				s, err = Open(ctx, dir, quiet)
				must(t, err)
				if l, err = s.CreateLog(ctx, "events"); err == nil {
					_, err = collect(l.Read(ctx, 0))
				}
				expectError(t, err, ErrCorrupt)
				other, err = s.OpenLog("other")
				must(t, err)
				expectWords(t, other, 0, "intact")
				if opening == 1 {
					must(t, s.DeleteLog(ctx, "events"))
				}
				must(t, s.Close())
			}
			_, l = openEvents(t, dir)
			expectWords(t, l, 0, "")
		})
	}
}

func TestDamagedCatalogFailsOpenAndLosesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, l := openEvents(t, dir)
	appendWords(t, l, "a")
	must(t, s.Close())
	path, logs := filepath.Join(dir, storedir.CatalogName), filepath.Join(dir, storedir.LogsName)
	intact, err := os.ReadFile(path)
	must(t, err)
	messages := []string{"but no ringlog.store", "invalid header", "checksum", "does not list", "is missing"}
	for i, damage := range []func() error{
		func() error { return os.Remove(path) },
		func() error { return os.Truncate(path, 0) },
		func() error { return replaceText(path, "events", "evenTs") },
		func() error { return storedir.Catalog{}.Write(dir) },
		func() error { return os.Rename(logs, logs+".away") },
	} {
		must(t, damage())
		if _, err := Open(t.Context(), dir, quiet); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), messages[i]) {
			t.Fatalf("want an error with %q, got %v", messages[i], err)
		}
		must(t, os.WriteFile(path, intact, 0o600))
	}
	must(t, os.Rename(logs+".away", logs))
	_, l = openEvents(t, dir)
	expectWords(t, l, 0, "a")
}

func TestOpenFinishesInterruptedCreationsAndDeletions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, deleted := openEvents(t, dir)
	appendWords(t, deleted, "a")
	created, begun := s.newLog("created", storedir.Entry{ID: storedir.ID{1}}), s.newLog("begun", storedir.Entry{ID: storedir.ID{2}})
	must(t, errors.Join(created.open(s.engine.Create, storedir.Entry{}), os.Mkdir(begun.path(), 0o700),
		deleted.save(storedir.Entry{ID: storedir.ID(deleted.id), Deleted: true}), s.Close()))

	s, l := openEvents(t, dir)
	expectWords(t, l, 0, "")
	expectError(t, errorOf(s.OpenLog("created")), ErrNotFound)
	for _, gone := range []*Log{deleted, created, begun} {
		expectError(t, errorOf(os.Stat(gone.path())), os.ErrNotExist)
	}
}

func TestOpenFinishesATruncationInsideAnAppend(t *testing.T) {
	t.Parallel()
	for done := range 4 {
		ctx, dir := t.Context(), t.TempDir()
		s, l := openEvents(t, dir)
		appendWords(t, l, "a")
		appendWords(t, l, "b c d e")
		appendWords(t, l, "f")
		must(t, l.TrimFront(ctx, 2))
		kept, err := l.batchBelow(4)
		must(t, errors.Join(err, l.save(storedir.Entry{ID: storedir.ID(l.id), Rewrite: &storedir.Rewrite{Batch: kept, Start: 2}})))
		for _, step := range []func() error{
			func() error { return s.engine.Truncate(ctx, l.id, 4) },
			func() error { return l.appendAgain(kept) },
			func() error { return s.engine.AdvanceStart(ctx, l.id, 2) },
		}[:done] {
			must(t, step())
		}
		must(t, s.Close())
		s, l = openEvents(t, dir)
		expectWords(t, l, 2, "c d")
		appendWords(t, l, "g")
		must(t, s.Close())
		_, l = openEvents(t, dir)
		expectWords(t, l, 2, "c d g")
	}
}

func TestTruncationOfALargeAppendWithLessMemoryLosesNothing(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	large, value := quiet, strings.Repeat("x", 9<<20)
	large.MemoryBytes = 80 << 20
	openLarge := func() (*Store, *Log) {
		s, err := Open(ctx, dir, large)
		must(t, err)
		l, err := s.CreateLog(ctx, "events")
		must(t, err)
		return s, l
	}
	s, l := openLarge()
	appendWords(t, l, value+" b")
	must(t, s.Close())
	s, l = openEvents(t, dir)
	expectError(t, l.Truncate(ctx, 1), ErrTooLarge)
	expectWords(t, l, 0, value+" b")

	// The engine rejects the kept part, as if Truncate had not checked its size.
	s.options.MemoryBytes = large.MemoryBytes
	if err := l.Truncate(ctx, 1); err == nil || !strings.Contains(err.Error(), "unfinished") {
		t.Fatal(err)
	}
	if _, err := l.Append(ctx, []byte("d")); err == nil {
		t.Error("the log took an append that the next Open would remove")
	}
	must(t, s.Close())
	s, l = openLarge()
	expectWords(t, l, 0, value)
	must(t, s.Close())
}

func TestTruncationInsideAnAppendNeedsNoNewSegment(t *testing.T) {
	t.Parallel()
	_, l := openEvents(t, t.TempDir())
	first := strings.Repeat("x", segmentBytesMin)
	appendWords(t, l, first)
	appendWords(t, l, "a b")
	must(t, errors.Join(l.SetRetention(t.Context(), 0, 2*segmentBytesMin), l.Truncate(t.Context(), 2)))
	expectWords(t, l, 0, first+" a")
	for want := int64(0); want < 2; want++ { // the next append rolls
		if got := l.store.engine.Metrics().Rolls; got != want {
			t.Errorf("%d rolls, want %d", got, want)
		}
		appendWords(t, l, "c")
	}
}

func TestTruncationAmongCorruptRecordsReportsTheRealEnd(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	for _, words := range []string{"first", "second third", "fourth"} {
		appendWords(t, l, words)
	}
	must(t, errors.Join(l.TrimFront(ctx, 2), s.Close(), replaceText(l.path(firstSegment), "third", "th1rd")))
	_, l = openEvents(t, dir)
	expectError(t, errorOf(collect(l.Read(ctx, 2))), ErrCorrupt)
	expectError(t, l.Truncate(ctx, 2), ErrCorrupt)
	expectWords(t, l, 1, "")
	appendWords(t, l, "again")
	expectWords(t, l, 1, "again")
}

func TestTruncateRemovesACorruptEnd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, l := openEvents(t, dir)
	for _, word := range []string{"first", "second", "third"} {
		appendWords(t, l, word)
	}
	must(t, errors.Join(s.Close(), replaceText(l.path(firstSegment), "second", "sec0nd")))
	_, l = openEvents(t, dir)
	expectError(t, errorOf(collect(l.Read(t.Context(), 0))), ErrCorrupt)
	must(t, l.Truncate(t.Context(), 1))
	appendWords(t, l, "again")
	expectWords(t, l, 0, "first again")
}

func TestOnlySuspiciousTailsAreSaved(t *testing.T) {
	t.Parallel()
	var builder record.Builder
	builder.Reset(record.BuilderOptions{BaseOffset: 7})
	builder.Append(0, nil, []byte("a"))
	batch, err := builder.Build()
	must(t, err)
	dir := t.TempDir()
	for _, interrupted := range []bool{true, false} {
		must(t, keepTail(filepath.Join(dir, storedir.LogsName), engine.TornTail{Offset: 7, Batches: []record.Batch{batch}, Interrupted: interrupted}, quiet.Logger))
	}
	files, _ := filepath.Glob(filepath.Join(dir, "salvage-*", "*7.log"))
	if len(files) != 1 {
		t.Fatalf("the saved files are %q", files)
	}
	if content, err := os.ReadFile(files[0]); err != nil || !bytes.Equal(content, batch) {
		t.Errorf("the file has %x: %v", content, err)
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	ctx, disk := t.Context(), loopfs.New(t, loopfs.Ext4, 64<<20)
	dir := filepath.Join(disk.Path, "store")
	s, l := openEvents(t, dir)
	bulk, err := s.CreateLog(ctx, "bulk")
	must(t, err)
	appendWords(t, l, "a b")

	// A small record would fit after a large one that was rejected.
	pipeline, sizes := bulk.Pipeline(), []int{1 << 20, 1}
	var pending []*Pending
	for err == nil {
		var p *Pending
		if p, err = pipeline.Append(ctx, make([]byte, sizes[len(pending)%2])); err == nil {
			pending = append(pending, p)
		}
	}
	expectError(t, err, ErrNoSpace)
	var stored int64
	for i, p := range pending {
		if offset, err := p.Wait(ctx); err != nil {
			expectError(t, err, ErrNoSpace)
		} else if stored++; offset != int64(i) {
			t.Fatalf("append %d got offset %d", i, offset)
		}
	}
	if values, err := collect(bulk.Read(ctx, 0)); err != nil || int64(len(values)) != stored || stored == 0 {
		t.Fatalf("%d records of %d: %v", len(values), stored, err)
	}

	filler, err := os.Create(filepath.Join(disk.Path, "filler"))
	must(t, err)
	defer filler.Close()
	for i := 0; err == nil; i++ { // the engine gives back reserved space meanwhile
		for err == nil {
			_, err = filler.Write(make([]byte, 4096))
		}
		_, err = s.CreateLog(ctx, fmt.Sprint("more", i))
	}
	expectError(t, err, ErrNoSpace)
	for i := range 100 { // more than the catalog's last block has room for
		must(t, l.SetRetention(ctx, 0, 1<<30+int64(i)))
		_, _ = filler.Write(make([]byte, 4096)) // it fails unless a block has become free
	}
	must(t, s.DeleteLog(ctx, "bulk"))
	for err != nil { // space is freed in the background
		if _, err = l.Append(ctx, bytes.Repeat([]byte("c"), 1<<20)); err != nil {
			expectError(t, err, ErrNoSpace)
		}
	}
	must(t, s.Close())
	_, l = openEvents(t, dir)
	expectWords(t, l, 0, "a b "+strings.Repeat("c", 1<<20))
}
