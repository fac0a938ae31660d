package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"
)

// abandonAppend appends value with a context that may end at any point of the commit, and then overwrites its buffer.
func abandonAppend(random *rand.Rand, l *Log, value string) (offset int64, err error) {
	if random.IntN(4) == 0 {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Microsecond<<random.IntN(14))
	defer cancel()
	buffer := []byte(value)
	defer clear(buffer)
	return l.Append(ctx, buffer)
}

// An abandoned append is in the log once or not at all, and takes effect before the calls that follow it.
func TestAbandonedAppendsKeepTheirOrder(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	acknowledged := map[int64]string{}
	for round := range 6 {
		s, l := openEvents(t, dir)
		for i := range 100 {
			value := fmt.Sprintf("%d.%03d", round, i)
			switch offset, err := abandonAppend(random, l, value); {
			case err == nil:
				acknowledged[offset] = value
			case !errors.Is(err, context.DeadlineExceeded):
				t.Fatal(err)
			case random.IntN(8) == 0:
				_, end := l.Offsets()
				must(t, l.Truncate(t.Context(), end))
				must(t, l.AppendAt(t.Context(), end, []byte(value+"+")))
				acknowledged[end] = value + "+"
			}
		}
		doomed, err := s.CreateLog(t.Context(), "doomed")
		must(t, err)
		_, _ = abandonAppend(random, doomed, "x") // either outcome is allowed
		must(t, s.DeleteLog(t.Context(), "doomed"))
		_, _ = abandonAppend(random, l, fmt.Sprintf("%d.last", round)) // likewise
		must(t, s.Close())
	}
	_, l := openEvents(t, dir)
	values, err := collect(l.Read(t.Context(), 0))
	must(t, err)
	if !slices.IsSorted(values) || len(slices.Compact(slices.Clone(values))) != len(values) {
		t.Errorf("records are repeated, overwritten or out of order: %q", values)
	}
	for offset, want := range acknowledged {
		if offset >= int64(len(values)) || values[offset] != want {
			t.Fatalf("record %q is not at offset %d of %q", want, offset, values)
		}
	}
}
