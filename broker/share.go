package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"ringlog/group"
	"ringlog/internal/base/share"
	"ringlog/meta"
)

// Errors of share groups.
var (
	// ErrShareSessionLimit is returned when the broker has group.share.max.share.sessions sessions.
	ErrShareSessionLimit = errors.New("broker: the limit group.share.max.share.sessions is reached")
	// ErrShareUnconfirmed is returned when the group's coordinator has not stored a change in time. It may still do so.
	ErrShareUnconfirmed = errors.New("broker: the coordinator of the share group has not confirmed the change")

	// errShareReload ends a share-partition that the next fetch loads again: it was idle, reset or taken over.
	errShareReload = fmt.Errorf("%w: the state of the share group has changed", ErrNotLeader)
)

// SharePartition names a partition that a share group reads.
type SharePartition struct {
	Topic     meta.TopicID
	Partition int32
}

// shares serves share groups on the partitions that this broker leads. It runs on the goroutines of requests, off the
// shards.
//
//	ShareSession ──▶ sharePartition (share.Partition, batch cache) ──reads──▶ engine, tier
//	                    │ load, store                └──dead letters──▶ leader of the dead-letter topic
//	                    ▼
//	                 group.Machine on the coordinator
//
// Locks are taken in the order sharePartition.mu, then shares.mu or shareGroup.stores.
type shares struct {
	broker *Broker

	mu       sync.Mutex
	groups   map[string]*shareGroup
	sessions int64
	holders  share.Holder // the last one drawn
	retired  share.Counts // of ended share-partitions
	stopped  bool

	cachedBytes                                      atomic.Int64
	deadLetters, deadLetterFailures, deadLetterLoops atomic.Int64
	stores, storeFailures, storedBytes               atomic.Int64

	letterMemory  *semaphore.Weighted
	omittedCopies atomic.Int64
}

// shareGroup is a share group that has sessions or share-partitions on this broker.
type shareGroup struct {
	shares *shares
	id     string
	config atomic.Pointer[meta.ShareGroupConfig]

	// sessions and partitions are guarded by shares.mu.
	sessions   int
	partitions map[SharePartition]*sharePartition

	stores storeQueue
}

// groupLocked returns a group and makes it if necessary. REQUIRES: mu is held.
func (s *shares) groupLocked(id string) *shareGroup {
	g := s.groups[id]
	if g == nil {
		g = &shareGroup{shares: s, id: id, partitions: map[SharePartition]*sharePartition{}}
		g.configure()
		s.groups[id] = g
	}
	return g
}

// configure reads the group's settings. REQUIRES: shares.mu is held.
func (g *shareGroup) configure() {
	image, defaults := g.shares.broker.node.View()
	config := defaults.ShareGroup(image.GroupConfigs(g.id))
	if before := g.config.Load(); before == nil || *before != config {
		g.config.Store(&config)
	}
}

// maybeRemove forgets a group that is not in use. REQUIRES: shares.mu is held.
func (g *shareGroup) maybeRemove() {
	if g.sessions == 0 && len(g.partitions) == 0 {
		delete(g.shares.groups, g.id)
	}
}

// partition returns a share-partition that this broker leads, and starts to load it if necessary.
func (s *shares) partition(groupID string, id SharePartition) (*sharePartition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	topic, _, err := s.broker.ledPartition(id, LeaderEpochAny) // under mu, so that apply sees what this image leads
	if err != nil {
		return nil, err
	}
	if s.stopped {
		return nil, ErrClosed
	}
	g := s.groupLocked(groupID)
	if g.partitions[id] == nil {
		g.partitions[id] = startSharePartition(g, id, topic.Partitions[id.Partition].LeaderEpoch)
	}
	return g.partitions[id], nil
}

// find returns a share-partition that is in memory, or nil.
func (s *shares) find(groupID string, id SharePartition) *sharePartition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil {
		return g.partitions[id]
	}
	return nil
}

func (s *shares) allLocked() (all []*sharePartition) {
	for _, g := range s.groups {
		all = slices.AppendSeq(all, maps.Values(g.partitions))
	}
	return all
}

// apply passes on changes of leadership and settings that requests see by now.
func (s *shares) apply(delta *meta.Delta) {
	settings := len(delta.GroupConfigsChanged) > 0
	if !settings && len(delta.TopicsChanged)+len(delta.TopicsDeleted) == 0 {
		return
	}
	s.mu.Lock()
	for _, id := range delta.GroupConfigsChanged {
		if g := s.groups[id]; g != nil {
			g.configure()
		}
	}
	all := s.allLocked()
	s.mu.Unlock()
	for _, p := range all {
		if _, _, err := s.broker.ledPartition(p.id, p.leaderEpoch); errors.Is(err, ErrFencedLeaderEpoch) {
			p.end(errShareReload)
		} else if err != nil {
			p.end(err)
		} else if settings {
			p.poke()
		}
	}
}

// stop ends all share-partitions and the requests that wait for them.
func (s *shares) stop() {
	s.mu.Lock()
	s.stopped = true
	all := s.allLocked()
	s.mu.Unlock()
	for _, p := range all {
		p.end(ErrClosed)
	}
}

// ShareMetrics describes the share-partitions that a broker leads. Its fields are those of [queue.Metrics].
type ShareMetrics struct {
	Sessions, Partitions int64
	// DeadPending is how many records wait for their dead letters.
	DeadPending int64
	// These count records.
	Acquired, Accepted, Released, Rejected, Renewed, Expired, Exhausted, Lost, Redriven int64
	// DeadLetterFailures counts attempts, and DeadLetterLoops the letters left out because they would have closed a cycle.
	DeadLetters, DeadLetterFailures, DeadLetterLoops int64
	// Stores counts requests to coordinators.
	Stores, StoreFailures, StoredBytes int64
	// OmittedCopies counts the dead letters that lack the copy that their group asks for.
	OmittedCopies int64
}

// ShareMetrics returns the current figures.
func (b *Broker) ShareMetrics() ShareMetrics {
	s := &b.shares
	s.mu.Lock()
	all, counts, sessions := s.allLocked(), s.retired, s.sessions
	s.mu.Unlock()
	var pending int64
	for _, p := range all {
		if p.mu.Lock(); p.state != nil {
			counts.Add(p.state.Counts)
			pending += p.state.Status(0, 0).DeadPending
		}
		p.mu.Unlock()
	}
	return ShareMetrics{
		Sessions: sessions, Partitions: int64(len(all)), DeadPending: pending,
		Acquired: counts.Acquired, Accepted: counts.Accepted, Released: counts.Released, Rejected: counts.Rejected, Renewed: counts.Renewed,
		Expired: counts.Expired, Exhausted: counts.Exhausted, Lost: counts.Lost, Redriven: counts.Redriven,
		DeadLetters: s.deadLetters.Load(), DeadLetterFailures: s.deadLetterFailures.Load(), DeadLetterLoops: s.deadLetterLoops.Load(),
		Stores: s.stores.Load(), StoreFailures: s.storeFailures.Load(), StoredBytes: s.storedBytes.Load(),
		OmittedCopies: s.omittedCopies.Load(),
	}
}

// enableQueues returns an error until the cluster may store share groups. A standalone broker raises its level, because
// an older release would give their ids to consumer groups, but only if the coordinator accepts the request in check.
func enableQueues[Check group.CheckShareHeartbeat | group.CheckShareOffsets](ctx context.Context, b *Broker, groupID string, check *Check) error {
	image := b.Image()
	if err := image.RequireFeature(meta.FeatureQueues); err != nil || image.Finalized(meta.FeatureQueues) {
		return err
	}
	checked, err := AskGroup[*group.ShareChecked](ctx, b, groupID, check)
	if err != nil {
		return err
	}
	if checked.Err != nil {
		return checked.Err
	}
	if _, err := b.node.ProposeChange(ctx, meta.RaiseLevel{Level: meta.FeatureQueues.Level()}); err != nil {
		return fmt.Errorf("%w: %v", ErrCoordinatorUnavailable, err)
	}
	return nil
}

// AskShareGroup is AskGroup for a request that cannot create the share group. It fails until queues may be used.
func AskShareGroup[A any](ctx context.Context, b *Broker, groupID string, request any) (answer A, err error) {
	if err := b.Image().RequireFeature(meta.FeatureQueues); err != nil {
		return answer, err
	}
	return AskGroup[A](ctx, b, groupID, request)
}

// ShareHeartbeat passes a heartbeat to the group's coordinator, which must be this broker.
func (b *Broker) ShareHeartbeat(ctx context.Context, request *group.ShareHeartbeat) (*group.ShareHeartbeatAnswer, error) {
	if err := enableQueues(ctx, b, request.GroupID, (*group.CheckShareHeartbeat)(request)); err != nil {
		return nil, err
	}
	answer, err := AskGroup[*group.ShareHeartbeatAnswer](ctx, b, request.GroupID, request)
	if err != nil {
		return nil, err
	}
	return answer, answer.Err
}

// AlterShareOffsets resets share-partitions of a group that this broker coordinates.
func (b *Broker) AlterShareOffsets(ctx context.Context, request *group.AlterShareOffsets) error {
	err := b.Image().RequireFeature(meta.FeatureQueues)
	if len(request.Offsets) > 0 { // an empty reset stores nothing
		err = enableQueues(ctx, b, request.GroupID, (*group.CheckShareOffsets)(request))
	}
	if err != nil {
		return err
	}
	reset := *request
	if reset.Epochs, err = b.resetEpochs(ctx, request.Offsets); err != nil {
		return err
	}
	answer, err := AskGroup[*group.ShareOffsetsChanged](ctx, b, request.GroupID, &reset)
	if err != nil {
		return err
	}
	b.queueStarts.record(request.GroupID)
	return answer.Err
}

// retryPause waits between attempts, twice as long each time.
type retryPause time.Duration

// wait returns false if ctx has ended.
func (p *retryPause) wait(ctx context.Context) bool {
	*p = retryPause(min(max(2*time.Duration(*p), 10*time.Millisecond), time.Second))
	select {
	case <-time.After(time.Duration(*p)):
		return true
	case <-ctx.Done():
		return false
	}
}
