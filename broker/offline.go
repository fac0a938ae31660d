package broker

import (
	"context"
	"errors"
	"maps"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// complaintTries is after how many tries a log that stays offline for the same reason is written about again: once an hour, with
// the default OfflineRetryInterval.
const complaintTries = 360

// complaints are the logs of one topic that are offline, by partition.
type complaints map[int32]complaint

// complaint is what was written last about a log that is offline.
type complaint struct {
	reason string
	tries  int // since then
}

// complain writes down which logs of a topic are offline, and which are no more: each change once, although they are tried again all
// the time. It returns those that are. REQUIRES: mu is held.
func (r *reconciler) complain(ctx context.Context, opened *Topic) complaints {
	before, now := r.offline[opened.ID], complaints{}
	for i := range opened.Logs() {
		partition := &opened.Partitions[i]
		last, was := before[partition.ID]
		err := opened.Logs()[i].Err
		switch {
		case err == nil && was && opened.Logs()[i].Log != nil:
			r.broker.log.Info("log is back online", "topic", opened.Name, "partition", partition.ID, "id", r.broker.node.LogID(partition))
		case err == nil:
		case ctx.Err() != nil: // the broker stops, and the log has no fault
			now[partition.ID] = last
		case err.Error() != last.reason || last.tries >= complaintTries:
			r.broker.complainOffline(opened.Topic, partition, err)
			now[partition.ID] = complaint{reason: err.Error()}
		default:
			now[partition.ID] = complaint{last.reason, last.tries + 1}
		}
	}
	return now
}

// foundOffline notes a log that could not be opened before Start, so that Start writes only of what has changed since.
func (r *reconciler) foundOffline(topic *meta.Topic, partition *meta.Partition, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broker.complainOffline(topic, partition, err)
	now := complaints{partition.ID: {reason: err.Error()}}
	maps.Copy(now, r.offline[topic.ID])
	r.setOffline(topic.ID, now)
}

// complainOffline writes down that a partition's log is offline, why, and, of one whose files are damaged, what can be done: that does not
// pass by itself.
func (b *Broker) complainOffline(topic *meta.Topic, partition *meta.Partition, err error) {
	if errors.Is(err, engine.ErrDiskOffline) {
		return // the engine has logged the disk
	}
	if !errors.Is(err, engine.ErrCorrupt) || len(partition.Replicas) > 1 {
		b.log.Error("log is offline", "topic", topic.Name, "partition", partition.ID, "id", b.node.LogID(partition), "error", err)
		return
	}
	remedy := "restore its files from a backup and restart, or go on with its intact records: ringlog cluster accept-loss " + adminwire.Operands(topic.Name)
	b.log.Error("a partition is damaged and offline: its log end cannot be verified", "topic", topic.Name, "partition", partition.ID, "id", b.node.LogID(partition), "error", err, "do", remedy)
}

// complainUnknown names the logs on the disk that belong to no topic. The engine does not know those either that a topic has
// and that cannot be opened.
func (b *Broker) complainUnknown(image *meta.Image) {
	for id := range b.node.Orphans(image) {
		b.log.Warn("keeping an orphaned log that belongs to no topic", "id", meta.LogID(id))
	}
}

// setOffline notes which logs of a topic are offline. REQUIRES: mu is held.
func (r *reconciler) setOffline(id meta.TopicID, now complaints) {
	r.offlineLogs.Add(int64(len(now) - len(r.offline[id])))
	if len(now) == 0 {
		delete(r.offline, id)
	} else {
		r.offline[id] = now
	}
}

// PoisonedOfflineLogs returns how many of OfflineLogs the engine has open, and also counts as poisoned. It does no I/O.
func (b *Broker) PoisonedOfflineLogs() (count int) {
	if b.OfflineLogs() == 0 {
		return 0
	}
	for topic, p := range b.node.Partitions() {
		if !errors.Is(topic.Logs()[p.ID].Err, engine.ErrPoisoned) {
			continue
		}
		if _, open := b.engine.Log(b.node.LogID(p)); open {
			count++
		}
	}
	return count
}

// OfflineLogs returns how many logs of this broker could not be opened or made. Their
// partitions answer ErrLogOffline; they are tried again from time to time.
func (b *Broker) OfflineLogs() int { return int(b.reconciler.offlineLogs.Load()) }
