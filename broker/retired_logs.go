package broker

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// removeRetiredLogs treats Cluster.RetiredLogs as removed replicas: it sets aside what the leaders lack and deletes the
// rest. Until then they are unlisted logs, which the operator may also adopt or drop.
func (m *remover) removeRetiredLogs() {
	b := m.broker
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
		unlisted := b.orphans(b.Image())
		pending = slices.DeleteFunc(pending, func(t *meta.Tombstone) bool { return !unlisted[engine.LogID(t.LogID)] })
		for _, t := range pending {
			if err := m.removeRetiredLog(t); err != nil && !errors.Is(err, errNotCompared) && b.closing.Err() == nil {
				b.limitedLogger.Warn("cannot compare a log of a replaced directory; it stays unlisted", "log", t.Label, "id", t.LogID, "error", err)
			}
		}
	}
}

func (m *remover) removeRetiredLog(t *meta.Tombstone) error {
	b, image, id := m.broker, m.broker.Image(), engine.LogID(t.LogID)
	topic, exists := image.TopicByID(t.Origin.Topic)
	if !exists || b.closing.Err() != nil {
		return nil
	}
	_, number := t.Partition()
	if p, ok := topic.Partition(number); !ok || !mayRemoveRetired(p) {
		return nil
	}
	if err := m.guard.setAside(b.closing, image, m.guard.suspects(image, []*meta.Tombstone{t})[0]); err != nil {
		return err
	}
	if !b.orphans(b.Image())[id] { // it was adopted or dropped meanwhile
		return nil
	}
	if err := b.engine.Remove(b.closing, id); err != nil {
		return err
	}
	b.log.Info("compared a log of a replaced directory with its leader and removed it", "log", t.Label, "id", t.LogID)
	return nil
}

// mayRemoveRetired reports whether a partition can do without the log of a retired directory. After an accepted loss
// that log may be the only intact copy of much more than its end, and salvage can be evicted.
func mayRemoveRetired(p *meta.Partition) bool {
	return p.Leader != meta.NoLeader && len(p.ISR) == len(p.Replicas) && p.UncleanEpoch <= 0 && len(p.Gaps) == 0
}
