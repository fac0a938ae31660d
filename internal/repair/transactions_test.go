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
					x.Add(batch)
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

// A replica that has copied or replayed a compacted log does not know the transactions whose aborted records were gone.
func TestWitnessOfACompactedLogProvesNoCommit(t *testing.T) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: 5, Idempotent: true, Transactional: true})
	b.Append(1, nil, nil)
	for _, c := range []struct {
		cleaned int64
		own     bool
		want    record.ControlType
	}{{0, false, record.ControlAbort}, {0, true, record.ControlCommit}, {6, false, record.ControlCommit}} {
		x := Transactions{Lost: Between(6, 7), Uneven: Between(c.cleaned, 9), Witnesses: []Witness{{End: 9, Own: c.own}}}
		x.Add(build(&b))
		if markers, _, err := x.Markers(); err != nil || len(markers) != 1 || markers[0].Kind != c.want {
			t.Errorf("%+v: %+v, %v", c, markers, err)
		}
	}
}
