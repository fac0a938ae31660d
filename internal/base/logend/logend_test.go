package logend

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestWalksPassExactlyTheirRecords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		holds, density, pageSize := make([]bool, 300), random.Float64(), 1+random.Int64N(40)
		for i := range holds {
			holds[i] = random.Float64() < density
		}
		read := func(_ context.Context, from int64, _ bool) (page Page, _ error) {
			page.Next = min((from/pageSize+1)*pageSize, 300)
			for at := from / pageSize * pageSize; at < page.Next; at++ { // a batch can begin before the offset
				if holds[at] {
					page.Add(at, at+1)
				}
			}
			return page, nil
		}
		w := Walk{random.Int64N(301), random.Int64N(301), random.Int64N(100)}
		want := Walked{Offset: w.From}
		for want.Offset != w.Bound && want.Records < w.Records {
			passing := want.Offset
			if w.Bound < w.From {
				passing--
				want.Offset--
			} else {
				want.Offset++
			}
			if holds[passing] {
				want.Records++
			}
		}
		if got := w.Do(t.Context(), read, 300, 1); got != want {
			t.Fatalf("%+v gives %+v, want %+v", w, got, want)
		}
	}
}

func TestLongAndUnreadableWalksAreEstimated(t *testing.T) {
	for _, failure := range []error{nil, errors.New("corrupt")} {
		for _, w := range []Walk{{0, 1 << 40, 1 << 30}, {1 << 40, 0, 1 << 30}, {1 << 40, 0, math.MaxInt64}} {
			reads := 0
			got := w.Do(t.Context(), func(_ context.Context, from int64, _ bool) (Page, error) {
				reads++
				return Page{[]Run{{from, from + 10}}, from + 10}, failure
			}, 0, 1)
			if got != w.Estimate() || reads > pagesMax {
				t.Errorf("%+v gives %+v after %d reads", w, got, reads)
			}
		}
	}
}

func TestEachTransactionGetsItsOwnTimeout(t *testing.T) {
	var wait Wait
	for _, step := range []struct {
		at      time.Duration
		offset  int64
		overdue bool
	}{{0, 0, false}, {time.Minute, 0, false}, {2 * time.Minute, 7, false}, {3 * time.Minute, 7, false}, {4 * time.Minute, 7, true}} {
		err := wait.Observe(Blocker{ID: "sink", Offset: step.offset, Timeout: time.Minute}, time.Unix(1, 0).Add(step.at)).Err()
		if (err != nil) != step.overdue || err != nil && !strings.Contains(err.Error(), `"sink" at offset 7`) {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

func TestWalkHidesAbortedRecordsOnlyBelowTheStableOffset(t *testing.T) {
	const stable = 3
	got := Walk{0, 6, 6}.Do(t.Context(), func(_ context.Context, from int64, committed bool) (Page, error) {
		if committed != (from < stable) {
			t.Errorf("the read at offset %d has committed=%t", from, committed)
		}
		return Page{[]Run{{from, from + 1}}, from + 1}, nil
	}, stable, 1)
	if want := (Walked{Offset: 6, Records: 6}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestWalkStopsReadingWhenAReadDoesNotAdvance(t *testing.T) {
	w, reads := Walk{0, 100, 10}, 0
	got := w.Do(t.Context(), func(_ context.Context, from int64, _ bool) (Page, error) {
		reads++
		return Page{Next: from}, nil
	}, 0, 1)
	if got != w.Estimate() || reads != 1 {
		t.Errorf("got %+v after %d reads", got, reads)
	}
}
