package extension

// A request that reads records and calls AppendThen has probably made the one from the other. It may then pass its
// position to a goroutine that commits in the background, which knows nothing of the append. If the append fails, the
// connection therefore holds the offsets that the request has read: such a goroutine cannot commit or trim past them.
//
// A hold does not expire, because every later position covers its records too. It ends when the same records have been
// stored, or as far as a later request has committed the offsets in the handler, or has read them again and stored
// something. Such a retry counts once the request and all of its appends have ended, since any of them may fail again.
// A failed append of a request that has read nothing holds nothing, so it ends no subscription.

import (
	"context"
	"iter"
	"slices"
	"time"
)

type partitionKey struct {
	topic     string
	partition int32
}

// offsetRange is the offsets from first up to end, which it excludes.
type offsetRange struct{ first, end int64 }

func (r offsetRange) union(other offsetRange) offsetRange {
	return offsetRange{min(r.first, other.first), max(r.end, other.end)}
}

func (r offsetRange) covers(other offsetRange) bool {
	return r.first <= other.first && other.end <= r.end
}

// requestReads is what the handler has read in one request. failedAppends.mu guards all fields but request.
type requestReads struct {
	request   uint64
	ranges    map[partitionKey]offsetRange
	appending int // its calls of AppendThen that have yet to end
}

// heldInput is what the request of a failed append has read from one partition.
type heldInput struct {
	partitionKey
	offsetRange
	reads *requestReads
	write uint64 // the append's fingerprint, or 0 if the hold stands for several appends
	at    time.Time
	err   error
}

type heldInputs []heldInput

// add holds the input of a failed write. Beyond failedWritesMax, it adds to an earlier hold of the partition.
func (h *heldInputs) add(w *Write, key uint64, at time.Time) {
	if w.reads == nil {
		return
	}
	for partition, offsets := range w.reads.ranges {
		hold := heldInput{partition, offsets, w.reads, key, at, w.Err}
		earlier := -1
		if len(*h) >= failedWritesMax {
			earlier = slices.IndexFunc(*h, func(other heldInput) bool { return other.partitionKey == partition })
		}
		if earlier < 0 {
			*h = append(*h, hold)
			continue
		}
		hold.offsetRange, hold.write = offsets.union((*h)[earlier].offsetRange), 0
		(*h)[earlier] = hold
	}
}

// releaseRange ends the holds of a partition from before a request, as far as offsets continues their start.
func (h *heldInputs) releaseRange(partition partitionKey, offsets offsetRange, request uint64) {
	for i := range *h {
		hold := &(*h)[i]
		if hold.partitionKey == partition && hold.reads.request < request && offsets.first <= hold.first {
			hold.first = max(hold.first, offsets.end)
		}
	}
	*h = slices.DeleteFunc(*h, func(hold heldInput) bool { return hold.first >= hold.end })
}

// releaseWrite follows a successful write with that fingerprint.
func (h *heldInputs) releaseWrite(key uint64) {
	// Requests may have made equal records from different input, and one success makes up for only one such input.
	var repeated *requestReads
	if i := slices.IndexFunc(*h, func(hold heldInput) bool { return hold.write == key }); i >= 0 {
		repeated = (*h)[i].reads
	}
	*h = slices.DeleteFunc(*h, func(hold heldInput) bool {
		return hold.write == key && repeated.ranges[hold.partitionKey].covers(hold.offsetRange)
	})
}

// blocking returns the error of an append that failed after informed and whose input lies before a cursor, or nil.
func (h heldInputs) blocking(cursors []Cursor, informed time.Time) error {
	for _, hold := range h {
		passes := func(c Cursor) bool {
			return hold.partitionKey == partitionKey{c.Topic, c.Partition} && (c.Offset > hold.first || c.Offset == Latest)
		}
		if hold.at.After(informed) && slices.ContainsFunc(cursors, passes) {
			return hold.err
		}
	}
	return nil
}

// noteRetry follows a successful append of a request, whose reads may be nil. REQUIRES: mu is held.
func (a *failedAppends) noteRetry(reads *requestReads) {
	a.settleRetries()
	if reads != nil && len(a.held) > 0 && !slices.Contains(a.retries, reads) {
		a.retries = append(a.retries, reads)
	}
}

// settleRetries releases the input of the retries that have ended. One that has failed again has its own holds by then.
// REQUIRES: mu is held.
func (a *failedAppends) settleRetries() {
	for len(a.retries) > 0 && a.retries[0].appending == 0 && a.retries[0].request <= a.finished.Load() {
		for partition, offsets := range a.retries[0].ranges {
			a.held.releaseRange(partition, offsets, a.retries[0].request)
		}
		a.retries = slices.Delete(a.retries, 0, 1)
	}
}

// countAppends changes the number of unfinished appends of a request, whose reads may be nil.
func (a *failedAppends) countAppends(reads *requestReads, change int) {
	if reads != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		reads.appending += change
	}
}

// heldBack returns why the caller must not commit or trim to cursors, or nil. The handler may, and thereby ends the holds.
// REQUIRES: mu is held, and no failure blocks the handler.
func (a *failedAppends) heldBack(o *origin, inHandler func() bool, cursors []Cursor) error {
	a.settleRetries()
	var informed time.Time
	if o != nil {
		informed = o.informed
	}
	cause := a.held.blocking(cursors, informed)
	if cause == nil {
		return nil
	}
	if !inHandler() {
		message := "an AppendThen failed after its request had read earlier records of this partition; read those again and store their output, or commit in the handler: "
		return &Error{Code: ErrUnavailable, Message: message + cause.Error(), Record: -1}
	}
	for _, c := range cursors {
		a.held.releaseRange(partitionKey{c.Topic, c.Partition}, offsetRange{0, c.Offset}, a.finished.Load()+1)
	}
	return nil
}

// appended follows a successful write that its caller has waited for.
func (p *pipeline) appended(topic string, records []Record) {
	var reads *requestReads
	if p.failures.current.Load() != nil && p.inHandler() {
		reads = p.currentReads()
	}
	p.failures.stored(topic, records, reads)
}

// handlerReads reports whether a read with ctx is the handler's. Most other goroutines are spared the slow check.
func (p *pipeline) handlerReads(ctx context.Context) bool {
	return originOf(ctx) == nil && p.inHandler()
}

// currentReads returns what the running request has read, or nil. REQUIRES: called by the handler.
func (p *pipeline) currentReads() *requestReads {
	if p.reads != nil && p.reads.request != p.request() {
		p.reads = nil
	}
	return p.reads
}

// noteRead adds to the reads of the running request. REQUIRES: called by the handler.
func (p *pipeline) noteRead(partition partitionKey, offsets offsetRange) {
	if p.currentReads() == nil {
		p.reads = &requestReads{request: p.request(), ranges: map[partitionKey]offsetRange{}}
	}
	p.failures.mu.Lock()
	defer p.failures.mu.Unlock()
	if earlier, read := p.reads.ranges[partition]; read {
		offsets = offsets.union(earlier)
	}
	p.reads.ranges[partition] = offsets
}

// readFrom returns what a read from an offset has covered, given its first record and the offset that it has reached.
// That includes offsets without a record, such as those of transaction markers, so that consecutive reads leave no gap.
func readFrom(from, firstRecord, next int64) offsetRange {
	if from == Latest {
		return offsetRange{firstRecord, next}
	}
	return offsetRange{min(max(from, 0), firstRecord), next}
}

// noting returns items. If the handler iterates over them, it calls note for each.
func noting[T any](ctx context.Context, p *pipeline, items iter.Seq2[T, error], note func(T)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if !p.handlerReads(ctx) {
			items(yield)
			return
		}
		items(func(item T, err error) bool {
			if err == nil {
				note(item)
			}
			return yield(item, err)
		})
	}
}

// notedSubscription is the Subscription of a Client.
type notedSubscription struct {
	Subscription
	pipeline *pipeline
	// next is where the handler continues in a partition, and start is that for the others. The handler owns them.
	next  map[partitionKey]int64
	start int64
}

func newNotedSubscription(subscription Subscription, p *pipeline, selection Selection) notedSubscription {
	s := notedSubscription{subscription, p, map[partitionKey]int64{}, Latest}
	if selection.FromEarliest || selection.Cursors != nil {
		s.start = Earliest
	}
	for _, c := range selection.Cursors {
		s.next[partitionKey{c.Topic, c.Partition}] = c.Offset
	}
	return s
}

func (s notedSubscription) note(firstRecord int64, reached Cursor) {
	partition := partitionKey{reached.Topic, reached.Partition}
	from, known := s.next[partition]
	if !known {
		from = s.start
	}
	s.next[partition] = reached.Offset
	s.pipeline.noteRead(partition, readFrom(from, firstRecord, reached.Offset))
}

func (s notedSubscription) Pages(ctx context.Context) iter.Seq2[Page, error] {
	return noting(ctx, s.pipeline, s.Subscription.Pages(ctx), func(page Page) {
		if len(page.Records) > 0 {
			s.note(page.Records[0].Offset, page.Cursor())
		}
	})
}

func (s notedSubscription) Records(ctx context.Context) iter.Seq2[Delivery, error] {
	return noting(ctx, s.pipeline, s.Subscription.Records(ctx), func(d Delivery) { s.note(d.Offset, d.Cursor()) })
}
