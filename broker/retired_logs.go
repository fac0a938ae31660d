package broker

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/internal/salvage"
	"ringlog/meta"
)

var errRetiredNeeded = errors.New("its partition has had an unclean election or an accepted gap")

// retiredRemover treats Cluster.RetiredLogs as removed replicas: it sets aside what the leaders lack and deletes the
// rest. Until then they are unlisted logs, which the operator may also adopt or drop.
type retiredRemover struct {
	*remover
	seen     *meta.Image
	unlisted map[engine.LogID]bool // in seen
}

func (m *remover) removeRetiredLogs() {
	b, r := m.broker, retiredRemover{remover: m}
	if b.options.Cluster == nil {
		return
	}
	pending := slices.Clone(b.options.Cluster.RetiredLogs)
	for pause := removalRetryMin; len(pending) > 0; pause = min(2*pause, b.options.OfflineRetryInterval) {
		select {
		case <-b.closing.Done():
			return
		case <-time.After(pause):
		}
		r.seen = nil // a disk may have returned
		pending = slices.DeleteFunc(pending, func(t *meta.Tombstone) bool {
			err := r.remove(t)
			retry := errors.Is(err, errNotCompared) || errors.Is(err, engine.ErrDiskOffline)
			if err != nil && !retry && b.closing.Err() == nil {
				b.limitedLogger.Warn("a log of a replaced directory stays unlisted", "log", t.Label, "id", t.LogID, "error", err)
			}
			return !retry
		})
	}
}

// partitionOf returns the current partition of a log, or nil if that is gone or the log is not unlisted.
func (r *retiredRemover) partitionOf(t *meta.Tombstone) *meta.Partition {
	if image := r.broker.Image(); image != r.seen {
		r.seen, r.unlisted = image, r.broker.node.Orphans(image)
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
	b, p := r.broker, r.partitionOf(t)
	if p == nil || b.closing.Err() != nil {
		return nil
	}
	if err := checkRetiredRemoval(p, p); err != nil {
		return err
	}
	s := r.guard.suspects(r.seen, []*meta.Tombstone{t})[0]
	if err := r.guard.checkComparable(s); err != nil {
		return err
	}
	if err := r.guard.setAside(b.closing, r.seen, s); err != nil {
		return err
	}
	defer b.salvage.release(t.LogID)()
	now := r.partitionOf(t)
	if now == nil {
		return nil
	}
	if err := checkRetiredRemoval(p, now); err != nil {
		return err
	}
	if err := b.engine.Remove(b.closing, engine.LogID(t.LogID)); err != nil {
		return err
	}
	b.log.Info("compared a log of a replaced directory with its leader and removed it", "log", t.Label, "id", t.LogID)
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
			err = source.CheckComparable(g.closing, s.history())
		}
		if err != nil {
			return err
		}
	}
	return err
}

// ReturnedLogs counts the partitions without an eligible replica whose former log is on this broker, as when a replaced
// directory has rejoined. AcceptLoss would use that log, and an unclean election would not. It does no I/O.
func (b *Broker) ReturnedLogs() (count int) {
	unopened := make(map[meta.LogID]bool)
	for _, id := range b.engine.Unknown() {
		unopened[meta.LogID(id)] = true
	}
	if len(unopened) == 0 {
		return 0
	}
	for _, p := range b.Image().Partitions() {
		if replica, _ := p.Log(b.options.NodeID); len(p.ISR)+len(p.ELR) == 0 && unopened[replica.Previous] && replica.PreviousSince == 0 {
			count++
		}
	}
	return count
}
