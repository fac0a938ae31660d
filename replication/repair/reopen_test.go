package repair

import (
	"errors"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// Producer 1 has a marker in the gap [2, 4), at the offset where a restored replica remembers producer 2's abort.
func TestReopenedGapKeepsItsOutcomes(t *testing.T) {
	kept := Marker{Offset: 3, Kind: record.ControlAbort, ProducerID: 1}
	x := Transactions{Accepted: Between(2, 4), Kept: []Marker{kept}, Earlier: []Decision{{ProducerID: 1, Through: 4}},
		Witnesses: []Witness{{End: 4, Aborted: []engine.AbortedTxn{{ProducerID: 2, First: 1, Last: 3}}}}}
	x.Reopen(Between(2, 4))
	x.steps = map[int64][]step{
		1: {{Marker: Marker{ProducerID: 1}, run: true}, {Marker: kept, first: 3, gaps: 1}},
		2: {{Marker: Marker{Offset: 1, ProducerID: 2}, first: 1, run: true}},
	}
	markers, _, err := x.Markers()
	if err != nil || len(markers) != 2 || markers[0] != (Marker{Offset: 2, Kind: record.ControlAbort, ProducerID: 2}) || markers[1] != kept {
		t.Errorf("%+v, %v", markers, err)
	}
}

func TestFullGapHasNoRoomForAnotherMarker(t *testing.T) {
	kept := []Marker{{Offset: 1, Kind: record.ControlCommit, ProducerID: 1}}
	for producer, want := range map[int64]error{1: nil, 2: ErrNoRoomForMarkers} {
		for _, w := range []Witness{{}, {End: 2}, {End: 2, Aborted: []engine.AbortedTxn{{ProducerID: producer, Last: 1}}}} {
			x := Transactions{Accepted: Between(1, 2), Kept: kept, Witnesses: []Witness{w}}
			x.Reopen(x.Accepted)
			var b record.Builder
			b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: producer, Transactional: true})
			b.Append(1, nil, nil)
			x.AddCopies(map[int32][]byte{1: append(build(&b), Target{OffsetRange: x.Accepted[0]}.Fill(kept, 0)...)}, 2)
			if markers, _, err := x.Markers(); !errors.Is(err, want) || err == nil && !slices.Equal(markers, kept) {
				t.Errorf("producer %d, witness %+v: %+v, %v", producer, w, markers, err)
			}
		}
	}
}

func TestGapIsUnfitAboveTheRecordedCompaction(t *testing.T) {
	for name, s := range map[string]Situation{
		"restored":                {MayBeCompacted: true, Own: Copy{Cleaned: 4}},
		"never compacted":         {},
		"announced":               {MayBeCompacted: true, Announced: Between(5, 6)},
		"compacted up to the gap": {MayBeCompacted: true, Own: Copy{Cleaned: 5}},
	} {
		if s.Gaps = Between(5, 6); (len(s.UnfitGaps()) > 0) != (name == "restored") {
			t.Errorf("%s: %v", name, s.UnfitGaps())
		}
	}
}
