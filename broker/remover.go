package broker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/engine"
	"ringlog/meta"
)

const (
	// logRemovalsParallel is how many logs are removed at once, and removalsPerReport how many one command reports.
	logRemovalsParallel, removalsPerReport = 16, 1024
	// tombstoneProposalTimeout bounds one report of removed logs.
	tombstoneProposalTimeout = 30 * time.Second
	// removalRetryMin is the first pause after a round that left logs behind, often only because a leader was changing.
	removalRetryMin = 250 * time.Millisecond
)

// remover removes the logs of deleted topics and reports them gone, concurrently with later metadata changes: the id of
// a log with a tombstone is never used again. It goes by the image's tombstones, not by a delta, so it also finds what
// this broker slept through or failed to remove before. A log without a tombstone is kept, because metadata may be
// what is missing. A log whose topic still exists goes only when the guard has cleared it.
type remover struct {
	broker *Broker
	image  atomic.Pointer[meta.Image] // the last one that was carried out
	guard  removalGuard
	// Former replicas are read before their removal, so they have their own worker and delay no deleted topic.
	deleted, former removalWorker
	// owners has the worker of each of this broker's tombstones, which never changes. It is stored before image.
	owners atomic.Pointer[map[meta.LogID]*removalWorker]
}

type removalWorker struct {
	*remover
	wake chan struct{}
	// stuck counts the former replicas that the last round could not remove because of their disk.
	stuck atomic.Int64
	// reported belongs to run. It has the logs that were removed and reported, until their tombstones are gone.
	reported map[meta.LogID]bool
}

func (m *remover) init(b *Broker) {
	m.broker = b
	for _, w := range m.workers() {
		w.remover, w.wake, w.reported = m, make(chan struct{}, 1), make(map[meta.LogID]bool)
	}
	m.owners.Store(new(map[meta.LogID]*removalWorker))
	m.guard.init(b)
}

func (m *remover) workers() []*removalWorker { return []*removalWorker{&m.deleted, &m.former} }

func (m *remover) stuckLogs() int64 { return m.deleted.stuck.Load() + m.former.stuck.Load() }

// assign gives each new tombstone of this broker a worker.
func (m *remover) assign(image *meta.Image) {
	before, owners := *m.owners.Load(), make(map[meta.LogID]*removalWorker)
	for _, t := range image.Tombstones() {
		if !slices.Contains(t.Brokers, m.broker.options.NodeID) {
			continue
		}
		worker := &m.deleted
		if _, exists := image.TopicByID(m.guard.origin(image, t).Topic); exists {
			worker = &m.former
		}
		owners[t.LogID] = cmp.Or(before[t.LogID], worker)
	}
	m.owners.Store(&owners)
}

// take hands over an image once no request finds the logs that it has deleted. Images share an unchanged list of
// tombstones, so other changes cost nothing here.
func (m *remover) take(image *meta.Image) {
	var before []*meta.Tombstone
	old := m.image.Load()
	if old != nil {
		before = old.Tombstones()
	}
	if now := image.Tombstones(); len(now) == len(before) && (len(now) == 0 || &now[0] == &before[0]) {
		m.image.Store(image)
		return
	}
	m.guard.observe(old, image)
	m.assign(image)
	m.image.Store(image)
	m.wakeUp()
}

func (m *remover) wakeUp() {
	for _, w := range m.workers() {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

func (m *removalWorker) run() {
	var again <-chan time.Time
	pause := removalRetryMin
	for {
		select {
		case <-m.broker.closing.Done():
			return
		case <-m.wake:
			pause = removalRetryMin
		case <-again:
		}
		if again = nil; m.removeAll(m.image.Load()) {
			pause = removalRetryMin
		} else {
			again, pause = time.After(min(pause, m.broker.options.OfflineRetryInterval)), min(2*pause, time.Hour)
		}
	}
}

// removeAll reports whether all logs of this worker that have a tombstone in image are removed and reported.
func (m *removalWorker) removeAll(image *meta.Image) (complete bool) {
	maps.DeleteFunc(m.reported, func(id meta.LogID, _ bool) bool { return !image.Tombstoned(id) })
	var own []*meta.Tombstone
	owners := *m.owners.Load()
	for _, tombstone := range image.Tombstones() {
		if owners[tombstone.LogID] == m && !m.reported[tombstone.LogID] {
			own = append(own, tombstone)
		}
	}
	complete, stuck := true, int64(0)
	defer func() { m.stuck.Store(stuck) }()
	for chunk := range slices.Chunk(own, removalsPerReport) {
		removed, failed := m.remove(image, chunk)
		stuck += failed
		if m.broker.closing.Err() != nil {
			return false
		}
		complete = m.report(removed) && len(removed) == len(chunk) && complete
	}
	return complete
}

// remove returns the logs that are gone or stay unlisted. One that fails keeps its tombstone. stuck is its share of removalWorker.stuck.
func (m *remover) remove(image *meta.Image, tombstones []*meta.Tombstone) (removed []meta.LogID, stuck int64) {
	b, errs := m.broker, make([]error, len(tombstones))
	suspects, kept := m.guard.suspects(image, tombstones), make([]bool, len(tombstones))
	var group errgroup.Group
	group.SetLimit(logRemovalsParallel)
	for i, tombstone := range tombstones {
		if suspects[i] == nil && b.isForeignDeletion(tombstone.DeletionID()) {
			continue
		}
		group.Go(func() error {
			if errs[i] = b.closing.Err(); errs[i] == nil && suspects[i] != nil {
				errs[i] = m.guard.clear(b.closing, image, suspects[i])
				kept[i] = errs[i] != nil
			}
			if errs[i] == nil && suspects[i] == nil { // only a cluster at meta.FeatureSalvage lists deleted topics
				errs[i] = b.salvage.store.DropLog(tombstone.LogID, m.guard.deletedTopic(image, tombstone))
			}
			if errs[i] == nil {
				errs[i] = b.removeLog(b.closing, engine.LogID(tombstone.LogID))
			}
			return nil
		})
	}
	_ = group.Wait()
	for i, tombstone := range tombstones {
		if errs[i] != nil && (!kept[i] || errors.Is(errs[i], engine.ErrDiskOffline)) && image.MayHaveTopicOf(tombstone) {
			stuck++
		}
		if errs[i] == nil {
			removed = append(removed, tombstone.LogID)
		} else if b.closing.Err() == nil && !kept[i] && !errors.Is(errs[i], engine.ErrDiskOffline) { // the guard or the engine has logged it
			b.limitedLogger.Error("cannot remove the log of a deleted topic", "log", tombstone.Label, "id", tombstone.LogID, "error", errs[i])
		}
	}
	return removed, stuck
}

func (b *Broker) isForeignDeletion(id meta.LogID) bool {
	c := b.options.Cluster
	return c != nil && c.IsForeignDeletion != nil && c.IsForeignDeletion(id)
}

// removeLog removes a log, be it open or left over; nil when there is none.
func (b *Broker) removeLog(ctx context.Context, id engine.LogID) error {
	if b.reconciler.late.isRunning(id) { // it would appear after its removal
		return errDiskStalled
	}
	ctx, cancel := b.untilStalled(ctx, id)
	defer cancel()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := b.engine.Delete(ctx, id)
	if errors.Is(err, engine.ErrUnknownLog) {
		if err = b.engine.Remove(ctx, id); errors.Is(err, engine.ErrUnknownLog) {
			return nil
		}
	}
	return err
}

// report proposes to forget the tombstones of removed logs, and reports whether the quorum took that.
func (m *removalWorker) report(logs []meta.LogID) bool {
	if len(logs) == 0 {
		return true
	}
	b := m.broker
	ctx, cancel := context.WithTimeout(b.closing, tombstoneProposalTimeout)
	defer cancel()
	if _, err := b.options.Controller.Propose(ctx, meta.RemoveTombstones{Broker: b.options.NodeID, LogIDs: logs}); err != nil {
		if b.closing.Err() == nil {
			b.log.Warn("cannot report removed logs to the controller", "logs", len(logs), "error", err)
		}
		return false
	}
	for _, id := range logs {
		m.reported[id] = true
	}
	return true
}

// deletedTopic returns the topic of a tombstone if that is known and gone, or else zero.
func (g *removalGuard) deletedTopic(image *meta.Image, t *meta.Tombstone) meta.TopicID {
	id := g.origin(image, t).Topic
	if _, exists := image.TopicByID(id); exists || g.isForeignDeletion(meta.LogID(id)) {
		return meta.TopicID{}
	}
	return id
}
