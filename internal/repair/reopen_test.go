package repair

import (
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// Producer 1 has a marker in the gap [2, 4), at the offset where a restored replica remembers producer 2's abort.
func TestReopenedGapKeepsItsOutcomes(t *testing.T) {
	kept := Marker{Offset: 3, Kind: record.ControlAbort, ProducerID: 1}
	x := Transactions{Accepted: Between(2, 4), Kept: []Marker{kept},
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
