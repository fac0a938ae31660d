package client

import (
	"context"
	"errors"
	"fmt"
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
					p.client.log.warn("a producer's callbacks have not returned, and hold up the later ones", "producer", p.serial)
				})
			}
			if stalled := p.stalled(now); stalled != nil {
				// A log handler that produces may wait for these retries.
				p.running.Go(func() { p.client.log.warn("records are still being retried", "topic", stalled.Topic, "error", stalled) })
			}
		case now := <-ticker.C:
			if exhausted := p.tick(now); exhausted != nil {
				p.renewID(exhausted)
			}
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

// tick returns a partition that has used up its producer epochs, if there is one.
func (p *Producer) tick(now time.Time) (exhausted *partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runner.active.Load() { // a callback may hang
		wakeWaiters(p.finished)
	}
	p.syncMetadata()
	for _, t := range p.topics {
		queued := 0
		for _, part := range t.partitions {
			part.tick(now, t.deleted)
			if queued += len(part.queue); part.epoch < 0 {
				exhausted = part
			}
		}
		if t.deleted && queued == 0 {
			p.forget(t)
		}
	}
	return exhausted
}

// forget drops the state of a topic that has left the metadata. The topic may return, for example with an ACL, and
// its brokers would then discard batches as duplicates if they repeated an epoch and a sequence number.
func (p *Producer) forget(t *topicState) {
	for _, part := range t.partitions {
		switch {
		case p.txn.coordinator != nil && part.sequence != 0:
			return // until the next transaction, which has a new epoch
		case p.txn.coordinator != nil:
		case part.producerID != p.id || part.epoch < 0: // it has used every epoch of p.id
			p.epoch = -1
		case p.epoch >= 0 && part.epoch >= p.epoch:
			p.epoch = part.epoch + 1
		}
	}
	delete(p.topics, t.ID)
	delete(p.byName, t.Name)
	p.last = nil
}

func (p *partition) tick(now time.Time, deleted bool) {
	p.backoff = p.backoff && now.Before(p.retryAt) && !p.delay.outdated(p.producer.view)
	if len(p.queue) == 0 {
		return
	}
	newest, config := p.queue[len(p.queue)-1], &p.producer.config
	newest.aged = now.Sub(newest.created) > p.producer.linger.duration+config.DeliveryTimeout/batchAgeShare
	expired := p.queue[0].expired(now)
	switch {
	case p.inFlight > 0 && expired && p.conn.uploading(now):
		p.overloaded++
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

// expire fails the batches past their deadline, and all that were sent after them: those may be in the
// log, so they cannot be renumbered.
func (p *partition) expire(now time.Time) {
	err := ErrTimeout
	if p.lastErr != nil {
		err = fmt.Errorf("%w (last error: %w)", err, p.lastErr)
	}
	// On a link that is overloaded for long, each batch would be sent just before its deadline, and none would arrive in
	// time. The batches that are closest to it make way.
	if p.overloaded > 1 {
		now, p.overloaded = now.Add(p.producer.config.DeliveryTimeout/2), 0
	}
	for _, b := range p.queue {
		if b.sequenced || b.expired(now) {
			p.fail(b, err)
		}
	}
	if p.queue[0].sequenced && p.producer.txn.coordinator == nil { // the abort bumps a transactional one
		p.bumpEpoch()
	}
	p.popDone()
}

func (p *partition) failAll(err error) {
	for _, b := range p.queue {
		p.fail(b, err)
	}
	p.popDone()
}

func (p *Producer) renewID(part *partition) {
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	if id, err := p.client.newProducerID(ctx); err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		part.producerID, part.epoch = id, 0
	}
}
