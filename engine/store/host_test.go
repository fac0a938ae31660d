package store

// These tests cover what a store does to the program that embeds it, and what that program can do to it.

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"ringlog/engine/storedir"
	"ringlog/internal/base/datadir"
	"ringlog/internal/base/iolock"
)

func TestDroppedLockStaysHeld(t *testing.T) {
	dir := t.TempDir()
	must(t, errorOf(datadir.Lock(dir)))
	for range 3 {
		runtime.GC()
		expectError(t, errorOf(Open(t.Context(), dir, quiet)), ErrLocked)
	}
}

func TestEngineHoldsItsDirectoryWithoutTheLockFile(t *testing.T) {
	t.Parallel()
	for _, portable := range []bool{false, true} {
		dir := t.TempDir()
		s, err := Open(t.Context(), dir, Options{PortableIO: portable, Logger: quiet.Logger})
		must(t, err)
		must(t, os.Remove(filepath.Join(dir, datadir.LockName)))
		expectError(t, iolock.Await(filepath.Join(dir, storedir.LogsName), 0), iolock.ErrPending) // Open and the broker wait for it
		must(t, s.Close())
		must(t, iolock.Await(filepath.Join(dir, storedir.LogsName), 0))
	}
}

// hookedHandler calls hook with the name of each method, or with the message.
type hookedHandler struct{ hook func(string) }

func (h hookedHandler) Enabled(context.Context, slog.Level) bool { h.hook("Enabled"); return true }
func (h hookedHandler) WithAttrs([]slog.Attr) slog.Handler       { h.hook("WithAttrs"); return h }
func (h hookedHandler) WithGroup(string) slog.Handler            { h.hook("WithGroup"); return h }

func (h hookedHandler) Handle(_ context.Context, record slog.Record) error {
	h.hook(record.Message)
	return nil
}

func TestHandlerMayBlockAndUseTheStore(t *testing.T) {
	t.Parallel()
	opened, results := make(chan *Log), make(chan error, 1)
	useStore := sync.OnceFunc(func() { // a new store reports its write-ahead log
		l := <-opened
		results <- errors.Join(errorOf(l.Append(t.Context(), []byte("a"))), l.store.Close())
	})
	dir := t.TempDir()
	s, err := Open(t.Context(), dir, Options{Logger: slog.New(hookedHandler{func(string) { useStore() }})})
	must(t, err)
	l, err := s.CreateLog(t.Context(), "events")
	must(t, err)
	opened <- l
	must(t, <-results)
	_, l = openEvents(t, dir)
	expectWords(t, l, 0, "a")
}

func TestMessagesOutliveAFaultyHandler(t *testing.T) {
	t.Parallel()
	var got []string
	entered, resume, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	logger := newMessageQueue(slog.New(hookedHandler{func(text string) {
		switch text {
		case "block":
			close(entered)
			<-resume
		case "panic":
			panic(text)
		case "exit":
			runtime.Goexit()
		case "Enabled", "routine":
		case dropNotice:
			close(done)
		default:
			got = append(got, text)
		}
	}})).logger()
	logger.Warn("block")
	<-entered
	logger.Warn("panic")
	logger.Warn("exit")
	for range messagesMax {
		logger.Info("routine")
	}
	logger.With("key", 1).WithGroup("group").Warn("last")
	if len(got) > 0 {
		t.Errorf("those who log have called %q", got)
	}
	close(resume)
	<-done
	if want := []string{"WithAttrs", "WithGroup", "last", panicNotice}; !slices.Equal(got, want) {
		t.Errorf("the handler got %q, want %q", got, want)
	}
}

func writeFile(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(content), 0o600))
}

func TestUnrelatedFilesStay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var names []string
	for _, added := range [][]string{
		{"metadata.db", "logs/app.log", "logs/placement", "logs/2027/app.log", "logs/" + strings.Repeat("a", 32) + "/trace.json"},
		{"ringlog.properties", "ringlog.disk", "logs/" + strings.Repeat("b", 32) + "/1.log"},
	} {
		for _, name := range added {
			writeFile(t, dir, name, name)
		}
		s, l := openEvents(t, dir)
		appendWords(t, l, "a")
		if unknown := s.engine.Unknown(); len(unknown) == 0 {
			t.Error("a directory of the program is being removed")
		}
		must(t, s.Close())
		names = append(names, added...)
		for _, name := range names {
			if content, err := os.ReadFile(filepath.Join(dir, name)); string(content) != name {
				t.Errorf("%s has %q: %v", name, content, err)
			}
		}
	}
}

func TestOtherOwnersAreRejected(t *testing.T) {
	t.Parallel()
	segmentName := "logs/" + strings.Repeat("a", 32) + "/00000000000000000000.log"
	for _, c := range []struct {
		names []string
		want  error
	}{
		{[]string{"metadata.db", "logs/shard-0.journal"}, ErrLocked},
		{[]string{"ringlog.properties", storedir.CatalogName}, ErrLocked},
		{[]string{"logs/shard-0.journal"}, ErrCorrupt},
		{[]string{segmentName}, ErrCorrupt},
		{[]string{"logs"}, ErrInvalid},
	} {
		dir := t.TempDir()
		for _, name := range c.names {
			writeFile(t, dir, name, "format.version=1\ncluster.id=a\n")
		}
		if _, err := Open(t.Context(), dir, quiet); !errors.Is(err, c.want) {
			t.Errorf("with %q: got %v, want %v", c.names, err, c.want)
		}
	}
}

func TestStoreLeavesTheNextOneAtItsPathAlone(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(dir string) error{
		"renamed": func(dir string) error { return os.Rename(dir, dir+".old") },
		"removed": os.RemoveAll,
		"emptied": func(dir string) error {
			entries, err := os.ReadDir(dir)
			for _, entry := range entries {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
			}
			return err
		},
	} {
		dir := filepath.Join(t.TempDir(), "store")
		old, oldLog := openEvents(t, dir)
		for remove(dir) != nil { // the engine may still create a file
		}
		s, l := openEvents(t, dir)
		appendWords(t, l, "a")
		if err := oldLog.SetRetention(t.Context(), 0, 1<<20); (err == nil) != (name == "renamed") {
			t.Errorf("%s: a change of the old store returns %v", name, err)
		}
		_ = old.Close() // it fails without its files
		must(t, s.Close())
		_, l = openEvents(t, dir)
		expectWords(t, l, 0, "a")
	}
}
