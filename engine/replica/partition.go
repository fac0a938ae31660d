package replica

import (
	"fmt"
	"time"

	"ringlog/engine"
	"ringlog/record"
)

// Options shape a Partition; the zero value is the default.
type Options struct {
	// ProducersMax bounds the producer ids that are remembered; 0 is
	// DefaultProducersMax.
	ProducersMax int
	// Budget, if not nil, bounds the producer ids instead. ProducersMax then
	// bounds only open transactions and remembered markers.
	Budget ProducerBudget
	// ProducerExpiration is producer.id.expiration.ms: how long after its last
	// append a producer is remembered; 0 is defaultProducerExpiration.
	ProducerExpiration time.Duration
	// ExpirationMillis, if not nil, replaces ProducerExpiration with a value that can change. It is called on
	// the log's shard and must not block.
	ExpirationMillis func() int64
	// Recovered, if not nil, is told of each producer that is loaded before the log is open, possibly more than once.
	// It is called on the log's shard and must not block.
	Recovered func(producerID int64)
}

// Defaults of Options.
const (
	// DefaultProducersMax is above the 12,000 members of the largest group that
	// we plan for; a full table and its snapshot take 3 MiB each.
	DefaultProducersMax = 16384
	// defaultProducerExpiration is Kafka's.
	defaultProducerExpiration = 24 * time.Hour
)

// Partition is one replica of one partition. See the package comment for its
// states; a method may be called by the log's shard only.
type Partition struct {
	epoch     int32 // leader epoch, granted by EventLead; it only rises
	leading   bool
	role      engine.Role      // RoleSole unless the log is replicated
	relaxed   bool             // the written end commits, not the durable one
	ended     error            // of the first EventFailed or EventClosing; nil before
	frontiers engine.Frontiers // as of the last event

	// highWatermark ≤ Durable, or ≤ Written on a relaxed topic. It is what was
	// announced last: every change of it is an EffectHighWatermark.
	highWatermark int64

	// queue holds appended batches in offset order, the first ending above highWatermark.
	queue parkedQueue
	// leaderOnly holds, likewise, the batches of a replicated partition that do not wait for followers.
	leaderOnly parkedQueue
	// deadline is at or before the earliest deadline of a waiting produce; 0 is none.
	deadline int64
	// retries holds retries of batches in queue, in order of arrival. Theirs is
	// a list of its own because their ends do not ascend; it is nearly always empty.
	retries []parked

	// mirroredBelow is engine.LogConfig.MirroredBelow.
	mirroredBelow int32

	producers producerTable
	txns      transactions
	recovered func(producerID int64) // Options.Recovered; nil once the log is open

	transactionsMax int            // Options.ProducersMax
	budget          ProducerBudget // Options.Budget; nil once the log is closed
	charged         int            // producers that the budget counts for this partition
}

var _ engine.Replica = (*Partition)(nil)

// New returns the replica of a log that is about to be recovered.
func New(options Options) *Partition {
	if options.ProducersMax == 0 {
		options.ProducersMax = DefaultProducersMax
	}
	if options.ProducerExpiration == 0 {
		options.ProducerExpiration = defaultProducerExpiration
	}
	if options.ExpirationMillis == nil {
		options.ExpirationMillis = options.ProducerExpiration.Milliseconds
	}
	producersMax := options.ProducersMax
	if options.Budget != nil {
		producersMax = min(options.Budget.Limit(), snapshotProducersMax)
	}
	return &Partition{
		transactionsMax: options.ProducersMax,
		budget:          options.Budget,
		producers:       newProducerTable(producersMax, options.ExpirationMillis),
		recovered:       options.Recovered,
	}
}

// Replay implements engine.Replica. The log is the truth: a batch that the
// table would refuse was accepted when its producer was not known, so it is
// taken for that producer's first.
func (p *Partition) Replay(batch record.Batch) {
	p.txns.undecided.resumeAt(batch.BaseOffset())
	p.applyStored(batch, batch.BaseOffset(), touchedByReplay)
}

// apply updates the side state for a batch that is part of the log, whether produced, copied or replayed.
func (p *Partition) apply(batch record.Batch, baseOffset int64, leaderEpoch int32, nowMillis int64) {
	if !isSequenced(batch) {
		return
	}
	if batch.Transactional() {
		p.txns.apply(batch, baseOffset, leaderEpoch, p.transactionsMax)
	}
	switch b := sequencedOf(batch); {
	case b.epoch < 0 || b.baseSequence < 0: // control batches carry no sequence
	case nowMillis == touchedByReplay:
		if _, known := p.producers.slots[b.producerID]; !known && p.recovered != nil {
			p.recovered(b.producerID)
		}
		p.producers.replay(b, baseOffset)
		p.chargeAppend()
	default:
		p.producers.append(b, baseOffset, nowMillis)
		p.chargeAppend()
	}
}

// Missed implements engine.Replica.
func (p *Partition) Missed() {
	p.producers.miss()
	p.txns.miss()
}

// Remembered implements engine.Replica.
func (p *Partition) Remembered(nowMillis int64, offsets []int64) []int64 {
	return p.producers.remembered(nowMillis, offsets)
}

// Step implements engine.Replica.
func (p *Partition) Step(nowMillis int64, event *engine.Event, effects []engine.Effect) []engine.Effect {
	p.frontiers = event.Frontiers
	switch event.Kind {
	case engine.EventOpened:
		p.txns.rebuilding = false
		if event.Role != nil {
			p.role, p.highWatermark = *event.Role, p.frontiers.HighWatermark
		}
		p.producers.touchReplayed(nowMillis)
		p.recovered = nil
		p.sweepOpened(nowMillis, event)
		return p.advance(effects)
	case engine.EventConfigured:
		p.relaxed = event.Relaxed
		return p.advance(effects)
	case engine.EventLead:
		if event.Epoch >= p.epoch {
			p.epoch = event.Epoch
			p.leading = true
		}
		return effects
	case engine.EventRole:
		return p.assume(nowMillis, event.Role, effects)
	case engine.EventCopy:
		p.expireProducers(nowMillis, event)
		p.applyStored(event.Append.Batch, p.frontiers.Next, nowMillis)
		return effects
	case engine.EventProduce:
		p.expireProducers(nowMillis, event)
		return p.produce(nowMillis, event.Append, effects)
	case engine.EventShortOfSpace:
		p.expectRetry(nowMillis, event.Append)
		return effects
	case engine.EventAdvanced, engine.EventStartAdvanced:
		return p.advance(effects)
	case engine.EventTruncated:
		p.txns.rebuilding = false
		p.producers.touchReplayed(nowMillis)
		return p.truncated(effects)
	case engine.EventClosing:
		p.leaveBudget()
		return p.end(event.Err, effects)
	case engine.EventFailed:
		return p.end(event.Err, effects)
	}
	panic(fmt.Sprintf("replica: event of unknown kind %d", event.Kind))
}

// produce decides about one batch of a client.
func (p *Partition) produce(nowMillis int64, request *engine.Append, effects []engine.Effect) []engine.Effect {
	switch {
	case p.ended != nil:
		return append(effects, refusal(request, p.ended))
	case !p.leading || request.CheckEpoch && request.Epoch != p.epoch:
		p.expectRetry(nowMillis, request)
		return append(effects, refusal(request, notLeader(&p.role)))
	case p.role.BelowMinISR && !request.LeaderOnly:
		p.expectRetry(nowMillis, request)
		return append(effects, refusal(request, ErrNotEnoughReplicas))
	}
	p.noteDeadline(request)
	if p.role.Yield != 0 {
		request.LeaderOnly = false
	}
	if request.Mirrored || p.mirrored(p.epoch) {
		return p.produceMirrored(nowMillis, request, effects)
	}
	var identity txnIdentity
	if request.Batch.Control() {
		if request.IdleSince > 0 && p.producers.appendedSince(request.Batch.ProducerID(), request.IdleSince) {
			return append(effects, refusal(request, ErrInvalidTxnState))
		}
		if p.txns.obsolete(request) || p.txns.overtaken(request) { // succeeds once the original is committed
			return p.retry(parked{append: request, baseOffset: -1, end: p.frontiers.Next}, effects)
		}
		if err := p.checkMarker(request); err != nil {
			return append(effects, refusal(request, err))
		}
	} else if isSequenced(request.Batch) {
		err := p.txns.admit(request, p.transactionsMax)
		if err == nil {
			identity, err = p.txns.identify(request)
		}
		if err != nil {
			if err == ErrUnverified {
				p.expectRetry(nowMillis, request)
			}
			return append(effects, refusal(request, err))
		}
		b := sequencedOf(request.Batch)
		if err := p.checkStart(request, b); err != nil {
			p.expectRetry(nowMillis, request) // the next batch may find that the log has records
			return append(effects, refusal(request, err))
		}
		switch verdict, original := p.producers.judge(b); {
		case verdict == verdictRetry:
			return p.retry(parked{append: request, baseOffset: original.baseOffset, maxTimestamp: original.maxTimestamp, end: original.end()}, effects)
		case verdict == verdictOlderRetry && p.replicated():
			return p.retry(parked{append: request, end: original.baseOffset, older: true}, effects)
		case verdict != verdictAppend:
			return append(effects, refusal(request, verdict.refusal()))
		}
	}
	baseOffset, queue := p.frontiers.Next, &p.queue
	if request.LeaderOnly && p.replicated() {
		queue = &p.leaderOnly
	}
	p.apply(request.Batch, baseOffset, p.epoch, nowMillis)
	if identity.verified {
		p.txns.remember(request.Batch.ProducerID(), identity)
	}
	queue.push(parked{
		append:       request,
		baseOffset:   baseOffset,
		maxTimestamp: request.Batch.MaxTimestamp(),
		end:          baseOffset + int64(request.Batch.LastOffsetDelta()) + 1,
	})
	return append(effects, engine.Effect{Kind: engine.EffectAppend, Append: request, Epoch: p.epoch})
}

// checkStart rejects an unknown producer's batch that may have overtaken another.
//
// A log that never had records cannot have forgotten a producer, so the earlier batches are still outstanding or went
// to a deleted topic of the same name. A retry tells which, because producers retry their oldest batch first.
// A transaction must not continue, since it could commit without its earlier records.
func (p *Partition) checkStart(request *engine.Append, b sequenced) error {
	if suspect := request.StrictSequence || p.frontiers.Next == 0; !suspect || !p.producers.startsLate(b) {
		return nil
	}
	switch first, awaited := p.producers.awaited[b.producerID]; {
	case request.Batch.Transactional(), b.baseSequence < 0, awaited && first.isBefore(b):
		return ErrOutOfOrderSequence
	case !request.StrictSequence && first == awaitedBatch{b.baseSequence, b.epoch}:
		return nil
	}
	return ErrLateStart
}

// expectRetry notes a batch that was rejected with a retriable error, so that its producer's later batches cannot overtake it.
func (p *Partition) expectRetry(nowMillis int64, request *engine.Append) {
	if isSequenced(request.Batch) && !request.Batch.Control() {
		p.producers.await(sequencedOf(request.Batch), nowMillis)
	}
}

// retry answers a batch that is in the log already, as soon as the original is committed.
func (p *Partition) retry(waiting parked, effects []engine.Effect) []engine.Effect {
	if p.satisfied(waiting) {
		return append(effects, answer(waiting))
	}
	p.retries = append(p.retries, waiting)
	return effects
}

// advance raises the high watermark to what the frontiers allow and answers
// what it passed.
func (p *Partition) advance(effects []engine.Effect) []engine.Effect {
	committed := max(p.committed(), p.highWatermark)
	p.ForgetAborted(p.frontiers.Start)
	p.txns.releaseUndecided(p.frontiers.Start, p.frontiers.Next)
	effects = p.txns.announce(committed, effects)
	if committed > p.highWatermark {
		p.highWatermark = committed
		effects = append(effects, engine.Effect{Kind: engine.EffectHighWatermark, Offset: committed})
	}
	for p.queue.count > 0 && p.queue.front().end <= p.highWatermark {
		effects = append(effects, answer(p.queue.popFront()))
	}
	for p.leaderOnly.count > 0 && p.leaderOnly.front().end <= p.stored() {
		effects = append(effects, answer(p.leaderOnly.popFront()))
	}
	if len(p.retries) == 0 {
		return effects
	}
	waiting := p.retries[:0]
	for _, r := range p.retries {
		if p.satisfied(r) {
			effects = append(effects, answer(r))
		} else {
			waiting = append(waiting, r)
		}
	}
	clear(p.retries[len(waiting):])
	p.retries = waiting
	return effects
}

// truncated refuses what was parked at and above the log's new end. The
// producer table was made anew before, by Restore and Replay.
func (p *Partition) truncated(effects []engine.Effect) []engine.Effect {
	next := p.frontiers.Next
	if p.highWatermark > next {
		p.highWatermark = next
		effects = append(effects, engine.Effect{Kind: engine.EffectHighWatermark, Offset: next})
	}
	p.highWatermark = max(p.highWatermark, p.frontiers.Start) // after a reset
	effects = p.advance(effects)                              // a truncation flushes what it keeps
	for p.queue.count > 0 && p.queue.back().end > next {
		effects = append(effects, refusal(p.queue.popBack().append, ErrTruncated))
	}
	return p.reject(effects, ErrTruncated, func(w parked) bool { return w.end > next })
}

// end answers everything parked with err and refuses whatever comes.
func (p *Partition) end(err error, effects []engine.Effect) []engine.Effect {
	if p.ended == nil {
		p.ended = err
	}
	return p.reject(effects, p.ended, func(parked) bool { return true })
}

func answer(p parked) engine.Effect {
	if p.older {
		return refusal(p.append, ErrDuplicateSequence)
	}
	return engine.Effect{Kind: engine.EffectAnswer, Append: p.append, Offset: p.baseOffset, MaxTimestamp: p.maxTimestamp}
}

func refusal(request *engine.Append, err error) engine.Effect {
	return engine.Effect{Kind: engine.EffectAnswer, Append: request, Offset: -1, Err: err}
}

func (p *Partition) expireProducers(nowMillis int64, event *engine.Event) {
	if !event.ExpiryPaused {
		p.producers.expire(nowMillis)
	}
}
