package store

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"sync"
	"testing"
)

func TestAppendAtCountsPendingAppends(t *testing.T) {
	t.Parallel()
	ctx := context.Background() // so that AppendAt may run on this thread
	_, l := openEvents(t, t.TempDir())
	expectError(t, l.AppendAt(ctx, -1, []byte("a")), ErrInvalid)
	expectError(t, l.AppendAt(ctx, 1, []byte("a")), ErrConflict)
	pipeline := l.Pipeline()
	for offset := int64(0); offset < 60; offset += 3 {
		must(t, errorOf(pipeline.Append(ctx, []byte("pending"))))
		expectError(t, l.AppendAt(ctx, offset, []byte("late")), ErrConflict)
		if _, end := l.Offsets(); end != offset+1 {
			t.Fatalf("after a conflict at %d, readers see only the records below %d", offset, end)
		}
		must(t, errorOf(pipeline.Append(ctx, []byte("pending"))))
		must(t, l.AppendAt(ctx, offset+2, []byte("next")))
	}
	expectWords(t, l, 0, strings.Repeat("pending pending next ", 20))
}

func TestAppendAtHasOneWinnerForEachOffset(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	_, l := openEvents(t, t.TempDir())
	winners := make([]string, 20)
	var writers sync.WaitGroup
	for writer := range 4 {
		writers.Go(func() {
			for offset := range winners {
				if err := l.AppendAt(ctx, int64(offset), fmt.Append(nil, writer)); err == nil {
					winners[offset] += fmt.Sprint(writer)
				} else if !errors.Is(err, ErrConflict) {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	expectWords(t, l, 0, strings.Join(winners, " "))
}

func TestAppendAtAfterARejectedAppendConflicts(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s, l := openEvents(t, t.TempDir())
	s.options.MemoryBytes *= 4 // so that only the engine rejects the append
	rejected, err := l.Pipeline().Append(ctx, make([]byte, 4<<20-1<<11))
	must(t, err)
	expectError(t, l.AppendAt(ctx, 1, []byte("second")), ErrConflict)
	expectError(t, errorOf(rejected.Wait(ctx)), ErrTooLarge)
	expectWords(t, l, 0, "")
}

func TestResetEndsReadersAndKeepsTheRetention(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	must(t, l.SetRetention(ctx, 0, 1<<30))
	expectError(t, l.Reset(ctx, -1), ErrInvalid)
	expectError(t, l.Reset(ctx, math.MaxInt64), ErrInvalid)
	appendWords(t, l, "old")
	for _, offset := range []int64{0, 1, 1 << 62, 1 << 40, 1<<40 + 1, 7, 7, 0} {
		start, _ := l.Offsets()
		next, stop := iter.Pull2(l.Follow(ctx, start))
		_, err, _ := next()
		must(t, errors.Join(err, l.Reset(ctx, offset)))
		expectWords(t, l, offset, "")
		appendWords(t, l, fmt.Sprint("a", offset, " b"))
		_, err, _ = next()
		expectError(t, err, ErrOutOfRange)
		stop()
		expectWords(t, l, offset, fmt.Sprint("a", offset, " b"))
	}
	must(t, s.Close())
	s, l = openEvents(t, dir)
	expectWords(t, l, 0, "a0 b")
	if got := s.catalog.entry("events").RetentionBytes; got != 1<<30 {
		t.Errorf("the retention is %d bytes", got)
	}
}
