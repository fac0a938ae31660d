package repair

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"

	"ringlog/engine"
	"ringlog/record"
)

// Lost offsets may have held transaction markers. Without one, a transaction would block read_committed consumers for
// ever, or share the outcome of its producer's next one. So a gap gets new markers: with the true outcome if a replica
// remembers it, and otherwise abort.
//
// An outcome is kept if:
//
//   - it was decided when the same offsets were accepted before, also if it needed no marker;
//   - compaction has rewritten one of its batches as a plain batch on some replica, which proves a commit. Removed
//     batches prove nothing: they were aborted or superseded;
//   - a replica that has replayed no corrupt range has it in its state. In a compacted partition, only a replica that
//     still has the transactional batch proves a commit;
//   - it is in the log, because the gap is one data batch. Serial numbers prove nothing, because an operator's abort
//     repeats the previous one.

// ErrNoRoomForMarkers is returned if more transactions need a marker than offsets are lost.
var ErrNoRoomForMarkers = errors.New("more transactions are undecided than offsets are lost")

// Marker is a transaction marker at a lost offset.
type Marker struct {
	Offset        int64
	Kind          record.ControlType
	ProducerID    int64
	ProducerEpoch int16
	Serial        int32
	Millis        int64
}

// Witness is what a replica that has seen all of the offsets [Start, End) knows about transactions.
type Witness struct {
	Start, End int64
	Open       map[int64]int64 // first offsets by producer id
	Aborted    []engine.AbortedTxn
	// Transactional says that its log may have transactions. A replica that has missed batches reports nothing else.
	Transactional bool
	Broker        int32 `json:"-"`
}

// Undecided is the part of a transaction that is aborted because its outcome is not known.
type Undecided struct{ ProducerID, First, Last int64 }

// step is a marker, or a run of one producer's transactional batches that neither a marker nor a gap interrupts.
type step struct {
	Marker       // Offset is the last one of a run, and Serial that of the producer's previous marker
	first  int64 // offset
	run    bool
	gaps   int // how many precede it
	evidence
}

// Transactions follows a log from its start to find the markers that its gaps need.
type Transactions struct {
	Lost Ranges
	// Accepted has the earlier gaps that were lost again, and Kept their markers. Only Reopen adds any to Lost. Their
	// batches are added like readable ones.
	Accepted Ranges
	Kept     []Marker
	// Earlier has the decisions of all earlier acceptances. Markers puts the new ones in Decided, without their epoch.
	Earlier, Decided []Decision
	// DataOnly has lost offsets that are known to have held no marker.
	DataOnly  Ranges
	Witnesses []Witness
	// Compacted says that any replica may have compacted the log. AddCopies then needs the batches of all of them.
	Compacted bool

	reopened Ranges // see Reopen

	steps map[int64][]step // by producer id: the last one, preceded by those that a gap has left undecided
	gaps  int              // that have been passed
}

// Reopen lets earlier gaps take further markers, for the transactions that are not in Earlier. It precedes AddCopies.
func (t *Transactions) Reopen(gaps Ranges) {
	t.reopened = t.Accepted.Within(gaps)
	for _, m := range t.Kept {
		t.reopened = t.reopened.Without(Between(m.Offset, m.Offset+1))
	}
	t.Lost, t.Accepted = t.Lost.Union(t.reopened), t.Accepted.Without(t.reopened)
	// A gap that is full of markers is both lost and accepted: it interrupts transactions, and has no room for them.
	for _, r := range t.Accepted.Within(gaps) {
		if len(t.Lost.Within(Between(r.From-1, r.To+1))) == 0 {
			t.Lost, t.reopened = t.Lost.Union(Ranges{r}), t.reopened.Union(Ranges{r})
		}
	}
}

// add takes the next readable batch.
func (t *Transactions) add(batch record.Batch, e evidence) {
	for t.gaps < len(t.Lost) && t.Lost[t.gaps].To <= batch.BaseOffset() {
		t.gaps++
	}
	kind, serial, isMarker := batch.Marker()
	if !batch.Transactional() || !batch.HasProducerID() || batch.Control() && !isMarker {
		return
	}
	if t.steps == nil {
		t.steps = make(map[int64][]step)
	}
	id := batch.ProducerID()
	steps := t.steps[id]
	s := step{Marker{batch.LastOffset(), kind, id, batch.ProducerEpoch(), serial, batch.MaxTimestamp()}, batch.BaseOffset(), !isMarker, t.gaps, e}
	if n := len(steps) - 1; n >= 0 && s.run {
		s.Serial = steps[n].Serial
	}
	if n := len(steps) - 1; n >= 0 && steps[n].run && (steps[n].gaps == s.gaps || len(t.gapsAfter(&steps[n], s.first)) == 0) {
		s.committed = s.committed || steps[n].committed
		s.first, steps = steps[n].first, steps[:n] // the run goes on, or this marker ends it
	}
	if n := len(steps) - 1; n >= 0 && !steps[n].run && (n == 0 || !steps[n-1].run) {
		steps = steps[:n] // a marker that decides no run before a gap
	}
	t.steps[id] = append(steps, s)
}

// Settled reports whether later batches cannot change the result.
func (t *Transactions) Settled() bool {
	for _, steps := range t.steps { // the result is the same in any order
		if n := len(steps) - 1; steps[n].run && (steps[n].gaps < len(t.Lost) || n > 0 && steps[n-1].run) {
			return false
		}
	}
	return t.gaps == len(t.Lost)
}

// fate is how the records of a run end up if nothing is added.
type fate uint8

const (
	fateOpen fate = iota
	fateCommit
	fateAbort
)

// wanted is a marker that must lie in [Offset, before).
type wanted struct {
	Marker
	before int64
}

// Markers returns the markers for the gaps in ascending order, and the runs whose outcome is a guess.
func (t *Transactions) Markers() (markers []Marker, undecided []Undecided, err error) {
	free := t.Lost.Without(t.Accepted)
	// Consumers take a producer's records for aborted until they meet the marker, so it must be where the index has it.
	for _, w := range t.Witnesses {
		for _, a := range w.Aborted {
			if _, lost := free.Find(a.Last); lost && t.mayAbortAt(a.ProducerID, a.Last) && !slices.ContainsFunc(markers, func(m Marker) bool { return m.Offset == a.Last }) {
				m := Marker{ProducerID: a.ProducerID}
				for _, s := range t.steps[a.ProducerID] {
					if s.Offset < a.Last {
						m = s.Marker
					}
				}
				m.Offset, m.Kind = a.Last, record.ControlAbort
				markers = append(markers, m)
			}
		}
	}
	var all []wanted
	for _, id := range slices.Sorted(maps.Keys(t.steps)) {
		more, guessed := t.decide(t.steps[id], markers)
		all, undecided = append(all, more...), append(undecided, guessed...)
	}
	slices.SortStableFunc(all, func(a, b wanted) int { return cmp.Compare(a.before, b.before) })
	for _, m := range markers {
		free = free.Without(Between(m.Offset, m.Offset+1))
	}
	for _, w := range all {
		room := free.Within(Between(w.Offset, w.before))
		if len(room) == 0 {
			return nil, nil, ErrNoRoomForMarkers
		}
		w.Offset = room[0].From
		markers, free = append(markers, w.Marker), free.Without(Between(w.Offset, w.Offset+1))
	}
	markers = append(markers, t.Kept...)
	slices.SortFunc(markers, func(a, b Marker) int { return cmp.Compare(a.Offset, b.Offset) })
	return markers, undecided, nil
}

// decide goes backwards through the steps of one producer, because a run without a marker shares the fate of what follows.
func (t *Transactions) decide(steps []step, aborts []Marker) (needed []wanted, undecided []Undecided) {
	following, before := fateOpen, int64(math.MaxInt64)
	guessed := false // following is a guess
	for i := len(steps) - 1; i >= 0; before, i = steps[i].first, i-1 {
		s := &steps[i]
		if !s.run {
			if following, guessed = fateAbort, false; s.Kind == record.ControlCommit {
				following = fateCommit
			}
			continue
		}
		between := t.gapsAfter(s, before)
		if len(between) == 0 {
			continue
		}
		t.Decided = append(t.Decided, Decision{ProducerID: s.ProducerID, First: s.first, Last: s.Offset, Through: between[len(between)-1].To})
		for _, m := range aborts {
			if m.ProducerID == s.ProducerID && s.Offset < m.Offset && m.Offset < before {
				following, before, guessed = fateAbort, m.Offset, false
			}
		}
		own, known := t.witnessed(s, between[len(between)-1].To)
		if !known {
			// Consecutive serial numbers prove nothing, because an operator's abort repeats the previous one.
			if !guessed && len(between.Without(t.DataOnly)) == 0 {
				continue // no marker was lost
			}
			own, undecided = fateAbort, append(undecided, Undecided{s.ProducerID, s.first, s.Offset})
			t.Decided[len(t.Decided)-1].Aborted = true
		} else if own != fateCommit {
			continue // its marker is among aborts, or follows the gap
		}
		if guessed = !known; own != following {
			m := s.Marker
			if m.Kind = record.ControlAbort; own == fateCommit {
				m.Kind = record.ControlCommit
			}
			needed, following = append(needed, wanted{m, before}), own
		}
	}
	slices.Reverse(undecided)
	return needed, undecided
}

// witnessed returns the fate of a run according to a replica that has compacted it, or has seen the offsets up to end.
func (t *Transactions) witnessed(s *step, end int64) (_ fate, known bool) {
	if slices.ContainsFunc(t.Earlier, func(d Decision) bool { return d.Aborted && covers(d, s) }) {
		return 0, false // whatever a restored replica knows
	}
	if s.committed {
		return fateCommit, true
	}
	for _, w := range t.Witnesses {
		if w.Start > s.Offset || w.End < end {
			continue
		}
		if first, open := w.Open[s.ProducerID]; open && first <= s.Offset {
			return fateOpen, true
		}
		if i := slices.IndexFunc(w.Aborted, func(a engine.AbortedTxn) bool {
			return a.ProducerID == s.ProducerID && a.First <= s.Offset && s.Offset < a.Last
		}); i >= 0 {
			if slices.ContainsFunc(t.Kept, func(m Marker) bool { return m.Offset == w.Aborted[i].Last && m.ProducerID != s.ProducerID }) {
				return 0, false // its marker needs another offset
			}
			return fateAbort, true
		}
		if !t.Compacted || slices.Contains(s.holders, w.Broker) {
			return fateCommit, true
		}
	}
	return 0, false
}

// HeldNoMarker reports whether two fields of a defect's header agree that it is not a control batch.
func HeldNoMarker(d engine.Defect) bool {
	return d.Header != nil && !d.Header.Control() && (d.Header.BaseSequence() >= 0 || !d.Header.HasProducerID())
}
