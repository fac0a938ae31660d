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
	fitted := func(from, to int64, acceptance int32) []byte {
		batches, err := Target{OffsetRange: engine.OffsetRange{From: from, To: to}}.Fit(Target{OffsetRange: lost}.Fill(nil, acceptance))
		if err != nil {
			t.Fatal(err)
		}
		return batches
	}
	for name, c := range map[string]struct {
		batches []byte
		want    Ranges
	}{
		"a record":                   {batch(19, 3, 0, false), Ranges{lost}},
		"a marker":                   {batch(10, 2, 0, true), Ranges{lost}},
		"written after a truncation": {batch(10, 4, 0, false), nil},
		"extended by compaction":     {batch(9, 3, 10, false), nil},
		"after the gap":              {batch(20, 3, 0, false), nil},
		"the replacement":            {Target{OffsetRange: lost}.Fill([]Marker{{Offset: 12}}, 2), nil},
		"a later replacement":        {Target{OffsetRange: lost}.Fill([]Marker{{Offset: 12}}, 3), nil},
		"an earlier marker":          {Target{OffsetRange: engine.OffsetRange{From: 12, To: 13}}.Fill([]Marker{{Offset: 12}}, 1), Ranges{lost}},
		"an earlier gap batch":       {Target{OffsetRange: lost}.Fill(nil, 1), Ranges{lost}},
		"the beginning of one":       {fitted(10, 15, 1), Ranges{lost}},
		"the end of one":             {fitted(15, 20, 1), Ranges{lost}},
		"the end of the replacement": {fitted(15, 20, 2), nil},
		"an earlier gap before it":   {append(Target{OffsetRange: engine.OffsetRange{To: 10}}.Fill(nil, 1), Target{OffsetRange: lost}.Fill(nil, 2)...), nil},
	} {
		if got := GivenUp([]gap{{From: lost.From, To: lost.To, Epoch: 3, Acceptance: 2}}, c.batches); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
