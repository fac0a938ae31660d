package queue

import (
	"context"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group/share"
	"ringlog/meta"
)

const (
	// shareCheckInterval is the period of a share-partition's housekeeping.
	shareCheckInterval = 10 * time.Second
	// shareIdleChecks is after how many periods without a request a share-partition leaves memory.
	shareIdleChecks = 6
	// shareQuietChecks is after how many periods without a store the owner checks that it has not been replaced.
	shareQuietChecks = 3
	// confirmTimeout bounds the wait for a store. It covers a coordinator failover and is below the request
	// timeout of clients.
	confirmTimeout = 15 * time.Second
)

// sharePartition drives the share.Partition of one group and partition during one leader epoch.
type sharePartition struct {
	service     *Service
	group       *shareGroup
	id          SharePartition
	leaderEpoch int32
	// ctx ends with the share-partition. Its cause is what requests are told.
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu sync.Mutex
	// state is nil until it is loaded.
	state  *share.Partition
	token  uint64
	config *meta.ShareGroupConfig // that state has
	// defaults does not change after the load.
	defaults meta.QueueDefaults
	waiting
	// reading has, for each slot of the cache, a channel that is closed when its read ends, or nil.
	reading [len(shareCache{})]chan struct{}
	cache   shareCache
	sizes   shareSizes
	// After a redelivery could not be read, scans begin at skipTo until skipUntil.
	skipTo    int64
	skipUntil time.Time
	// progress is closed when the state is loaded or a store has committed. It is nil while nobody waits.
	progress chan struct{}
	// queued says that the group's store queue has the partition, or is storing it.
	queued bool
	// writingLetters says that a goroutine writes dead letters; lettersErr is its last failure.
	writingLetters bool
	lettersErr     error

	timer       *time.Timer
	timerMillis int64 // when it fires
	checked     time.Time
	// idleChecks and quietChecks count the periods since the last request and the last store.
	idleChecks, quietChecks int
}

func startSharePartition(g *shareGroup, id SharePartition, leaderEpoch int32) *sharePartition {
	p := &sharePartition{service: g.shares, group: g, id: id, leaderEpoch: leaderEpoch, checked: time.Now()}
	p.ctx, p.cancel = context.WithCancelCause(context.Background())
	go p.load()
	return p
}

// ledPartition returns the topic and log of a partition that this broker leads.
func (s *Service) ledPartition(id SharePartition, leaderEpoch int32) (*node.Topic, *engine.Log, error) {
	topic, err := s.TopicByID(id.Topic)
	if err != nil {
		return nil, nil, err
	}
	log, err := s.LeaderLog(topic, id.Partition, leaderEpoch)
	return topic, log, err
}

// lock locks p and reports whether its state can be used, in which case its settings and time are current.
func (p *sharePartition) lock() (ready bool) {
	if p.mu.Lock(); p.state == nil || p.ctx.Err() != nil {
		return false
	}
	now := p.service.Now()
	p.state.KeepDead = p.state.KeepDead || p.service.Image().Finalized(meta.FeatureDeadJobs)
	p.state.KeepWaiting = p.state.KeepWaiting || p.service.Image().Finalized(meta.FeatureWaitingJobs)
	p.service.completeDeadList(p.state)
	if c := p.group.config(p.defaults); c != p.config {
		p.config = c
		p.cache.drop(p.group.shares)
		p.cancelLogRead() // the isolation level may have changed
		p.state.Configure(now, share.Settings{
			LockMillis: c.LockMillis, DeliveryLimit: int16(c.DeliveryLimit), RecordLocks: c.RecordLocks,
			BackoffMillis: c.BackoffMillis, BackoffMaxMillis: c.BackoffMaxMillis, DelayMillis: c.DelayMillis,
			Ordered: c.Ordered, DeadLetters: c.DeadLetterTopic != "", Renew: c.Renew,
		})
	}
	p.state.Tick(now)
	return true
}

// unlock starts the store and the timer that the changes since lock call for.
func (p *sharePartition) unlock() {
	defer p.mu.Unlock()
	if p.config == nil || p.ctx.Err() != nil {
		return
	}
	if p.state.Dirty() && !p.queued {
		p.queued = true
		p.group.enqueue(p)
	}
	at := p.state.NextMillis()
	if len(p.offers) > 0 {
		at = min(at, p.offers[0].untilMillis)
	}
	if p.timerMillis == 0 || at < p.timerMillis {
		now := p.service.Now()
		p.timerMillis = min(at, now+shareCheckInterval.Milliseconds())
		wait := time.Duration(max(p.timerMillis-now, 1)) * time.Millisecond
		if p.timer == nil {
			p.timer = time.AfterFunc(wait, p.onTimer)
		} else {
			p.timer.Reset(wait)
		}
	}
}

// poke applies new settings.
func (p *sharePartition) poke() {
	p.lock()
	p.wake()
	p.unlock()
}

// readableEnd returns where the log ends at the group's isolation level. REQUIRES: p is locked and ready.
func (p *sharePartition) readableEnd(ends engine.Frontiers) int64 {
	if p.config.ReadCommitted {
		return ends.Stable
	}
	return ends.HighWatermark
}

// advanced continues everything that waits for a load or a store. REQUIRES: lock has returned true.
func (p *sharePartition) advanced() {
	if p.progress != nil {
		close(p.progress)
		p.progress = nil
	}
	p.starting.signal()
	p.wake()
	if !p.writingLetters && p.config.DeadLetterTopic != "" && len(p.state.Letters(1)) > 0 {
		p.writingLetters = true
		go p.writeLetters()
	}
}

// settled reports whether the change with that sequence number is durable, or will not be confirmed.
func (p *sharePartition) settled(sequence uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ctx.Err() != nil || p.state.Committed(sequence)
}

// await waits until the state is loaded and the change with that sequence number is durable.
func (p *sharePartition) await(ctx context.Context, sequence uint64, timeout <-chan time.Time) error {
	for {
		if p.mu.Lock(); p.state != nil && p.state.Committed(sequence) {
			p.mu.Unlock()
			return nil
		}
		if p.progress == nil {
			p.progress = make(chan struct{})
		}
		progress := p.progress
		p.mu.Unlock()
		select {
		case <-progress:
		case <-p.ctx.Done():
			return context.Cause(p.ctx)
		case <-ctx.Done():
			return ErrShareUnconfirmed
		case <-timeout:
			return ErrShareUnconfirmed
		}
	}
}

func (p *sharePartition) onTimer() {
	defer p.unlock()
	if !p.lock() {
		return
	}
	p.timerMillis = 0
	p.lapseOffers()
	p.wake()
	if time.Since(p.checked) < shareCheckInterval {
		return
	}
	p.checked = time.Now()
	if p.awaited() || p.starting.head != nil {
		p.idleChecks = 0
	} else if p.idleChecks++; p.idleChecks > 1 {
		p.cache.drop(p.group.shares)
	}
	if s := p.state.Status(0, 0); p.idleChecks > shareIdleChecks && s.InFlight+s.DeadPending == 0 && !p.state.Dirty() {
		p.endLocked(errShareReload)
	} else if p.quietChecks++; p.quietChecks > shareQuietChecks {
		p.state.Touch()
	}
}

// end discards the share-partition with its locks and everything that is not stored.
func (p *sharePartition) end(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endLocked(cause)
}

func (p *sharePartition) endLocked(cause error) {
	if p.ctx.Err() != nil {
		return
	}
	s := p.group.shares
	s.mu.Lock()
	if p.state != nil {
		s.retired.Add(p.state.Counts)
	}
	delete(p.group.partitions, p.id)
	p.group.maybeRemove()
	s.mu.Unlock()
	p.cancel(cause)
	p.cache.drop(s)
	if p.timer != nil {
		p.timer.Stop()
	}
	p.cancelLogRead()
	p.signalAll()
}
