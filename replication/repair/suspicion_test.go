package repair

import (
	"slices"
	"testing"

	"ringlog/record"
)

func TestSuspicion(t *testing.T) {
	decisions := []Decision{{First: 4, Last: 4, Through: 7, Aborted: true}, {First: 2, Last: 2, Through: 7}}
	batch, gap := Between(4, 5), Between(6, 7)
	for name, x := range map[string]struct {
		log       Copy
		discarded Ranges
		want      Suspicion
	}{
		"never compacted":            {Copy{Quarantined: gap}, gap, NotSuspect},
		"other offsets":              {Copy{Cleaned: 9, Quarantined: Between(0, 6).Without(batch)}, nil, NotSuspect},
		"deleted transaction":        {Copy{Start: 5, Cleaned: 9, Quarantined: gap}, gap, NotSuspect},
		"corrupt batch":              {Copy{Cleaned: 9, Quarantined: batch}, nil, SuspectUnreadable},
		"corrupt gap":                {Copy{Cleaned: 1, Quarantined: gap}, nil, SuspectUndated},
		"restored and interrupted":   {Copy{Cleaned: 1, Quarantined: gap}, gap, SuspectOutdated},
		"restored and corrupt batch": {Copy{Cleaned: 9, Quarantined: batch.Union(gap)}, gap, SuspectCompacted},
		"plain batch":                {Copy{Quarantined: batch}, batch, SuspectCompacted},
	} {
		if got := Suspect(decisions, gap, x.log, x.discarded, nil); got != x.want {
			t.Errorf("%s: %d instead of %d", name, got, x.want)
		}
	}
}

func TestSuspectLogTakesNoGap(t *testing.T) {
	gap := Between(6, 7)
	for suspicion, want := range map[Suspicion][2]bool{NotSuspect: {true, true}, SuspectUndated: {false, true}, SuspectOutdated: {false, false}} {
		for i, announced := range []Ranges{nil, gap} {
			s := Situation{Own: Copy{Cleaned: 9, Suspicion: suspicion}, Gaps: gap, MayBeCompacted: true, Announced: announced}
			if fits := len(s.UnfitGaps()) == 0; fits != want[i] {
				t.Errorf("suspicion %d, announced %v: the gap fits: %t", suspicion, announced, fits)
			}
		}
	}
}

func TestSuccessors(t *testing.T) {
	gap := Between(6, 7)
	s := Situation{Own: Copy{End: 9, Cleaned: 9, Quarantined: gap, Suspicion: SuspectOutdated}, Gaps: gap, Compacted: 3, Others: map[int32]Copy{
		2:     {End: 9, Cleaned: 9, Quarantined: Between(1, 2).Union(gap), Suspicion: SuspectUndated},
		3:     {End: 9, Cleaned: 9, Quarantined: gap, Suspicion: SuspectOutdated},
		4:     {End: 6},                             // it cannot catch up
		5:     {End: 9, Quarantined: Between(1, 2)}, // a patch could revive a key, so it would give the offset up
		Store: {End: 9},
	}}
	if got := s.Successors(); !slices.Equal(got, []int32{2}) {
		t.Errorf("the successors are %v", got)
	}
	if s.Follows = true; len(s.Successors()) > 0 {
		t.Error("a follower has successors")
	}
}

func TestOffsetsAfterAnAbortedTransactionAreNotGivenUp(t *testing.T) {
	extended := Between(4, 6)
	s := Situation{Own: Copy{End: 9, Quarantined: extended, Matched: true}, Others: map[int32]Copy{2: {End: 9, Matched: true}},
		Aborted: Between(4, 5), Revived: extended, Uncommitted: true}
	if plan := s.Plan(); !slices.Equal(plan.Missing, s.Aborted) || !slices.Equal(plan.Available, Between(5, 6)) {
		t.Errorf("%+v", plan)
	}
}

func TestOnlyAnAcceptedAbortOfTheTransactionLowersSuspicion(t *testing.T) {
	decisions, gaps := []Decision{{First: 4, Last: 4, Through: 9, Aborted: true}}, Between(6, 7).Union(Between(8, 9))
	for name, x := range map[string]struct {
		marker     Marker
		acceptance int32
		want       Suspicion
	}{
		"accepted abort":      {Marker{Offset: 6}, 1, SuspectUndated},
		"no acceptance":       {Marker{Offset: 6}, 0, SuspectCompacted},
		"commit":              {Marker{Offset: 6, Kind: record.ControlCommit}, 1, SuspectCompacted},
		"other producer":      {Marker{Offset: 6, ProducerID: 1}, 1, SuspectCompacted},
		"earlier transaction": {Marker{Offset: 3}, 1, SuspectCompacted},
		"later gap":           {Marker{Offset: 8}, 1, SuspectCompacted},
	} {
		aborts := AcceptedAborts(Target{OffsetRange: Between(0, 9)[0]}.Fill([]Marker{x.marker}, x.acceptance))
		if got := Suspect(decisions, gaps, Copy{Cleaned: 9, Quarantined: gaps}, gaps, aborts); got != x.want {
			t.Errorf("%s: %d instead of %d", name, got, x.want)
		}
	}
}
