package client

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"
)

// retryWarningAge is how long records are retried before a warning. It outlasts a routine leader change.
const retryWarningAge = 15 * time.Second

// batchAgeShare is the share of DeliveryTimeout for which a waiting batch takes more records, after its Linger.
const batchAgeShare = 128

var (
	errAbandoned   = errors.New("no response before the delivery timeout or a leader change")
	errLinkTooSlow = errors.New("the network carries less than the producer sends")
)

// maintain retries and expires batches, and fails the remaining ones when the producer ends.
func (p *Producer) maintain() {
	ticker := time.NewTicker(retryBackoff)
	defer ticker.Stop()
	warnings := time.NewTicker(retryWarningAge / 3)
	defer warnings.Stop()
	var watch callbackWatch
	for {
		select {
		case now := <-warnings.C:
			if watch.stuck(p, now) {
				p.running.Go(func() {
					p.client.log.warn("a producer's callbacks have not returned, and hold up the later ones",
						"producer", p.serial, "topics", p.topicNames(), "transactional_id", p.config.TransactionalID)
				})
			}
			if stalled := p.stalled(now); stalled != nil {
				// A log handler that produces may wait for these retries.
				p.running.Go(func() { p.client.log.warn("records are still being retried", "topic", stalled.Topic, "error", stalled) })
				if p.txn.coordinator != nil {
					p.running.Go(p.awakenCoordinator)
				}
			}
		case now := <-ticker.C:
			p.tick(now)
		case <-p.ctx.Done():
			p.abort()
			return
		}
	}
}

// stalled returns the last error of a partition whose records have been retried for long, if there is one.
func (p *Producer) stalled(now time.Time) *PartitionError {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.topics {
		for _, part := range t.partitions {
			if part.lastErr != nil && len(part.queue) > 0 && now.Sub(part.queue[0].created)-p.linger.duration > retryWarningAge {
				return &PartitionError{TopicPartition{t.Name, part.id.Number}, part.lastErr}
			}
		}
	}
	return nil
}

// lastError returns why a partition that holds records is retrying them, or nil if none is. REQUIRES: p.mu.
func (p *Producer) lastError() error {
	for _, t := range p.topics {
		for _, part := range t.partitions {
			if part.lastErr != nil && len(part.queue) > 0 {
				return part.lastError()
			}
		}
	}
	return nil
}

// lastError is not a PartitionError, because the call that reports it may have waited for other partitions too.
func (p *partition) lastError() error {
	if p.lastErr == nil {
		return nil
	}
	return fmt.Errorf("%v: %w", TopicPartition{p.topic.Name, p.id.Number}, p.lastErr)
}

func (p *Producer) tick(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runner.active.Load() { // a callback may hang
		wakeWaiters(p.finished)
	}
	p.syncMetadata()
	overloaded := false
	for _, t := range p.topics {
		queued := 0
		for _, part := range t.partitions {
			part.tick(now, t.deleted)
			queued += len(part.queue)
			overloaded = part.overloaded() || overloaded
			if part.epoch < 0 && len(part.queue) > 0 && !p.renewing {
				p.renewing = true
				p.running.Go(p.renewID)
			}
		}
		t.markSlow(now)
		if t.deleted && queued == 0 {
			p.forget(t)
		}
	}
	if p.overloaded && !overloaded {
		p.wakeBlocked()
	}
	p.overloaded = overloaded
}

// overloaded reports whether the backlog has outlasted DeliveryTimeout on a working link. That ends with the backlog.
func (p *partition) overloaded() bool {
	if p.lastErr == errLinkTooSlow && len(p.queue) == 0 {
		p.lastErr = nil
	}
	return p.lastErr == errLinkTooSlow
}

// forget drops the state of a topic that has left the metadata. A transactional producer keeps its ID, so it needs the
// sequence numbers until the next transaction, in case the topic returns.
func (p *Producer) forget(t *topicState) {
	if p.txn.coordinator != nil && t.hasSequenced() {
		return
	}
	delete(p.topics, t.ID)
	delete(p.byName, t.Name)
	p.last = nil
}

func (p *partition) tick(now time.Time, deleted bool) {
	p.backoff = p.backoff && now.Before(p.retryAt) && !p.delay.outdated(p.producer.view)
	if p.inFlight == 0 && now.Sub(p.busyAt) > pipelineIdleMax {
		p.pipelined = false
	}
	if len(p.queue) == 0 {
		return
	}
	newest, config := p.queue[len(p.queue)-1], &p.producer.config
	newest.aged = now.Sub(newest.created) > p.producer.linger.duration+config.DeliveryTimeout/batchAgeShare
	expired := p.queue[p.fillers()].expired(now)
	switch {
	case p.inFlight > 0 && expired && p.conn.uploading(now):
		p.lastErr = errLinkTooSlow
		p.conn.fail(errAbandoned)
	case p.inFlight > 0 && (expired || p.leader != p.conn.address && !p.producer.mustKeep(p.conn)):
		p.conn.fail(errAbandoned)
	case p.inFlight > 0 && p.leader != p.conn.address:
		p.leaveConn()
	case p.inFlight > 0:
	case deleted:
		p.failAll(p.producer.view.whyMissing(p.topic.Name))
	case expired:
		p.expire(now)
	}
	if c := p.send(); c != nil {
		c.writable.notify()
	}
}

// expire fails the batches past their deadline. REQUIRES: nothing is in flight.
//
// A younger batch that may be in the log cannot be renumbered, and its retry is only accepted after its predecessors.
// Copies of those therefore stay in the queue as fillers, for as long as such a batch does. Otherwise the sequence
// numbers start over. A transaction needs neither, because it has failed and its abort bumps the epoch.
func (p *partition) expire(now time.Time) {
	err := withLastError(ErrTimeout, p.lastErr)
	renumbers := p.queue[0].sequenced && p.producer.txn.coordinator == nil
	fills := renumbers && slices.ContainsFunc(p.queue, func(b *batch) bool { return b.maybeStored && !b.done && !b.expired(now) })
	var fillers []*batch
	for _, b := range p.queue {
		if b.expired(now) {
			if fills && !b.done {
				fillers = append(fillers, b.newFiller())
			}
			p.fail(b, err)
		}
	}
	if renumbers && !fills {
		p.bumpEpoch()
	}
	p.popDone()
	p.queue = slices.Insert(p.queue, 0, fillers...)
}

func (b *batch) newFiller() *batch {
	filler := b.partition.producer.emptyBatch(batchState{partition: b.partition, created: b.created, sequenced: true, filler: true, request: b.request})
	filler.request.Batch = bytes.Clone(b.request.Batch)
	return filler
}

// fillers returns their number. They are at the front of the queue, and another batch follows them.
func (p *partition) fillers() int {
	return slices.IndexFunc(p.queue, func(b *batch) bool { return !b.filler })
}

func (p *partition) failAll(err error) {
	for _, b := range p.queue {
		p.fail(b, err)
	}
	p.popDone()
}
