package repair

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

func TestRangesAreSets(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	draw := func() (r Ranges) {
		for range random.IntN(5) {
			from := random.Int64N(30)
			r = r.Union(Between(from, from+random.Int64N(8)))
		}
		return r
	}
	has := func(r Ranges, offset int64) bool { _, found := r.Find(offset); return found }
	for range 500 {
		a, b := draw(), draw()
		for offset := range int64(40) {
			x, y := has(a, offset), has(b, offset)
			if has(a.Union(b), offset) != (x || y) || has(a.Within(b), offset) != (x && y) || has(a.Without(b), offset) != (x && !y) {
				t.Fatalf("%v and %v at %d", a, b, offset)
			}
		}
	}
}

func TestPlanUsesOnlySafeCopies(t *testing.T) {
	all := Between(100, 200)
	for name, c := range map[string]struct {
		change    func(s *Situation, other *Copy)
		missing   Ranges
		unsettled bool
	}{
		"intact":                         {func(*Situation, *Copy) {}, nil, false},
		"partly damaged too":             {func(_ *Situation, o *Copy) { o.Quarantined = Between(50, 120) }, Between(100, 120), false},
		"not narrowed yet":               {func(_ *Situation, o *Copy) { o.Quarantined, o.Narrowed = Between(50, 120), false }, Between(100, 120), true},
		"behind":                         {func(_ *Situation, o *Copy) { o.End = 150 }, Between(150, 200), false},
		"not compared with the leader":   {func(_ *Situation, o *Copy) { o.Matched = false }, all, true},
		"the damaged one is not":         {func(s *Situation, _ *Copy) { s.Own.Matched = false }, all, true},
		"above its high watermark":       {func(_ *Situation, o *Copy) { o.Committed = 150 }, Between(150, 200), true},
		"above the own high watermark":   {func(s *Situation, _ *Copy) { s.Own.Committed = 150 }, Between(150, 200), true},
		"uncommitted as a last resort":   {func(s *Situation, _ *Copy) { s.Own.Committed, s.Uncommitted = 0, true }, nil, false},
		"it had other records":           {func(s *Situation, _ *Copy) { s.Rejected = map[int32]Ranges{2: all} }, all, false},
		"both have compacted":            {func(s *Situation, o *Copy) { s.Compacted, s.Own.Cleaned, o.Cleaned = 300, 400, 300 }, nil, false},
		"it may have deleted keys":       {func(s *Situation, o *Copy) { s.Compacted, s.Own.Cleaned, o.Cleaned = 300, 300, 299 }, all, true},
		"it may lack a needed tombstone": {func(s *Situation, o *Copy) { s.Compacted, s.Own.Cleaned, o.Cleaned = 300, 199, 300 }, all, true},
		"neither can supply the other":   {func(s *Situation, o *Copy) { s.Compacted, o.Quarantined = 300, Between(0, 50) }, all, false},
		"no earlier record needs one":    {func(s *Situation, o *Copy) { s.Compacted, s.Own.Start, o.Cleaned = 300, 100, 300 }, nil, false},
		"no tombstone was removed there": {func(s *Situation, _ *Copy) { s.Compacted = 100 }, nil, false},
	} {
		other := Copy{End: 400, Committed: 400, Matched: true, Narrowed: true}
		s := Situation{Own: other}
		s.Own.Quarantined = all
		c.change(&s, &other)
		s.Others = map[int32]Copy{2: other}
		if p := s.Plan(); !slices.Equal(p.Missing, c.missing) || !slices.Equal(p.Available, all.Without(c.missing)) || (len(p.Unsettled) > 0) != c.unsettled {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// batchOf has records from base on, and covers the offsets up to next.
func batchOf(base, next int64, records int, epoch int32, millis int64) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: epoch})
	for range records {
		b.Append(millis, []byte("key"), nil)
	}
	b.SetLastOffsetDelta(int32(next - 1 - base))
	return build(&b)
}

func TestFitFollowsOffsetsAndEpochs(t *testing.T) {
	corrupt := batchOf(10, 20, 10, 3, 1)
	corrupt[17]++ // the checksum
	emptied := batchOf(10, 20, 0, 3, 1)
	emptied[record.HeaderBytes-1] = 10 // the record count
	for name, c := range map[string]struct {
		start  int64
		header record.Batch
		source []record.Batch
		want   string // [base,next)/records
	}{
		"equal batches":            {0, corrupt, []record.Batch{batchOf(10, 20, 10, 3, 1), batchOf(20, 30, 10, 5, 1), batchOf(30, 31, 1, 5, 1)}, "[10,20)/10 [20,30)/10 "},
		"extended over both ends":  {0, nil, []record.Batch{batchOf(5, 20, 5, 3, 1), batchOf(20, 40, 2, 5, 1)}, "[10,20)/0 [20,30)/2 "},
		"deleted at the beginning": {25, nil, []record.Batch{batchOf(22, 30, 8, 5, 1)}, "[10,20)/0 [20,22)/0 [22,30)/8 "},
		"a corrupt empty batch":    {0, emptied, []record.Batch{batchOf(10, 20, 10, 3, 2)}, "[10,20)/10 "},
		"another epoch":            {0, nil, []record.Batch{batchOf(10, 20, 10, 4, 1)}, ""},
		"an epoch that ends later": {0, nil, []record.Batch{batchOf(10, 21, 11, 3, 1)}, ""},
		"records from before":      {0, nil, []record.Batch{batchOf(5, 20, 6, 3, 1)}, ""},
		"records after the end":    {0, nil, []record.Batch{batchOf(10, 20, 10, 3, 1), batchOf(20, 31, 11, 5, 1)}, ""},
		"a hole":                   {0, nil, []record.Batch{batchOf(11, 20, 9, 3, 1)}, ""},
		"an epoch issued twice":    {0, corrupt, []record.Batch{batchOf(10, 20, 10, 3, 2)}, ""},
	} {
		target := Target{OffsetRange: engine.OffsetRange{From: 10, To: 30}, Start: c.start, Epochs: engine.Epochs{{Epoch: 3}, {Epoch: 5, Start: 20}}, Header: c.header}
		fitted, err := target.Fit(slices.Concat(c.source...))
		got := ""
		for _, b := range split(t, fitted) {
			got += fmt.Sprintf("[%d,%d)/%d ", b.BaseOffset(), b.LastOffset()+1, b.RecordCount())
		}
		if got != c.want || errors.Is(err, ErrMismatch) != (c.want == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestFitResolvesDifferentEpochs(t *testing.T) {
	guess := engine.EpochGuess{OffsetRange: engine.OffsetRange{From: 10, To: 20}, Max: 5}
	for name, c := range map[string]struct {
		target       Target
		source, want int32 // 0 for a mismatch
	}{
		"the store against a known epoch":  {Target{}, 4, 0},
		"the store against a guess":        {Target{Guess: guess}, 4, 4},
		"the store with too high an epoch": {Target{Guess: guess}, 6, 0},
		"the store with too low an epoch":  {Target{Guess: guess}, 2, 0},
		"the store with the same checksum": {Target{Header: batchOf(10, 20, 10, 3, 1)}, 4, 3},
		"a replica against a known epoch":  {Target{Matched: true}, 4, 3},
		"a replica against a guess":        {Target{Matched: true, Guess: guess}, 5, 5},
		"a replica with other records":     {Target{Matched: true, Guess: guess, Header: batchOf(10, 20, 10, 3, 2)}, 4, 0},
	} {
		c.target.OffsetRange, c.target.Epochs = guess.OffsetRange, engine.Epochs{{Epoch: 3}, {Epoch: 5, Start: 20}}
		fitted, err := c.target.Fit(batchOf(10, 20, 10, c.source, 1))
		if c.want == 0 && !errors.Is(err, ErrMismatch) || c.want > 0 && !slices.Equal(fitted, batchOf(10, 20, 10, c.want, 1)) {
			t.Errorf("%s: %x, %v", name, fitted, err)
		}
	}
	across := Target{OffsetRange: guess.OffsetRange, Epochs: engine.Epochs{{Epoch: 3}, {Epoch: 5, Start: 15}}, Matched: true}
	if _, err := across.Fit(batchOf(10, 20, 10, 3, 1)); !errors.Is(err, ErrMismatch) {
		t.Errorf("a batch with records in two epochs: %v", err)
	}
}
