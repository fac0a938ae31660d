package gateway

// A subscriber gets a copy of its records, in batches. It may change them, and while it blocks it keeps only that
// copy alive. The copies have a budget of their own, hub.copies, so blocked subscribers take no request memory.
// Once half of the budget is in use, batches shrink to a size that needs none of it. Only a single large record waits
// for the budget, and evicts subscribers that have blocked on theirs.

import (
	"context"
	"slices"
	"time"

	"ringlog/broker/admission"
	"ringlog/extension"
)

const (
	// copyBytesMax bounds a batch of several records.
	copyBytesMax = admission.SmallBytes
	// freeBatchBytes is the size of a batch that is not counted.
	freeBatchBytes = 4 << 10
	// slowBatchTime is how long a subscriber must have taken for a batch to count as slow, and thus not as stuck.
	slowBatchTime = 100 * time.Millisecond
)

// recordsSize is the memory that a copy of records takes.
type recordsSize struct{ count, payload, headers int }

func (s recordsSize) heap() int { return s.payload + recordOverhead*s.count + headerOverhead*s.headers }

func (s recordsSize) plus(r *extension.Record) recordsSize {
	s.count++
	s.payload += len(r.Key) + len(r.Value)
	s.headers += len(r.Headers)
	for _, h := range r.Headers {
		s.payload += len(h.Key) + len(h.Value)
	}
	return s
}

func sizeOf(records []extension.Record) (size recordsSize) {
	for i := range records {
		size = size.plus(&records[i])
	}
	return size
}

// wireBytes estimates the encoded size, which is what a fetch quota counts.
func (s recordsSize) wireBytes() int { return s.payload + 7*s.count + 2*s.headers }

// appendCopies copies records, and appends their bytes to *space, which has room for them.
func appendCopies(to, records []extension.Record, space *[]byte) []extension.Record {
	bytes := *space
	own := func(field []byte) []byte {
		if field == nil {
			return nil
		}
		start := len(bytes)
		bytes = append(bytes, field...)
		return bytes[start:len(bytes):len(bytes)]
	}
	first := len(to)
	to = append(to, records...)
	for i := first; i < len(to); i++ {
		r := &to[i]
		r.Key, r.Value, r.Headers = own(r.Key), own(r.Value), slices.Clone(r.Headers)
		for j, h := range r.Headers {
			r.Headers[j] = extension.Header{Key: own(h.Key), Value: own(h.Value)}
		}
	}
	*space = bytes
	return to
}

// run is a part of one chunk.
type run struct {
	chunk     *chunk
	records   []extension.Record
	wireBytes int
}

// batch is a choice of cached records that a seat has next.
type batch struct {
	runs []run
	size recordsSize
	// last is the chunk of the last run, and rest has its further records.
	last *chunk
	rest []extension.Record
}

// choose takes at least one of a chunk's records. If they all fit, it adds the chunks that follow while they fit whole
// and have the same epoch.
func (b *batch) choose(h *hub, c *chunk, records []extension.Record, heapMax int) {
	b.release()
	for {
		size, n := b.size, 0
		for ; n < len(records); n++ {
			more := size.plus(&records[n])
			if more.heap() > heapMax && size.count > 0 {
				break
			}
			size = more
		}
		if n < len(records) && b.last != nil {
			return
		}
		b.runs = append(b.runs, run{c, records[:n], size.wireBytes() - b.size.wireBytes()})
		b.size, b.last, b.rest = size, c, records[n:]
		if len(b.rest) > 0 {
			return
		}
		if c = h.cached(c.feed, c.to); c == nil || c.to.epoch != b.last.to.epoch {
			return
		}
		records = c.recordsFrom(b.last.to.offset)
	}
}

// release drops the references to chunks.
func (b *batch) release() {
	clear(b.runs)
	*b = batch{runs: b.runs[:0]}
}

// take copies the batch into a page whose records use buffer, and moves the seat past it.
func (b *batch) take(s *seat, buffer []extension.Record) extension.Page {
	defer b.release()
	page := b.last.page
	if cap(buffer)*recordOverhead > max(2*b.size.heap(), freeBatchBytes) { // the budget would not cover it
		buffer = nil
	}
	page.Records = slices.Grow(buffer, b.size.count)
	space := make([]byte, 0, b.size.payload)
	for _, run := range b.runs {
		page.Records = appendCopies(page.Records, run.records, &space)
		run.chunk.countDelivery(run.wireBytes)
	}
	s.finish(b.last)
	if len(b.rest) > 0 {
		page.Next = page.Records[len(page.Records)-1].Offset + 1
		s.at.offset, s.backlog, s.midChunk = page.Next, true, true
	}
	return page
}

// copyBudget is one subscriber's part of hub.copies.
type copyBudget struct {
	session *session
	holding admission.Holding
	// slow is set once the subscriber has come back from a batch that took long.
	slow  bool
	since time.Time
}

// tryHold counts a batch against the budget if that needs no wait. It reports false if the batch must shrink, or if it
// is a single record for which the caller must call wait.
func (c *copyBudget) tryHold(size recordsSize) bool {
	copies, heap := c.session.g.hub.copies, int64(size.heap())
	switch {
	case c.session.conn == nil, heap <= freeBatchBytes, heap <= c.holding.Bytes():
		return true
	case heap <= copyBytesMax:
		return size.count == 1 || !copies.Crowded() && copies.Grow(&c.holding, heap)
	}
	return copies.Grow(&c.holding, heap)
}

// wait gets the budget for a large record. The caller must not refer to a chunk meanwhile.
func (c *copyBudget) wait(ctx context.Context, size recordsSize) error {
	c.release()
	copies := c.session.g.hub.copies
	ctx, cancel := c.session.g.untilDrained(ctx)
	defer cancel()
	if err := copies.Take(ctx, &c.holding, int64(size.heap())); err != nil {
		return err
	}
	copies.Answered(&c.holding, holder{c.session}, int64(size.heap())) // one that exceeds the budget is granted less
	return nil
}

// handOver notes that the subscriber now decides how long the batch is held.
func (c *copyBudget) handOver() {
	if c.holding.Bytes() == 0 {
		return
	}
	copies := c.session.g.hub.copies
	c.since = time.Now()
	copies.Answered(&c.holding, holder{c.session}, c.holding.Bytes())
	if c.slow { // allows a longer pause before an eviction
		copies.Progress(&c.holding)
	}
}

func (c *copyBudget) release() {
	if !c.since.IsZero() {
		c.slow, c.since = c.slow || time.Since(c.since) >= slowBatchTime, time.Time{}
	}
	c.session.g.hub.copies.Give(&c.holding)
}
