package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
)

// numberedValue has 8 to 263 bytes, and differs for each version of an offset.
func numberedValue(offset int64, version int) []byte {
	return append(fmt.Appendf(nil, "%06d.%d", offset, version), make([]byte, (offset*31+int64(version)*7)%256)...)
}

// appendNumbered alternates between the two ways to commit inline: with a context that can be canceled, and without.
func appendNumbered(l *Log, count, version int) error {
	_, end := l.Offsets()
	values := make([][]byte, count)
	for i := range values {
		values[i] = numberedValue(end+int64(i), version)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if end/int64(count)%2 == 0 {
		ctx = context.Background()
	}
	return errorOf(l.Append(ctx, values...))
}

func expectNumbered(t *testing.T, l *Log, from, to int64, version int) {
	t.Helper()
	for offset := to - 1; offset >= from; offset-- {
		r, err := l.Get(t.Context(), offset)
		if err != nil || r.Offset != offset || !bytes.Equal(r.Value, numberedValue(offset, version)) {
			t.Fatalf("offset %d has %.8q (%v), want version %d", offset, r.Value, err, version)
		}
		clear(r.Value) // it is the caller's
	}
}

func TestGetReturnsNothingStale(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	s, l := openEvents(t, dir)
	expectError(t, errorOf(l.Get(ctx, 0)), ErrOutOfRange)
	for _, count := range []int{1, 15, 16, 17, 51, 200} {
		must(t, appendNumbered(l, count, 0))
	}
	expectNumbered(t, l, 0, 300, 0)
	must(t, s.Close())
	expectError(t, errorOf(l.Get(ctx, 0)), ErrClosed)

	s, l = openEvents(t, dir)
	expectNumbered(t, l, 0, 300, 0)
	must(t, l.Truncate(ctx, 100))
	expectError(t, errorOf(l.Get(ctx, 100)), ErrOutOfRange)
	must(t, appendNumbered(l, 200, 1))
	expectNumbered(t, l, 100, 300, 1)
	must(t, l.TrimFront(ctx, 60))
	expectNumbered(t, l, 60, 100, 0)
	expectError(t, errorOf(l.Get(ctx, 59)), ErrOutOfRange)
	must(t, l.Reset(ctx, 100))
	expectError(t, errorOf(l.Get(ctx, 100)), ErrOutOfRange)
	must(t, appendNumbered(l, 200, 2))
	expectNumbered(t, l, 100, 300, 2)

	canceled, cancel := context.WithCancel(ctx)
	cancel()
	expectError(t, errorOf(l.Get(canceled, 100)), context.Canceled)
	must(t, s.DeleteLog(ctx, "events"))
	expectError(t, errorOf(l.Get(ctx, 100)), ErrClosed)
}

func TestGetVerifiesChecksums(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, l := openEvents(t, dir)
	for range 100 {
		must(t, appendNumbered(l, 3, 0))
	}
	must(t, errors.Join(s.Close(), replaceText(l.path(firstSegment), "000010.0", "000010.9")))
	_, l = openEvents(t, dir)
	expectNumbered(t, l, 0, 9, 0)
	expectNumbered(t, l, 12, 300, 0)
	for offset := int64(9); offset < 12; offset++ {
		expectError(t, errorOf(l.Get(t.Context(), offset)), ErrCorrupt)
	}
}

func TestPointReadCopiesOneRecord(t *testing.T) {
	const records = 2000
	_, l := openEvents(t, t.TempDir())
	must(t, appendNumbered(l, records, 0))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	expectNumbered(t, l, 0, records, 0)
	for offset := range int64(records) {
		for _, err := range l.Read(t.Context(), offset) {
			must(t, err)
			break
		}
	}
	runtime.ReadMemStats(&after)
	if bytes := (after.TotalAlloc - before.TotalAlloc) / records / 2; bytes > 4<<10 {
		t.Errorf("a read allocates %d bytes", bytes)
	}
}

func TestPositionCacheIsBounded(t *testing.T) {
	t.Parallel()
	_, l := openEvents(t, t.TempDir())
	must(t, appendNumbered(l, 160, 0))
	batch, err := l.copyBatches(t.Context(), 0, 1, func() {})
	must(t, err)
	var cache positionCache
	for i := range 100 {
		id := l.id
		id[0] = byte(i)
		if positions := cache.of(id, batch, 1000); len(positions) != 10 || len(cache.batches) > 1000/positionEntryBytes {
			t.Fatalf("%d positions, and %d batches cached", len(positions), len(cache.batches))
		}
	}
}

func TestPointReadsDuringInlineAppends(t *testing.T) {
	t.Parallel()
	_, l := openEvents(t, t.TempDir())
	must(t, appendNumbered(l, 1, 0))
	var writer sync.WaitGroup
	defer writer.Wait()
	failed, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	writer.Go(func() {
		for range 200 {
			if err := appendNumbered(l, 20, 0); err != nil {
				fail(err)
			}
		}
	})
	for r, err := range l.Follow(failed, 0) {
		if err != nil {
			t.Fatal(context.Cause(failed), err)
		}
		expectNumbered(t, l, r.Offset, r.Offset+1, 0)
		if r.Offset == 200*20 {
			break
		}
	}
}
