package repairer

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

const (
	// logRemovalsParallel is how many logs are removed at once, and removalsPerReport how many one command reports.
	logRemovalsParallel, removalsPerReport = 16, 1024
	// TombstoneProposalTimeout bounds one report of removed logs.
	TombstoneProposalTimeout = 30 * time.Second
	// RemovalRetryMin is the first pause after a round that left logs behind, often only because a leader was changing.
	RemovalRetryMin = 250 * time.Millisecond
)

// Remover removes the logs of deleted topics and reports them gone, concurrently with later metadata changes: the id of
// a log with a tombstone is never used again. It goes by the image's tombstones, not by a delta, so it also finds what
// this broker slept through or failed to remove before. A log without a tombstone is kept, because metadata may be
// what is missing. A log whose topic still exists goes only when the guard has cleared it.
type Remover struct {
	localNode
	image atomic.Pointer[meta.Image] // the last one that was carried out
	guard removalGuard
	// Former replicas are read before their removal, so they have their own worker and delay no deleted topic.
	deleted, former removalWorker
	// owners has the worker of each of this broker's tombstones, which never changes. It is stored before image.
	owners atomic.Pointer[map[meta.LogID]*removalWorker]
}

type removalWorker struct {
	*Remover
	wake chan struct{}
	// stuck counts the former replicas that the last round could not remove because of their disk.
	stuck atomic.Int64
	// reported belongs to run. It has the logs that were removed and reported, until their tombstones are gone.
	reported map[meta.LogID]bool
}

func (m *Remover) init(n localNode, store *Salvager, damage *DamageWatch, deletions *DeletionReviews) {
	m.localNode = n
	for _, w := range m.workers() {
		w.Remover, w.wake, w.reported = m, make(chan struct{}, 1), make(map[meta.LogID]bool)
	}
	m.owners.Store(new(map[meta.LogID]*removalWorker))
	g := &m.guard
	g.localNode, g.salvage, g.damage, g.deletions, g.wakeRemover = n, store, damage, deletions, m.wakeUp
	g.origins, g.held = make(map[meta.LogID]meta.LogOrigin), make(map[meta.LogID]salvage.Held)
	g.reportAt, g.failed = make(map[meta.LogID]time.Time), make(map[meta.LogID]failedComparison)
}

func (m *Remover) workers() []*removalWorker { return []*removalWorker{&m.deleted, &m.former} }

func (m *Remover) StuckLogs() int64 { return m.deleted.stuck.Load() + m.former.stuck.Load() }

// assign gives each new tombstone of this broker a worker.
func (m *Remover) assign(image *meta.Image) {
	before, owners := *m.owners.Load(), make(map[meta.LogID]*removalWorker)
	for _, t := range image.Tombstones() {
		if !slices.Contains(t.Brokers, m.NodeID) {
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

// Take hands over an image once no request finds the logs that it has deleted. Images share an unchanged list of
// tombstones, so other changes cost nothing here.
func (m *Remover) Take(image *meta.Image) {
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

func (m *Remover) wakeUp() {
	for _, w := range m.workers() {
		node.Signal(w.wake)
	}
}

func (m *removalWorker) run() {
	var again <-chan time.Time
	pause := RemovalRetryMin
	for {
		select {
		case <-m.Closing.Done():
			return
		case <-m.wake:
			pause = RemovalRetryMin
		case <-again:
		}
		if again = nil; m.removeAll(m.image.Load()) {
			pause = RemovalRetryMin
		} else {
			again, pause = time.After(min(pause, m.options.RetryInterval)), min(2*pause, time.Hour)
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
		if m.Closing.Err() != nil {
			return false
		}
		complete = m.report(removed) && len(removed) == len(chunk) && complete
	}
	return complete
}

// remove returns the logs that are gone or stay unlisted. One that fails keeps its tombstone. stuck is its share of removalWorker.stuck.
func (m *Remover) remove(image *meta.Image, tombstones []*meta.Tombstone) (removed []meta.LogID, stuck int64) {
	errs := make([]error, len(tombstones))
	suspects, kept := m.guard.suspects(image, tombstones), make([]bool, len(tombstones))
	var group errgroup.Group
	group.SetLimit(logRemovalsParallel)
	for i, tombstone := range tombstones {
		if suspects[i] == nil && m.host.IsForeignDeletion(tombstone.DeletionID()) {
			continue
		}
		group.Go(func() error {
			if errs[i] = m.Closing.Err(); errs[i] == nil && suspects[i] != nil {
				errs[i] = m.guard.clear(m.Closing, suspects[i])
				kept[i] = errs[i] != nil
			}
			if errs[i] == nil && suspects[i] == nil { // only a cluster lists deleted topics
				errs[i] = m.guard.salvage.Store.DropLog(tombstone.LogID, m.guard.deletedTopic(image, tombstone))
			}
			if errs[i] == nil {
				errs[i] = m.host.RemoveLog(m.Closing, engine.LogID(tombstone.LogID))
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
		} else if m.Closing.Err() == nil && !kept[i] && !errors.Is(errs[i], engine.ErrDiskOffline) { // the guard or the engine has logged it
			m.LimitedLogger.Error("cannot remove the log of a deleted topic", "log", tombstone.Label, "id", tombstone.LogID, "error", errs[i])
		}
	}
	return removed, stuck
}

// report proposes to forget the tombstones of removed logs, and reports whether the quorum took that.
func (m *removalWorker) report(logs []meta.LogID) bool {
	if len(logs) == 0 {
		return true
	}
	if _, err := m.ProposeWithin(m.Closing, TombstoneProposalTimeout, meta.RemoveTombstones{Broker: m.NodeID, LogIDs: logs}); err != nil {
		if m.Closing.Err() == nil {
			m.Logger.Warn("cannot report removed logs to the controller", "logs", len(logs), "error", err)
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
	if _, exists := image.TopicByID(id); exists || g.host.IsForeignDeletion(meta.LogID(id)) {
		return meta.TopicID{}
	}
	return id
}

var errRetiredNeeded = errors.New("its partition has had an unclean election or an accepted gap")

// retiredRemover treats Cluster.RetiredLogs as removed replicas: it sets aside what the leaders lack and deletes the
// rest. Until then they are unlisted logs, which the operator may also adopt or drop.
type retiredRemover struct {
	*Remover
	seen     *meta.Image
	unlisted map[engine.LogID]bool // in seen
}

func (m *Remover) removeRetiredLogs() {
	r, pending := retiredRemover{Remover: m}, slices.Clone(m.options.RetiredLogs)
	for pause := RemovalRetryMin; len(pending) > 0; pause = min(2*pause, r.options.RetryInterval) {
		if !node.Receive(r.Closing, time.After(pause)) {
			return
		}
		r.seen = nil // a disk may have returned
		pending = slices.DeleteFunc(pending, func(t *meta.Tombstone) bool {
			err := r.remove(t)
			retry := errors.Is(err, errNotCompared) || errors.Is(err, engine.ErrDiskOffline)
			if err != nil && !retry && r.Closing.Err() == nil {
				r.LimitedLogger.Warn("a log of a replaced directory stays unlisted", "log", t.Label, "id", t.LogID, "error", err)
			}
			return !retry
		})
	}
}

// partitionOf returns the current partition of a log, or nil if that is gone or the log is not unlisted.
func (r *retiredRemover) partitionOf(t *meta.Tombstone) *meta.Partition {
	if image := r.Image(); image != r.seen {
		r.seen, r.unlisted = image, r.Orphans(image)
	}
	topic, exists := r.seen.TopicByID(t.Origin.Topic)
	if !exists || !r.unlisted[engine.LogID(t.LogID)] {
		return nil
	}
	_, number := t.Partition()
	p, _ := topic.Partition(number)
	return p
}

func (r *retiredRemover) remove(t *meta.Tombstone) error {
	p := r.partitionOf(t)
	if p == nil || r.Closing.Err() != nil {
		return nil
	}
	if err := checkRetiredRemoval(p, p); err != nil {
		return err
	}
	s := r.guard.suspects(r.seen, []*meta.Tombstone{t})[0]
	if err := r.guard.checkComparable(s); err != nil {
		return err
	}
	if err := r.guard.setAside(r.Closing, s); err != nil {
		return err
	}
	defer r.guard.salvage.Release(t.LogID)()
	now := r.partitionOf(t)
	if now == nil {
		return nil
	}
	if err := checkRetiredRemoval(p, now); err != nil {
		return err
	}
	if err := r.Engine.Remove(r.Closing, engine.LogID(t.LogID)); err != nil {
		return err
	}
	r.Logger.Info("compared a log of a replaced directory with its leader and removed it", "log", t.Label, "id", t.LogID)
	return nil
}

// checkRetiredRemoval takes a partition before and after a comparison. After an accepted loss the retired log may be
// the only copy of much more than its end, and salvage can be evicted.
func checkRetiredRemoval(before, now *meta.Partition) error {
	switch {
	case now.UncleanEpoch > 0 || len(now.Gaps) > 0:
		return errRetiredNeeded
	case now.Leader == meta.NoLeader || len(now.ISR) < len(now.Replicas) || now.LeaderEpoch != before.LeaderEpoch:
		return errNotCompared
	}
	return nil
}

// checkComparable fails if a comparison with the leader would miss some records of a log.
func (g *removalGuard) checkComparable(s *suspect) error {
	if s.leader == nil || s.leader.Unreadable > 0 {
		return errNotCompared
	}
	copies, err := g.copiesOf(s)
	for _, c := range copies {
		source, err := salvage.NewSource(c.path, nil)
		if err == nil {
			err = source.CheckComparable(g.Closing, s.history())
		}
		if err != nil {
			return err
		}
	}
	return err
}
