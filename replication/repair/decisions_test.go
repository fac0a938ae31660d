package repair

import (
	"math/rand/v2"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// accept shows x a log in which the earlier gaps are filled. It returns that log with the new markers, or nil if they do not fit.
func accept(t *testing.T, x *Transactions, log []record.Batch) (filled []record.Batch, markers []Marker, undecided []Undecided) {
	for _, batch := range log {
		if _, lost := x.Lost.Without(x.Accepted).Find(batch.BaseOffset()); !lost && !x.Settled() {
			x.AddCopies(map[int32][]byte{1: batch}, 40)
		}
	}
	markers, undecided, err := x.Markers()
	if err != nil {
		return nil, nil, nil
	}
	filled = slices.Clone(log)
	for _, r := range x.Lost {
		for offset := r.From; offset < r.To; offset++ {
			filled[offset] = split(t, Target{OffsetRange: engine.OffsetRange{From: offset, To: offset + 1}}.Fill(markers, 1))[0]
		}
	}
	return filled, markers, undecided
}

// Only one of the two acceptances has a witness. The second reopens a gap, and in half of the cases adds one.
func TestSecondAcceptanceKeepsEveryOutcome(t *testing.T) {
	checked := 0
	for seed := range uint64(1500) {
		random := rand.New(rand.NewPCG(seed, 3))
		log := transactionalLog(random)
		draw := func() Ranges { from := random.Int64N(35); return Between(from, from+1+random.Int64N(5)) }
		x := [2]Transactions{{Lost: draw().Union(draw())}}
		_, witness := replay(log)
		x[seed%2].Witnesses = []Witness{witness}
		first, markers, aborted := accept(t, &x[0], log)
		if first == nil {
			continue
		}
		again, losesMore := &x[1], seed%4 >= 2
		if losesMore {
			again.Lost = draw().Without(x[0].Lost)
		}
		again.Accepted, again.Kept, again.Earlier = x[0].Lost[random.IntN(len(x[0].Lost)):], markers, x[0].Decided
		again.Reopen(again.Accepted)
		second, _, undecided := accept(t, again, first)
		if !losesMore && (second == nil || len(undecided) > 0) {
			t.Fatalf("seed %d: the markers do not fit, or %v are decided again", seed, undecided)
		}
		before, _ := replay(first)
		after, _ := replay(second)
		for offset, got := range after {
			want := before[offset]
			if slices.ContainsFunc(slices.Concat(aborted, undecided), func(u Undecided) bool {
				return u.First <= offset && offset <= u.Last && u.ProducerID == log[offset].ProducerID()
			}) {
				want = fateAbort
			}
			if checked++; got != want {
				t.Fatalf("seed %d, lost %v and %v: offset %d has fate %d instead of %d", seed, x[0].Lost, again.Lost, offset, got, want)
			}
		}
	}
	if checked == 0 {
		t.Error("no acceptance has succeeded")
	}
}

func TestOnlyPlainRecordsOfAnAbortedTransactionAreRevived(t *testing.T) {
	decisions := []Decision{{ProducerID: 7, First: 4, Last: 5, Aborted: true}, {ProducerID: 8, First: 4, Last: 5}}
	for name, options := range map[string]record.BuilderOptions{
		"revived": {ProducerID: 7, BaseOffset: 5}, "empty": {ProducerID: 7, BaseOffset: 5}, "committed": {ProducerID: 8, BaseOffset: 5},
		"earlier": {ProducerID: 7, BaseOffset: 3}, "later": {ProducerID: 7, BaseOffset: 6},
		"transactional": {ProducerID: 7, BaseOffset: 5, Transactional: true}, "after a truncation": {ProducerID: 7, BaseOffset: 5, LeaderEpoch: 1},
	} {
		var b record.Builder
		options.Idempotent = true
		if b.Reset(options); name != "empty" {
			b.Append(1, nil, nil)
		}
		b.SetLastOffsetDelta(1) // as compaction extends a batch
		if got := Revived(decisions, build(&b)); (len(got) > 0) != (name == "revived") {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestCompactedFollowerTakesNoPatchOfAnAbortedTransaction(t *testing.T) {
	intact := Copy{End: 9, Committed: 9, Matched: true}
	damaged := intact
	damaged.Quarantined = Between(4, 5)
	for name, s := range map[string]Situation{"refilled": {Follows: true, MayBeCompacted: true}, "leader": {MayBeCompacted: true}, "not compacted": {Follows: true}} {
		s.Own, s.Others, s.Aborted = damaged, map[int32]Copy{2: intact}, damaged.Quarantined
		if plan := s.Plan(); (len(plan.Available) == 0) != (name == "refilled") {
			t.Errorf("%s: %+v", name, plan)
		}
	}
	leader := Situation{Own: intact, Others: map[int32]Copy{2: damaged}, Aborted: damaged.Quarantined, MayBeCompacted: true}
	if leader.Own.Quarantined = Between(7, 8); leader.mayReplace(2) {
		t.Error("the leader waits for a follower that waits for it")
	}
}

// The run at offset 0 shares the outcome of the marker at offset 5. A restored witness knows what the gap [1, 4) once had.
func TestRestoredWitnessChangesNoDecision(t *testing.T) {
	for kind, x := range map[record.ControlType]Transactions{
		record.ControlCommit: {Witnesses: []Witness{{End: 6, Aborted: []engine.AbortedTxn{{First: 2, Last: 3}}}}},
		record.ControlAbort:  {Witnesses: []Witness{{End: 6}}, Lost: Between(4, 5)},
	} {
		x.Accepted, x.Earlier = Between(1, 4), []Decision{{Through: 4, Aborted: kind == record.ControlAbort}}
		x.Reopen(x.Accepted)
		x.steps = map[int64][]step{0: {{run: true}, {Marker: Marker{Offset: 5, Kind: kind}, first: 5, gaps: 1}}}
		if markers, _, err := x.Markers(); err != nil || len(markers) > 0 {
			t.Errorf("before a marker of kind %v: %+v, %v", kind, markers, err)
		}
	}
}
