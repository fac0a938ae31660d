package share

import (
	"slices"
	"sort"
)

type state uint8

const (
	available state = iota
	acquired
	archiving // waits for its dead letter
	finished  // removed by the next compact
)

// run is a range of unfinished offsets in the same state.
type run struct {
	first, last int64
	attributes
}

type attributes struct {
	// untilMillis is when the lock expires, or when an available run is due.
	untilMillis int64
	// sequence must be committed before the run is delivered or dead-lettered.
	sequence uint64
	holder   Holder
	// key is the hash of the record's key, 0 for none. It is valid if keyed is set, which happens only with
	// Settings.Ordered. A run with a key is one record.
	key    uint64
	reason string
	count  int16
	state  state
	cause  Cause
	keyed  bool
	// blocked says that another record of the key comes first.
	blocked bool
	// follower says that it is blocked by a parked job, and has no due time of its own.
	follower bool
	// postponed makes a run that is due wait for the next round.
	postponed bool
}

func (r *run) size() int64 { return r.last - r.first + 1 }

// joins reports whether next can become part of r.
func (r *run) joins(next *run) bool {
	return r.last+1 == next.first && r.key == 0 && r.attributes == next.attributes
}

func appendRun(runs []run, r run) []run {
	if n := len(runs); n > 0 && runs[n-1].joins(&r) {
		runs[n-1].last = r.last
		return runs
	}
	return append(runs, r)
}

// search returns the index of the first run that ends at or after offset.
func (p *Partition) search(offset int64) int {
	return sort.Search(len(p.runs), func(i int) bool { return p.runs[i].last >= offset })
}

// split makes offset a boundary between runs, and returns the index of the first run at or after it.
func (p *Partition) split(offset int64) int {
	i := p.search(offset)
	if i == len(p.runs) || p.runs[i].first >= offset {
		return i
	}
	p.runs = slices.Insert(p.runs, i, p.runs[i])
	p.runs[i].last, p.runs[i+1].first = offset-1, offset
	return i + 1
}

// isolate splits runs so that p.runs[i:j] are exactly the unfinished offsets from first to last.
func (p *Partition) isolate(first, last int64) (i, j int) {
	i = p.split(first)
	return i, p.split(last + 1)
}

// compact removes finished runs and merges equal neighbours, after any change of their states.
func (p *Partition) compact() {
	kept := p.runs[:0]
	p.unfinished, p.delayed, p.occupied = 0, 0, p.occupied[:0]
	for _, r := range p.runs {
		if r.state != finished {
			p.unfinished += r.size()
			if r.state == available && r.untilMillis != 0 {
				p.delayed += r.size()
			}
			p.noteLastAttempt(&r)
			kept = appendRun(kept, r)
		}
	}
	clear(p.runs[len(kept):])
	p.runs, p.order.stale = kept, true
}
