package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/engine/storedir"
	"ringlog/internal/base/iolock"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerVariable); dir != "" {
		runWriter(dir)
	}
	loopfs.Isolate()
	testenv.SetPropertyCases(testenv.Volume(12, 300))
	testenv.AvoidHugePages()
	os.Exit(m.Run())
}

var quiet = Options{Logger: slog.New(slog.DiscardHandler)}

// reporter is the part of testing.T that rapid.T has too.
type reporter interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
	Context() context.Context
}

func must(t reporter, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t reporter, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// openEvents opens a store until the test ends, with the log "events".
func openEvents(t *testing.T, dir string) (*Store, *Log) {
	t.Helper()
	s, err := Open(t.Context(), dir, quiet)
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	l, err := s.CreateLog(t.Context(), "events")
	must(t, err)
	return s, l
}

// appendWords appends the words in one call.
func appendWords(t reporter, l *Log, words string) {
	t.Helper()
	must(t, errorOf(l.Append(t.Context(), bytes.Fields([]byte(words))...)))
}

func collect(records iter.Seq2[Record, error]) (values []string, err error) {
	for r, err := range records {
		if err != nil {
			return values, err
		}
		values = append(values, string(r.Value))
	}
	return values, nil
}

func expectWords(t reporter, l *Log, start int64, words string) {
	t.Helper()
	want := strings.Fields(words)
	got, err := collect(l.Read(t.Context(), start))
	if first, end := l.Offsets(); err != nil || first != start || end != start+int64(len(want)) || !slices.Equal(got, want) {
		t.Fatalf("offsets %d to %d have %q (%v), want %q from %d", first, end, got, err, want, start)
	}
}

func TestInvalidArgumentsChangeNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s, l := openEvents(t, t.TempDir())
	appendWords(t, l, "a b")
	for _, name := range []string{"", ".", "..", "a/b", "../x", "a b", "a\n", "\x00", "é", strings.Repeat("x", 250)} {
		expectError(t, errorOf(s.CreateLog(ctx, name)), ErrInvalid)
	}
	expectError(t, errorOf(s.OpenLog("other")), ErrNotFound)
	expectError(t, s.DeleteLog(ctx, "other"), ErrNotFound)
	expectError(t, errorOf(l.Append(ctx)), ErrInvalid)
	expectError(t, errorOf(l.Append(ctx, []byte("c"), nil)), ErrInvalid)
	expectError(t, errorOf(l.Append(ctx, make([]byte, 1<<20), make([]byte, 1<<20))), ErrTooLarge)
	expectError(t, l.SetRetention(ctx, -1, 0), ErrInvalid)
	expectError(t, l.SetRetention(ctx, 0, -1), ErrInvalid)
	for _, withoutUnit := range []time.Duration{7, 7 * 86400, 7 * 86400_000, 30 * 86400_000, 365 * 86400_000} {
		expectError(t, l.SetRetention(ctx, withoutUnit, 0), ErrInvalid)
	}
	expectError(t, l.SetRetention(ctx, 0, 500), ErrInvalid)
	expectError(t, l.TrimFront(ctx, 3), ErrOutOfRange)
	must(t, l.TrimFront(ctx, -1))
	for _, offset := range []int64{-1, 3} {
		expectError(t, l.Truncate(ctx, offset), ErrOutOfRange)
		expectError(t, errorOf(collect(l.Read(ctx, offset))), ErrOutOfRange)
		expectError(t, errorOf(collect(l.Follow(ctx, offset))), ErrOutOfRange)
	}
	expectError(t, errorOf(Open(ctx, "", quiet)), ErrInvalid)
	expectError(t, errorOf(Open(ctx, t.TempDir(), Options{MemoryBytes: 64})), ErrInvalid)
	if names, err := s.ListLogs(); err != nil || !slices.Equal(names, []string{"events"}) {
		t.Errorf("the logs are %q: %v", names, err)
	}
	expectWords(t, l, 0, "a b")
}

// everyCall returns the error of each method of l that takes a context.
func everyCall(ctx context.Context, l *Log) []error {
	return []error{errorOf(l.Append(ctx, []byte("x"))), errorOf(l.Pipeline().Append(ctx, []byte("x"))), l.TrimFront(ctx, 1), l.Truncate(ctx, 1),
		l.SetRetention(ctx, time.Hour, 0), errorOf(collect(l.Read(ctx, 0))), errorOf(collect(l.Follow(ctx, 0)))}
}

func TestCanceledContextChangesNothing(t *testing.T) {
	t.Parallel()
	s, l := openEvents(t, t.TempDir())
	appendWords(t, l, "a b")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range append(everyCall(ctx, l), errorOf(s.CreateLog(ctx, "other")), s.DeleteLog(ctx, "events"), errorOf(Open(ctx, t.TempDir(), quiet))) {
		expectError(t, err, context.Canceled)
	}
	expectError(t, errorOf(s.OpenLog("other")), ErrNotFound)
	expectWords(t, l, 0, "a b")
}

func TestCloseAndDeleteCompleteAppendsAndEndFollowers(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for _, deletes := range []bool{false, true} {
		s, l := openEvents(t, t.TempDir())
		followed := make(chan error)
		go func() { followed <- errorOf(collect(l.Follow(ctx, 0))) }()
		pending, err := l.Pipeline().Append(ctx, []byte("a"))
		must(t, err)
		if deletes {
			must(t, s.DeleteLog(ctx, "events"))
			again, err := s.CreateLog(ctx, "events")
			must(t, err)
			expectWords(t, again, 0, "")
		} else {
			must(t, errors.Join(s.Close(), s.Close()))
			for _, err := range []error{errorOf(s.CreateLog(ctx, "other")), errorOf(s.OpenLog("events")), errorOf(s.ListLogs()), s.DeleteLog(ctx, "events")} {
				expectError(t, err, ErrClosed)
			}
		}
		must(t, errorOf(pending.Wait(ctx)))
		for _, err := range append(everyCall(ctx, l), <-followed) {
			expectError(t, err, ErrClosed)
		}
	}
}

func TestDirectoryHasOneOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, _ := openEvents(t, dir)
	expectError(t, errorOf(Open(t.Context(), dir, quiet)), ErrLocked)
	must(t, s.Close())
	openEvents(t, dir)

	for _, name := range []string{"ringlog.properties", "ringlog.disk", "ringlog.medium"} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		expectError(t, errorOf(Open(t.Context(), dir, quiet)), ErrLocked)
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("a broker's directory was changed: %v", entries)
		}
	}
}

func TestOpenWaitsForTheWritesOfAKilledProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, _ := openEvents(t, dir)
	ring, err := os.Open(filepath.Join(dir, storedir.LogsName))
	must(t, errors.Join(err, s.Close(), iolock.Hold(int(ring.Fd()))))
	defer ring.Close()
	for limit := time.Millisecond; !errors.Is(err, iolock.ErrPending); limit *= 2 { // the context may end before the wait begins
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err = Open(ctx, dir, quiet)
		cancel()
		expectError(t, err, context.DeadlineExceeded)
	}
	must(t, iolock.Release(int(ring.Fd())))
	openEvents(t, dir)
}

func TestTrimsAndTruncationsTakeTurns(t *testing.T) {
	t.Parallel()
	s, l := openEvents(t, t.TempDir())
	appendWords(t, l, "a b")
	must(t, s.changes.Acquire(t.Context(), changesMax))
	for _, change := range []func(context.Context, int64) error{l.TrimFront, l.Truncate} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		expectError(t, change(ctx, 1), context.DeadlineExceeded)
		cancel()
	}
	expectWords(t, l, 0, "a b")
}

func TestConcurrentAppendsGetTheirOwnOffsets(t *testing.T) {
	t.Parallel()
	const writers, each = 16, 40
	ctx := t.Context()
	_, l := openEvents(t, t.TempDir())
	want := make([]string, 2*writers*each)
	var group sync.WaitGroup
	for w := range writers {
		group.Go(func() {
			for i := range each {
				a, b := fmt.Sprint(w, "a", i), fmt.Sprint(w, "b", i)
				offset, err := l.Append(ctx, []byte(a), []byte(b))
				if _, end := l.Offsets(); err != nil || end < offset+2 {
					t.Errorf("offset %d of a log that ends at %d: %v", offset, end, err)
					return
				}
				want[offset], want[offset+1] = a, b
			}
		})
	}
	var got []string
	for r, err := range l.Follow(ctx, 0) {
		must(t, err)
		if got = append(got, string(r.Value)); len(got) == len(want) {
			break
		}
	}
	if group.Wait(); !slices.Equal(got, want) {
		t.Errorf("the follower got %q, want %q", got, want)
	}
}

func TestAppendWaitsForRoomInTheQueue(t *testing.T) {
	t.Parallel()
	s, l := openEvents(t, t.TempDir())
	must(t, s.queue.Acquire(t.Context(), s.options.queueBytes()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	expectError(t, errorOf(l.Pipeline().Append(ctx, []byte("a"))), context.DeadlineExceeded)
	s.queue.Release(s.options.queueBytes())
	appendWords(t, l, "b")
	must(t, l.Truncate(t.Context(), 1)) // it needs the whole gate
	expectWords(t, l, 0, "b")
}

func TestReaderNoticesATruncation(t *testing.T) {
	t.Parallel()
	_, l := openEvents(t, t.TempDir())
	appendWords(t, l, "a b c d")
	pull := func(records iter.Seq2[Record, error], count int) func() (Record, error, bool) {
		next, stop := iter.Pull2(records)
		t.Cleanup(stop)
		for range count {
			next()
		}
		return next
	}
	passed, before, bounded := pull(l.Follow(t.Context(), 0), 3), pull(l.Follow(t.Context(), 0), 2), pull(l.Read(t.Context(), 0), 2)
	must(t, l.Truncate(t.Context(), 2))
	appendWords(t, l, "x y z")
	_, err, _ := passed()
	expectError(t, err, ErrOutOfRange)
	if r, err, _ := before(); err != nil || string(r.Value) != "x" {
		t.Errorf("a follower at the truncation got %q: %v", r.Value, err)
	}
	if r, err, more := bounded(); more {
		t.Errorf("Read went past the records that it began with: %q, %v", r.Value, err)
	}
}

func TestRetentionIsDurableAndRemovesWholeFiles(t *testing.T) {
	t.Parallel()
	const retained, recordBytes = 1 << 20, 128 << 10
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	aged, err := s.CreateLog(ctx, "aged")
	must(t, errors.Join(err, l.SetRetention(ctx, 0, retained), aged.SetRetention(ctx, time.Second, 0), s.Close()))
	s, l = openEvents(t, dir)
	aged, err = s.OpenLog("aged")
	must(t, err)
	appendWords(t, aged, "a")
	for range 4 * retained / recordBytes {
		must(t, errorOf(l.Append(ctx, make([]byte, recordBytes))))
	}
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		start, end := l.Offsets()
		if bytes := (end - start) * recordBytes; bytes < retained {
			t.Fatalf("%d bytes are left", bytes)
		} else if agedStart, _ := aged.Offsets(); bytes <= retained+segmentBytesMin && agedStart == 1 {
			break
		}
	}
	expectError(t, errorOf(collect(l.Read(ctx, 0))), ErrOutOfRange)
}

func TestRejectedAppendFailsItsPipeline(t *testing.T) {
	t.Parallel()
	_, l := openEvents(t, t.TempDir())
	pipeline := l.Pipeline()
	for _, value := range []string{"", "a"} {
		expectError(t, errorOf(pipeline.Append(t.Context(), []byte(value))), ErrInvalid)
	}
	appendWords(t, l, "b")
	expectWords(t, l, 0, "b")
}

func TestLargestAppendIsReadFromDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, l := openEvents(t, dir)
	value := strings.Repeat("x", int(s.options.appendBytes())-recordOverhead)
	appendWords(t, l, value)
	appendWords(t, l, value)
	must(t, s.Close())
	_, l = openEvents(t, dir)
	expectWords(t, l, 0, value+" "+value)
}

func TestEmptyStoreIsSmall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	openEvents(t, dir)
	if total := diskUsage(t, dir); total > 64e6 || !storedir.Is(dir) {
		t.Errorf("the store takes %d bytes", total)
	}
}

func TestLinksNoBrokerCode(t *testing.T) {
	t.Parallel()
	output, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	must(t, err)
	for name := range strings.FieldsSeq(string(output)) {
		for part := range strings.SplitSeq(name, "/") {
			if slices.Contains([]string{"net", "raft", "raftctl", "meta", "broker", "server", "frontend"}, part) {
				t.Errorf("the package depends on %s", name)
			}
		}
	}
}
