package repair

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// transactionalLog has one record or marker at each offset.
func transactionalLog(random *rand.Rand) (log []record.Batch) {
	var serials [3]int32
	var open [3]bool
	for offset := range int64(40) {
		id := random.IntN(len(open))
		ends := open[id] && random.IntN(3) == 0
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, Idempotent: true, ProducerID: int64(id), Transactional: true, Control: ends})
		if open[id] = !ends; ends {
			kind := record.ControlAbort
			if forced := random.IntN(8) == 0; !forced { // an operator's abort repeats the serial number
				serials[id] += 1 + random.Int32N(2) // other transactions do not write here
				kind = []record.ControlType{record.ControlAbort, record.ControlCommit}[random.IntN(2)]
			}
			b.AppendEndTransaction(1, kind, serials[id])
		} else {
			b.Append(1, nil, nil)
		}
		log = append(log, build(&b))
	}
	return log
}

// replay returns the fate of each record by offset, and what a replica that saw the log knows.
func replay(log []record.Batch) (map[int64]fate, Witness) {
	fates, pending, w := map[int64]fate{}, map[int64][]int64{}, Witness{End: 40, Open: map[int64]int64{}}
	for _, batch := range log {
		id, offset := batch.ProducerID(), batch.BaseOffset()
		if kind, _, isMarker := batch.Marker(); isMarker {
			for _, earlier := range pending[id] {
				fates[earlier] = map[record.ControlType]fate{record.ControlAbort: fateAbort, record.ControlCommit: fateCommit}[kind]
			}
			if kind == record.ControlAbort && len(pending[id]) > 0 {
				w.Aborted = append(w.Aborted, engine.AbortedTxn{ProducerID: id, First: pending[id][0], Last: offset})
			}
			delete(pending, id)
			delete(w.Open, id)
		} else if batch.RecordCount() > 0 && !batch.Transactional() {
			fates[offset] = fateCommit
		} else if batch.RecordCount() > 0 {
			fates[offset], pending[id] = fateOpen, append(pending[id], offset)
			w.Open[id] = pending[id][0]
		}
	}
	return fates, w
}

func split(t *testing.T, data []byte) (batches []record.Batch) {
	t.Helper()
	for len(data) > 0 {
		batch, rest, err := record.Next(data)
		if err != nil || batch.Check() != nil {
			t.Fatalf("invalid batch: %v", err)
		}
		batches, data = append(batches, batch), rest
	}
	return batches
}

func TestGapChangesNoOutcomeUnlessItSaysSo(t *testing.T) {
	guesses, rejections := 0, 0
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 1))
		log := transactionalLog(random)
		truth, witness := replay(log)
		var x Transactions
		for range 1 + random.IntN(3) {
			from := random.Int64N(40)
			x.Lost = x.Lost.Union(Between(from, min(from+1+random.Int64N(8), 40)))
		}
		for _, r := range x.Lost {
			if r.To == r.From+1 && !log[r.From].Control() {
				x.DataOnly = append(x.DataOnly, r)
			}
		}
		witnessed := seed%2 == 0
		if witnessed {
			x.Witnesses = []Witness{{End: 1}, witness}
		}
		var filled []record.Batch
		for _, batch := range log {
			if _, lost := x.Lost.Find(batch.BaseOffset()); !lost {
				if filled = append(filled, batch); !x.Settled() {
					x.AddCopies(map[int32][]byte{1: batch}, 40)
				}
			}
		}
		markers, undecided, err := x.Markers()
		if errors.Is(err, ErrNoRoomForMarkers) && !witnessed {
			rejections++
			continue
		}
		if err != nil || witnessed && len(undecided) > 0 {
			t.Fatalf("seed %d: %v, undecided %v", seed, err, undecided)
		}
		for _, r := range x.Lost {
			filled = append(filled, split(t, Target{OffsetRange: r}.Fill(markers, 1))...)
		}
		slices.SortFunc(filled, func(a, b record.Batch) int { return bytes.Compare(a[:8], b[:8]) })
		next := int64(0)
		for _, batch := range filled {
			if batch.BaseOffset() != next {
				t.Fatalf("seed %d: a batch at %d follows %d", seed, batch.BaseOffset(), next-1)
			}
			next = batch.LastOffset() + 1
		}
		got, _ := replay(filled)
		for offset, fate := range got {
			stated := slices.ContainsFunc(undecided, func(u Undecided) bool {
				return u.ProducerID == log[offset].ProducerID() && u.First <= offset && offset <= u.Last
			})
			if stated && fate != fateAbort || !stated && fate != truth[offset] {
				t.Fatalf("seed %d, lost %v: offset %d has fate %d instead of %d; undecided %v", seed, x.Lost, offset, fate, truth[offset], undecided)
			}
		}
		for _, a := range witness.Aborted {
			if _, lost := x.Lost.Find(a.Last); lost && witnessed && !slices.ContainsFunc(markers, func(m Marker) bool {
				return m.Offset == a.Last && m.ProducerID == a.ProducerID && m.Kind == record.ControlAbort
			}) {
				t.Fatalf("seed %d: no marker for %+v", seed, a)
			}
		}
		guesses += len(undecided)
	}
	if guesses == 0 || rejections > 300 {
		t.Errorf("%d guesses and %d rejections", guesses, rejections)
	}
}

// compactedCopy resolves the transactions below an offset. Records at multiples of 3 count as superseded.
func compactedCopy(log []record.Batch, truth map[int64]fate, below int64) []record.Batch {
	log = slices.Clone(log)
	for offset := range below {
		if log[offset].Control() {
			continue
		} else if truth[offset] == fateOpen {
			break
		}
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: offset, Idempotent: true, ProducerID: log[offset].ProducerID()})
		if truth[offset] == fateCommit && offset%3 > 0 {
			b.Append(1, nil, nil)
		} else {
			b.SetLastOffsetDelta(0)
		}
		log[offset] = build(&b)
	}
	return log
}

func TestUnevenlyCompactedReplicasGetTheSameOutcomes(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 2))
		log := transactionalLog(random)
		truth, _ := replay(log)
		x := Transactions{Compacted: true}
		for range 2 {
			from := random.Int64N(35)
			x.Lost = x.Lost.Union(Between(from, from+3+random.Int64N(3)))
		}
		copies, seenAll := map[int32][]byte{}, false
		for broker := range int32(3) {
			below := random.Int64N(40)
			compacted := compactedCopy(log, truth, below)
			if _, w := replay(compacted); random.IntN(4) == 0 {
				w.Broker, seenAll = broker, seenAll || below == 0
				x.Witnesses = append(x.Witnesses, w)
			}
			for _, r := range Between(0, 40).Without(x.Lost) {
				copies[broker] = append(copies[broker], slices.Concat(compacted[r.From:r.To]...)...)
			}
		}
		x.AddCopies(copies, 0) // adds nothing
		x.AddCopies(copies, 40)
		markers, undecided, err := x.Markers()
		if err != nil || seenAll && len(undecided) > 0 {
			t.Fatalf("seed %d: %v, undecided %v", seed, err, undecided)
		}
		for broker, data := range copies {
			for _, r := range x.Lost {
				data = append(data, Target{OffsetRange: r}.Fill(markers, 1)...)
			}
			filled := split(t, data)
			slices.SortFunc(filled, func(a, b record.Batch) int { return bytes.Compare(a[:8], b[:8]) })
			got, _ := replay(filled)
			for offset, fate := range got {
				want := truth[offset]
				if slices.ContainsFunc(undecided, func(u Undecided) bool {
					return u.ProducerID == log[offset].ProducerID() && u.First <= offset && offset <= u.Last
				}) {
					want = fateAbort
				}
				if fate != want {
					t.Fatalf("seed %d, lost %v: offset %d has fate %d instead of %d on broker %d", seed, x.Lost, offset, fate, want, broker)
				}
			}
		}
	}
}

func TestBatchesAreNotComparedIfTheirMarkerMayBeGone(t *testing.T) {
	lost := Between(4, 5)
	for name, c := range map[string]struct {
		Copy
		want Ranges
	}{
		"only the lost offsets": {Copy{End: 9, Matched: true, Quarantined: lost}, Between(0, 9).Without(lost)},
		"other offsets":         {Copy{End: 9, Matched: true, Quarantined: Between(2, 3)}, Between(3, 9)},
		"a short log":           {Copy{End: 3, Matched: true}, nil},
		"not matched":           {Copy{End: 9}, nil},
	} {
		s := Situation{Compacted: 6, Others: map[int32]Copy{2: c.Copy}}
		if got := s.Comparable(2, lost); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
