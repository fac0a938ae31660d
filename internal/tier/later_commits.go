package tier

import (
	"context"
	"errors"
	"math"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
)

// A claim does not expose metadata from a backup that was taken after its last renewal. The store then has commits
// that the metadata lacks, and replicas may have deleted their records. An interrupted commit leaves the same objects,
// but the log still has its records.

// holdLaterSegments sets aside the segments of such commits if the local log lacks their records. It delays the deletion
// of the others, which a later leader with a shorter log may need.
func (r *round) holdLaterSegments(ctx context.Context) error {
	if !r.options.Image().RemoteStore().Claimed() {
		return nil
	}
	objects, err := r.options.Store.List(ctx, r.prefix(r.remote))
	if err != nil {
		return err
	}
	var found []objectID
	for _, object := range objects {
		if id, ok := parseObject(object); ok {
			found = append(found, id)
		}
	}
	committed := slices.ContainsFunc(found, func(id objectID) bool { return id.Base < 0 && id.Version > r.remote.Version })
	gap := r.remoteEnd() < r.status.Frontiers.Start
	if !committed && !gap {
		return nil
	}
	held, err := r.loadHolds(ctx)
	if err != nil {
		return err
	} else if held.damage != nil && !held.corrupt { // a hold was replaced during the listing
		return ErrWaiting
	}
	served := map[objectID]bool{}
	for _, s := range r.segments {
		served[segmentID(r.remote, s)] = true
	}
	h, delayed := hold{reasons: []holdReason{heldForRestore}}, []objectID(nil)
	for _, id := range found {
		entry, from := setAside{ID: id, Reason: heldForRestore}, r.remote.Start
		switch {
		case id.Base < 0 || served[id] || held.setsAside(id):
			continue
		case committed && id.Version > r.remote.Version:
		case gap && held.delayedFor(heldForRestore, id):
			// It is not served again, because its records may have been deleted while tiered storage was off.
			entry.Use, from = segmentUnused, r.remoteEnd()
		default:
			continue
		}
		local, epoch, err := r.hasLocally(ctx, id, max(from, id.Base))
		switch {
		case err != nil:
			return err
		case !local:
			entry.Accepted = r.Topic.Partitions[r.ID].UncleanEpoch > epoch
			h.segments = append(h.segments, entry)
		case !held.delayedFor(heldForRestore, id):
			delayed = append(delayed, id)
		}
	}
	if err := r.addDelay(ctx, heldForRestore, noncesOf(delayed)); err != nil && ctx.Err() == nil { // retention must go on in a full store
		r.log.Warn("cannot delay the deletion of an uncommitted upload", "topic", r.Topic.Name, "partition", r.ID, "error", err)
	}
	return r.addHold(ctx, h)
}

// hasLocally reports whether the local log has a segment's records from an offset on. If the log has others in their
// place, or ends before them, epoch is that of the segment's last batch. Otherwise it is the highest possible one.
func (r *round) hasLocally(ctx context.Context, id objectID, from int64) (local bool, epoch int32, err error) {
	source, err := r.openHeld(ctx, id)
	end := source.end() // 0 if the index is corrupt
	switch {
	case err != nil:
		return false, 0, err
	case end > 0 && end <= from:
		return true, math.MaxInt32, nil
	case from < r.status.Frontiers.Start || end == 0:
		return from >= r.status.Frontiers.Start, math.MaxInt32, nil
	}
	if epoch, err = epochAt(ctx, source, end-1); isDamage(err) || errors.Is(err, engine.ErrUnreadable) {
		return false, math.MaxInt32, nil
	} else if err != nil {
		return false, 0, err
	}
	localEpoch, localEnd, err := r.Log.EpochEnd(ctx, epoch)
	return localEpoch == epoch && localEnd >= end, epoch, err
}

// MayFillGap reports whether a leader has yet to find out if the store has records from before its local log.
func (t *Tier) MayFillGap(topic meta.TopicID, partition *meta.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	task := t.tasks[taskKey{topic, partition.ID, partition.LeaderEpoch}]
	return task == nil || !task.reclaimed
}
