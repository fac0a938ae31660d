package share

import (
	"slices"

	"ringlog/internal/base/planted"
)

// overshootMax is how far an acquisition may exceed Settings.RecordLocks to finish a batch.
const overshootMax = 10_000

// suspectCountMin is how many deliveries must have failed before a record is delivered apart from others.
const suspectCountMin = 2

// Acquired is a range of records that a fetch has locked.
type Acquired struct {
	First, Last int64
	// Count is the delivery count, 1 at the first delivery.
	Count int16
}

// Request is the budget of one fetch, across its partitions.
type Request struct {
	Holder Holder
	// Records is how many more records the fetch takes. Unless Exact is set, it takes more to finish a batch.
	Records int64
	Exact   bool
	// BatchSize is the size from which an Acquired range is not extended by another batch; 0 is no limit.
	BatchSize int64

	taken int64
	// suspect is the earlier delivery count of the repeatedly failing records to which the fetch is confined, or 0.
	suspect int16
}

// Taken returns how many records the fetch has acquired.
func (r *Request) Taken() int64 { return r.taken }

// Want returns the first offset at or after from for which Acquire needs the batch. The readable log ends at end.
// It also parks and resumes waiting jobs, which asks for a store.
func (p *Partition) Want(from, end int64) (offset int64, ok bool) {
	p.reorder()
	p.park()
	fresh := func() bool { return from <= p.next && p.next < end && p.admits() }
	r := p.firstWanted(from, end)
	if r == nil && p.resume(fresh()) {
		r = p.firstWanted(from, end)
	}
	if r == nil {
		return p.next, fresh()
	}
	offset = max(r.first, from)
	return offset, offset < end
}

func (p *Partition) firstWanted(from, end int64) *run {
	for i := p.search(from); i < len(p.runs) && p.runs[i].first < end; i++ {
		if r := &p.runs[i]; p.eligible(r) || p.settings.Ordered && !r.keyed {
			return r
		}
	}
	return nil
}

func (p *Partition) admits() bool { return p.room() > 0 && !p.tooRecent(p.nextTimestamp) }

func (p *Partition) room() int64 {
	if planted.IgnoreLockLimit.On() {
		return p.settings.RecordLocks
	}
	return p.settings.RecordLocks - p.unfinished
}

func (p *Partition) tooRecent(timestamp int64) bool {
	return p.settings.DelayMillis > 0 && timestamp > 0 && timestamp > p.nowMillis-p.settings.DelayMillis
}

func (p *Partition) eligible(r *run) bool {
	return r.state == available && r.untilMillis == 0 && p.Committed(r.sequence) && !r.blocked
}

// Acquire locks records of b, the first batch that ends at or after from, which Want has returned. It appends them
// to out. If more is set, the fetch may continue with Want(b.Last+1).
func (p *Partition) Acquire(from int64, b *Batch, r *Request, out []Acquired) (_ []Acquired, more bool) {
	if p.Occupied(r.Holder) {
		return out, false
	}
	p.reconcile(from, b)
	p.reorder()
	if out, more = p.take(from, b, r, out); more && from <= p.next && p.next <= b.Last {
		from = p.next
		p.admit(b, r)
		out, more = p.take(from, b, r, out)
	}
	return out, more
}

// Occupied reports whether holder has a record on its last attempt, and gets no other until that one is settled.
// A worker that fetches ahead would otherwise collect many, and exhaust them all in one crash.
func (p *Partition) Occupied(holder Holder) bool { return slices.Contains(p.occupied, holder) }

// AwaitsAck reports whether an acknowledgement by holder may give it records that it cannot get now: it holds a last
// attempt, or it holds locks while the key order or the lock limit keeps records back. The readable log ends at end.
func (p *Partition) AwaitsAck(holder Holder, end int64) bool {
	if p.Occupied(holder) {
		return true
	}
	more := p.next < end || p.waiting.followers > 0 || p.mayHaveDue(&p.waiting.waitingSummary)
	if full := p.room() <= 0 && more; !full && !p.settings.Ordered {
		return false
	}
	holds := slices.ContainsFunc(p.runs, func(r run) bool { return r.state == acquired && r.holder == holder })
	if _, deliverable := p.Want(0, end); !holds || deliverable {
		return false
	}
	return more || slices.ContainsFunc(p.runs, func(r run) bool { return r.state == available && r.untilMillis <= p.nowMillis })
}

func (p *Partition) noteLastAttempt(r *run) {
	if r.state == acquired && r.count >= p.settings.DeliveryLimit && r.count > suspectCountMin && !p.Occupied(r.holder) {
		p.occupied = append(p.occupied, r.holder)
	}
}

// RunEnd returns the offset after the consecutive unfinished offsets that are in the same state as offset.
func (p *Partition) RunEnd(offset int64) int64 {
	if i := p.search(offset); i < len(p.runs) && p.runs[i].first <= offset {
		return p.runs[i].last + 1
	}
	return offset
}

// reconcile finishes the available offsets up to the end of b that hold no record, and learns the keys of the others.
func (p *Partition) reconcile(from int64, b *Batch) {
	if from >= p.next || b.Records == nil && !b.Skip && from >= b.First {
		return
	}
	i, j := p.isolate(from, b.Last)
	var kept []run
	vanished := false
	for _, r := range p.runs[i:j] {
		for at := r.first; at <= r.last; {
			piece := r
			first, last, key, ok := b.span(at)
			switch {
			case !ok:
				piece.first = at
			case first > at:
				piece.first, piece.last, ok = at, min(first-1, r.last), false
			default:
				piece.first, piece.last = at, min(last, r.last)
			}
			if p.settings.Ordered && !r.keyed {
				piece.keyed, p.order.stale = true, true
				if ok {
					piece.key = key
				}
			}
			if at = piece.last + 1; ok || r.state != available {
				kept = appendRun(kept, piece)
			} else {
				vanished = true
				p.marks.remove(piece.first, piece.last)
				p.countLost(p.lostWithin(b, piece.first, piece.last))
			}
		}
	}
	if p.runs = slices.Replace(p.runs, i, j, kept...); vanished {
		p.compact()
		p.Touch()
	}
}

// admit turns new records of b into available runs.
func (p *Partition) admit(b *Batch, r *Request) {
	room, before := p.room(), p.unfinished
	switch {
	case room <= 0:
		return
	case !b.Skip && p.tooRecent(b.MaxTimestamp):
		p.nextTimestamp = b.MaxTimestamp
		return
	case p.settings.Ordered:
	case r.Exact:
		room = min(room, r.Records)
	default:
		room += overshootMax
	}
	p.noteEpoch(b.Epoch)
	p.countLost(p.lostWithin(b, p.next, b.Last))
	p.nextTimestamp = 0
	for {
		first, last, key, ok := b.span(p.next)
		if !ok {
			break
		}
		if room == 0 {
			return
		}
		added := run{first: first, last: min(last, first+room-1)}
		if p.settings.Ordered {
			added.key, added.keyed = key, true
			p.place(&added)
		}
		p.marks.remove(p.next, first-1)
		p.runs, p.next = appendRun(p.runs, added), added.last+1
		p.unfinished += added.size()
		room -= added.size()
	}
	p.marks.remove(p.next, b.Last)
	if p.next = b.Last + 1; p.unfinished == before {
		p.Touch() // no acknowledgement will store this progress
	}
}

// take locks the eligible offsets of b from from on.
func (p *Partition) take(from int64, b *Batch, r *Request, out []Acquired) (_ []Acquired, more bool) {
	for i := p.search(from); i < len(p.runs) && p.runs[i].first <= b.Last && r.Records > 0; i++ {
		if !p.eligible(&p.runs[i]) {
			continue
		}
		if !r.accepts(p.runs[i].count, p.settings.DeliveryLimit) {
			return out, false
		}
		first, last := max(p.runs[i].first, from), min(p.runs[i].last, b.Last)
		if r.Exact {
			last = min(last, first+r.Records-1)
		}
		i, _ = p.isolate(first, last)
		locked := &p.runs[i]
		locked.state, locked.holder, locked.sequence = acquired, r.Holder, 0
		locked.count++
		p.noteLastAttempt(locked)
		p.wait(locked, p.nowMillis+p.settings.LockMillis)
		p.Counts.Acquired += locked.size()
		out = r.add(out, locked, first > b.First)
		if i > 0 && p.runs[i-1].joins(locked) {
			p.runs[i-1].last = last
			p.runs = slices.Delete(p.runs, i, i+1)
			i--
		}
	}
	return out, r.Records > 0
}

// accepts reports whether records with that many earlier deliveries may join the fetch. From half the limit on they
// are delivered apart from others and in ever smaller sets, so that a record that kills its worker does not exhaust
// its neighbours.
func (r *Request) accepts(count, limit int16) bool {
	threshold := max(suspectCountMin, (limit+1)/2)
	switch {
	case r.suspect != 0:
		return count == r.suspect
	case count < threshold:
		return true
	case r.taken > 0:
		return false
	}
	r.suspect, r.Exact, r.Records = count, true, max(1, r.Records>>(count-threshold+1))
	if count == limit-1 {
		r.Records = 1
	}
	return true
}

func (r *Request) add(out []Acquired, locked *run, withinBatch bool) []Acquired {
	r.Records -= locked.size()
	r.taken += locked.size()
	if n := len(out); n > 0 && out[n-1].Last+1 == locked.first && out[n-1].Count == locked.count &&
		(withinBatch || r.BatchSize <= 0 || locked.first-out[n-1].First < r.BatchSize) {
		out[n-1].Last = locked.last
		return out
	}
	return append(out, Acquired{First: locked.first, Last: locked.last, Count: locked.count})
}
