package engine

import "time"

// Bound says how far a ReadPart may read.
type Bound uint8

const (
	// BoundCommitted reads below the high watermark.
	BoundCommitted Bound = iota
	// BoundStable reads below Frontiers.Stable.
	BoundStable
	// BoundNext reads everything appended, durable or not. Appends do not wake such a read: use Log.Watch.
	BoundNext
)

// end returns the offset below which the part may read. A read stops before a quarantined range, whose batches may be
// intact in memory or, after Discard, on disk.
func (p *ReadPart) end() int64 {
	end := p.Log.highWatermark
	switch p.Bound {
	case BoundStable:
		end = p.Log.stable()
	case BoundNext:
		end = p.Log.next.offset
	}
	for i := range p.Log.corruptRanges {
		if from := p.Log.corruptRanges[i].from.offset; from > p.Offset {
			end = min(end, from)
		}
	}
	return end
}

// Age returns the time since the last append to the segment of the part's last batch. It is known for BoundNext only.
func (p *ReadPart) Age() time.Duration {
	if len(p.pieces) == 0 {
		return 0
	}
	return p.pieces[len(p.pieces)-1].age
}

// age returns the time since the last append to f.
func (f *segmentFile) age() time.Duration {
	s := f.log.shard
	if f.witnessed || s.expiryPaused { // followers adopt the age, so it must not come from a time that is not agreed
		return s.since(f.appendedAt)
	}
	return max(time.Duration(s.nowMillis-f.retained().Age(s.nowMillis))*time.Millisecond, 0)
}

// stable returns the last stable offset.
func (l *Log) stable() int64 {
	stable := l.highWatermark
	if l.hasUnstable {
		stable = min(max(l.unstable, l.startDurable), stable)
	}
	if l.repair.stale {
		stable = min(max(l.repair.staleFrom, l.startDurable), stable)
	}
	return stable
}

// UnstableSince returns when the transaction that holds back the last stable offset began to do so, in Unix
// milliseconds, or 0 if none does. Any goroutine may call it.
func (l *Log) UnstableSince() int64 { return l.published.unstableMillis.Load() }

// setUnstable carries out EffectUnstable.
func (l *Log) setUnstable(offset int64) {
	l.published.transactions.Store(new(l.replica.Transactions()))
	if offset < 0 {
		l.published.unstableMillis.Store(0)
	} else if !l.hasUnstable || offset != l.unstable {
		l.published.unstableMillis.Store(l.shard.nowMillis)
	}
	l.unstable, l.hasUnstable = offset, offset >= 0
	l.publish()
	l.shard.reads.wake(l)
}
