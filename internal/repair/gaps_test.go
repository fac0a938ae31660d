package repair

import (
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

func TestOnlyOriginalRecordsOfAGapAreGivenUp(t *testing.T) {
	batch := func(offset int64, epoch, lastDelta int32, control bool) []byte {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch, Idempotent: true, BaseSequence: record.NoSequence, Transactional: true, Control: control})
		if control {
			b.AppendEndTransaction(1, record.ControlCommit, 1)
		} else {
			b.Append(1, nil, nil)
		}
		b.SetLastOffsetDelta(lastDelta)
		return build(&b)
	}
	lost := engine.OffsetRange{From: 10, To: 20}
	for name, c := range map[string]struct {
		batches []byte
		want    Ranges
	}{
		"a record":                   {batch(19, 3, 0, false), Ranges{lost}},
		"a marker":                   {batch(10, 2, 0, true), Ranges{lost}},
		"written after a truncation": {batch(10, 4, 0, false), nil},
		"extended by compaction":     {batch(9, 3, 10, false), nil},
		"after the gap":              {batch(20, 3, 0, false), nil},
		"the replacement":            {Target{OffsetRange: lost}.Fill([]Marker{{Offset: 12}}), nil},
	} {
		if got := GivenUp([]gap{{From: lost.From, To: lost.To, Epoch: 3}}, c.batches); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
