package repair

import (
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/engine/compact"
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

// compactAndExpire runs the two passes after which markers have expired.
func compactAndExpire(t *testing.T, batches []byte) []byte {
	for now := range int64(2) {
		c := compact.NewCopier(compact.Rules{End: 9, NowMillis: now, Transactions: &compact.Transactions{KeepMarkersFrom: 9}}, 0, 0)
		for batch, rest, err := record.Next(batches); err == nil; batch, rest, err = record.Next(rest) {
			if err := c.Add(batch); err != nil {
				t.Fatal(err)
			}
		}
		c.Finish()
		batches = c.Ready()
	}
	return batches
}

func TestCompactionDoesNotHideWhetherALogHasTheAcceptance(t *testing.T) {
	whole, lost := Target{OffsetRange: engine.OffsetRange{To: 9}}, Target{OffsetRange: engine.OffsetRange{From: 5, To: 8}}
	for name, x := range map[string]struct {
		acceptance, epoch int32
		start             int64
		committed         bool
		want              Ranges
	}{
		"restored": {want: Between(5, 8)}, "accepted": {acceptance: 1},
		"not aborted": {committed: true}, "deleted transaction": {start: 5}, "written after a truncation": {epoch: -1},
	} {
		log := append(whole.appendEmpty(nil, 0, 5, record.NoSequence), lost.Fill([]Marker{{Offset: 6}}, x.acceptance)...)
		log = compactAndExpire(t, whole.appendEmpty(log, 8, 9, record.NoSequence))
		gaps, decisions := []gap{{From: 5, To: 8, Epoch: x.epoch, Acceptance: 1}}, []Decision{{First: 4, Last: 4, Through: 8, Aborted: !x.committed}}
		if got := Unproven(gaps, decisions, x.start, log); !slices.Equal(got, x.want) {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
