package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/engine/storedir"
)

// poll waits until done returns true.
func poll(done func() bool) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for !done() {
		<-ticker.C
	}
}

func TestAppendsFailAfterFilesAreRemoved(t *testing.T) {
	t.Parallel()
	removals := map[string]func(dir string, l *Log) error{
		"segment": func(_ string, l *Log) error { return os.Remove(l.path(firstSegment)) },
		"logs": func(dir string, _ *Log) error {
			return os.Rename(filepath.Join(dir, storedir.LogsName), filepath.Join(dir, "away"))
		},
	}
	logs := map[string]*Log{}
	for name, remove := range removals {
		dir := t.TempDir()
		_, l := openEvents(t, dir)
		appendWords(t, l, "a")
		must(t, remove(dir, l))
		logs[name] = l
	}
	for _, l := range logs {
		poll(func() bool { return l.log.Failure() != nil })
		expectError(t, errorOf(l.Append(t.Context(), []byte("b"))), ErrCorrupt)
		_ = l.store.Close() // it may report the failure
	}

	s, err := Open(t.Context(), logs["segment"].store.catalog.dir, quiet)
	must(t, err)
	defer s.Close()
	must(t, errorOf(s.Repair(t.Context(), "events")))
	l, err := s.OpenLog("events")
	must(t, err)
	appendWords(t, l, "c")
}

func TestCatalogIsWrittenAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, l := openEvents(t, dir)
	if restored, err := s.catalog.restore(); restored || err != nil {
		t.Fatalf("an unchanged catalog: %t, %v", restored, err)
	}
	path := filepath.Join(dir, storedir.CatalogName)
	must(t, errors.Join(os.Truncate(path, 0), errorOf(s.catalog.restore()), errorOf(storedir.Read(dir))))
	must(t, os.Remove(path))
	poll(func() bool { return errorOf(storedir.Read(dir)) == nil })
	appendWords(t, l, "a")
	must(t, s.Close())
	_, l = openEvents(t, dir)
	expectWords(t, l, 0, "a")
}
