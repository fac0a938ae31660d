package engine

import (
	"sort"

	"ringlog/engine/plan"
	"ringlog/internal/base/limits"
	"ringlog/record"
)

// One worker fills the parts of a fetch in order, and read-ahead is what makes their disk reads parallel. A fetch lists
// the streams of its parts by urgency, and idle workers load them while the device and the budget have room. A stream
// that finds no room stays listed; if its part comes up first, the fetch reads it itself.
//
// Nothing is read twice. Read-ahead never displaces other read-ahead, and a stream lives as long as fetches name it.
// A read ends at a batch boundary, and exceeds what the consumer takes at a time only within the stream's share of the budget.

// aheadUrgency is why a stream is read ahead. Each leaves a part of the budget to the more urgent ones.
type aheadUrgency uint8

const (
	forFetch     aheadUrgency = iota // a fetch is about to take it
	forNextFetch                     // it comes after the parts that fit: clients rotate their partitions
	forStream                        // its consumer reads on sequentially
	urgencies
)

const (
	// aheadShare is the part of the cold pool, one in so many, that is the unit of the read-ahead budget.
	aheadShare = 10
	// nextFetchBytesMin is read ahead after a smaller fetch, to keep the device busy.
	nextFetchBytesMin = 4 << 20
	// spanBytesMax bounds a read that readEnd has extended. A longer gap in the index may be a quarantined range.
	spanBytesMax = 16 << 20
	// unlocated is the position of a stream that has not been looked up in the index.
	unlocated = -1
)

// limit returns up to how many held bytes the shard reads ahead with this urgency: four, three or two units.
func (q *streams) limit(u aheadUrgency) int64 {
	s := q.readers.shard
	unit := s.options.Cold.LimitBytes() / aheadShare
	return max(unit/s.share.engine, min(unit, coldBytesMax)) * int64(4-u)
}

// share returns the largest buffer that every stream could keep.
func (q *streams) share() int64 {
	return min(plan.PowerOfTwo(q.limit(forStream)/int64(max(q.count, 1))+1)/2, coldBytesMax)
}

// crowded reports that streams cannot keep the rest of a full buffer.
func (q *streams) crowded() bool { return q.count > 1 && q.share() < coldBytesMax }

// readBytes returns how much to read for a consumer that takes limit bytes at a time. s may be nil.
func (s *stream) readBytes(limit int) int64 {
	bytes := min(int64(limit), coldBytesMax)
	if s != nil && s.sequential && !s.dropped {
		return max(bytes, s.log.shard.reads.cold.streams.share()-plan.BlockBytes)
	}
	return bytes
}

// nextBytes estimates the stream's next read.
func (s *stream) nextBytes() int64 {
	f, position := s.ahead.segment, s.ahead.position
	if position == unlocated && f.index != nil {
		position, _ = f.index.Find(s.ahead.offset)
	}
	bytes := max(s.readBytes(s.fetchBytes), plan.BlockBytes)
	if rest := f.Bytes - position; rest > 0 {
		return min(bytes, rest)
	}
	return bytes
}

// planFetch lists the streams of the parts after the one that the read begins with. room is its share of the cold pool.
func (q *streams) planFetch(read *Read, room int64) {
	c, shard := &read.state.cold, q.readers.shard
	room = min(room, int64(c.left))
	following, returning := max(room, nextFetchBytesMin, shard.queue.policy.TransferDepth(read.class())), false
	for i := c.part; i < len(read.Parts); i++ {
		p := &read.Parts[i]
		if !shard.owns(p.Log) || p.Offset >= p.Log.coldEnd() || p.Log.truncating() {
			continue
		}
		if readable, _ := p.readable(); !readable {
			continue
		}
		s := q.find(p.Log, p.Offset)
		if returning = returning || s != nil; s == nil {
			if s = q.begin(p.Log, mark{segment: p.Log.segmentOf(p.Offset), position: unlocated, offset: p.Offset}); s == nil {
				continue
			}
		}
		q.name(s, p, read)
		switch {
		case s.count > 0, i == c.part:
		case room > 0:
			q.want(s, forFetch)
		case returning && room > -following:
			q.want(s, forNextFetch)
		}
		if room > -following {
			room -= min(s.nextBytes(), int64(s.fetchBytes))
		}
	}
}

// coldEnd is where streams end: what readers see and the segments have. The rest is at the tail.
func (l *Log) coldEnd() int64 { return min(l.highWatermark, l.tail.startOffset(l)) }

// aheadEnd returns where the stream's read-ahead from a position ends.
func (s *stream) aheadEnd(f *segmentFile, from int64) int64 {
	return s.readEnd(f, from, min(from+s.readBytes(s.fetchBytes), plan.RoundDown(from)+coldBytesMax))
}

// readEnd moves the end of a read that begins at the position from to a batch boundary, if a large batch would be cut.
// The result exceeds end if that batch is the first. s may be nil.
func (s *stream) readEnd(f *segmentFile, from, end int64) int64 {
	x := f.index
	if x == nil && s != nil && s.batchBytes > plan.BlockBytes { // loading an evicted index could cost more than the read
		batches := max((end-from-record.PrefixBytes)/s.batchBytes, 1)
		if s.batchBytes >= coldBytesMax/8 { // too large to guess the size of the second
			batches = 1
		}
		end = from + batches*s.batchBytes + record.PrefixBytes
	}
	if x == nil || end >= min(f.Bytes, x.Position) {
		return min(end, f.Bytes)
	}
	f.log.shard.indexes.touch(f)
	entry := func(i int) int64 {
		position, _, _ := x.Entry(i)
		return position
	}
	i := sort.Search(x.Entries(), func(i int) bool { return entry(i) > end })
	before, after := int64(0), min(f.Bytes, x.Position)
	if i > 0 {
		before = entry(i - 1)
	}
	if i < x.Entries() {
		after = min(after, entry(i))
	}
	isThinned := s != nil && s.batchBytes > 0 && 2*s.batchBytes <= min(end-from, after-before) // not one large batch
	switch smallBatches := after-before <= 2*int64(f.log.config.IndexIntervalBytes); {
	case smallBatches, isThinned && end-before > 2*s.batchBytes:
		return end
	case before > from:
		return before
	case isThinned:
		return end
	}
	return after
}

// streamList is the streams of one urgency, first come first served.
type streamList struct{ head, tail *stream }

// want lists s to be read ahead, unless it is listed as more urgent.
func (q *streams) want(s *stream, u aheadUrgency) {
	if s.listed && s.urgency <= u || s.reading || s.dropped || s.count == slotsMax || s.ahead.offset >= s.log.coldEnd() {
		return
	}
	q.unwant(s)
	list := &q.lists[u]
	s.listed, s.urgency, s.previousWanted = true, u, list.tail
	if list.tail == nil {
		list.head = s
	} else {
		list.tail.nextWanted = s
	}
	list.tail = s
}

func (q *streams) unwant(s *stream) {
	if !s.listed {
		return
	}
	fromPrevious, fromNext := &q.lists[s.urgency].head, &q.lists[s.urgency].tail
	if s.previousWanted != nil {
		fromPrevious = &s.previousWanted.nextWanted
	}
	if s.nextWanted != nil {
		fromNext = &s.nextWanted.previousWanted
	}
	*fromPrevious, *fromNext = s.nextWanted, s.previousWanted
	s.listed, s.previousWanted, s.nextWanted = false, nil, nil
}

// wanted returns the stream to read ahead next, or nil if there is none or no room.
func (q *streams) wanted() *stream {
	for u := range urgencies {
		s := q.lists[u].head
		if s == nil {
			continue
		}
		deviceFull := q.loading >= 2*max(q.readers.shard.queue.policy.TransferWindow(), coldBytesMax)
		if deviceFull || limits.ReadAheadBudget.CountIf(q.loaders == aheadWorkersMax || q.held+q.loading+coldBuffer(s.nextBytes()) > q.limit(u)) {
			return nil
		}
		return s
	}
	return nil
}

// popWanted reserves the budget for the stream that wanted returns.
func (q *streams) popWanted() *stream {
	s := q.wanted()
	if s != nil {
		q.unwant(s)
		s.reading, s.reserved = true, coldBuffer(s.nextBytes())
		q.loaders, q.loading = q.loaders+1, q.loading+s.reserved
	}
	return s
}

// coldBuffer returns the size of the buffer for a read of so many bytes that begins within a block.
func coldBuffer(bytes int64) int64 { return min(plan.PowerOfTwo(bytes+plan.BlockBytes), coldBytesMax) }
