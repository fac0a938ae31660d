package redrive

import (
	"errors"
	"slices"
	"testing"
)

func TestStatesOfLetters(t *testing.T) {
	w := newWorld(t, 4)
	expect := func(wantErr error, want ...State) {
		t.Helper()
		var listed []*Listed
		for _, l := range w.letters {
			listed = append(listed, &Listed{Offset: l.Offset, Source: l.Source})
		}
		redriven, position := w.queue.Counts.Redriven, w.position
		err := FillStates(t.Context(), w, listed)
		if w.queue.Counts.Redriven != redriven || w.position != position {
			t.Error("listing re-drove a letter or moved the position")
		}
		var got []State
		for _, l := range listed {
			got = append(got, l.State)
		}
		if !errors.Is(err, wantErr) || !slices.Equal(got, want) {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
	w.run(selection(0, 2), Tally{Redriven: 2})
	expect(nil, Redriven, Dead, Redriven, Dead)
	w.work(func(job int64) bool { return job != 0 })
	expect(nil, Passed, Dead, Redriven, Dead, Dead)
	w.logStart = 2
	expect(nil, Passed, Expired, Redriven, Dead, Expired)
	w.oldBroker = true
	expect(errNoDryRun, Passed, Unknown, Unknown, Unknown, Unknown)
	w.oldBroker = false
	w.letters[0].Millis += 100 // another letter has replaced the one before the position
	expect(nil, Expired, Expired, Redriven, Dead, Expired)
}
