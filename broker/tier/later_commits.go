package tier

import (
	"context"
	"errors"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
)

// A claim does not expose metadata from a backup that was taken after its last renewal. The store then has commits
// that the metadata lacks, and replicas may have deleted their records. An interrupted commit leaves the same objects,
// but the log still has its records.

// holdLaterSegments sets aside the segments of such commits if the local log lacks their records. The others stay until
// their records are uploaded again, because another replica may have deleted them.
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
	h := hold{reasons: []holdReason{heldForRestore}}
	for _, id := range found {
		entry := setAside{ID: id, Reason: heldForRestore}
		switch {
		case id.Base < 0 || served[id] || held.setsAside(id):
			continue
		case committed && id.Version > r.remote.Version:
		case gap && r.Config.Tier.Enabled && !held.covers(id) && !held.delayed(id):
			// An earlier leader has not finished that upload. The segment is not served again, because its records may
			// instead have been deleted while tiered storage was off.
			entry.Use = segmentUnused
		default:
			continue
		}
		c, err := r.compareWithLog(ctx, id, r.firstUnserved(id.Base))
		if err != nil {
			return err
		}
		if entry.Accepted = c.accepted; c.missing {
			h.segments = append(h.segments, entry)
		}
		r.uploadTo = max(r.uploadTo, c.localEnd)
	}
	return r.addHold(ctx, h)
}

// firstUnserved returns the first offset, from the given one on, that is neither deleted nor in the remote log.
func (r *round) firstUnserved(offset int64) int64 {
	offset = max(offset, r.remote.Start)
	for _, s := range r.segments.from(offset) {
		if s.Base > offset {
			break
		}
		offset = s.Next
	}
	return offset
}

// comparison is what the local log has of a segment.
type comparison struct {
	// missing says that it lacks some records, and accepted that an unclean election lost them.
	missing, accepted bool
	// localEnd is the end of the segment if it has them all.
	localEnd int64
}

// compareWithLog compares a segment's records from an offset on by their leader epoch.
func (r *round) compareWithLog(ctx context.Context, id objectID, from int64) (comparison, error) {
	end, err := r.endOf(ctx, id)
	deleted := from < r.status.Frontiers.Start
	switch {
	case err != nil || end.offset > 0 && end.offset <= from:
		return comparison{}, err
	case deleted || end.offset == 0:
		return comparison{missing: deleted}, nil
	case end.unreadable:
		return comparison{missing: true}, nil
	}
	localEpoch, localEnd, err := r.Log.EpochEnd(ctx, end.epoch)
	if localEpoch == end.epoch && localEnd >= end.offset {
		return comparison{localEnd: end.offset}, err
	}
	return comparison{missing: true, accepted: r.Topic.Partitions[r.ID].UncleanEpoch > end.epoch}, err
}

// segmentEnd describes the last batch of a stored segment.
type segmentEnd struct {
	offset     int64 // 0 if the index is corrupt
	epoch      int32
	unreadable bool
}

// endOf reads an intact segment only once, so that a check which a failed request interrupts goes on from there.
func (r *round) endOf(ctx context.Context, id objectID) (segmentEnd, error) {
	if end, ok := r.ends[id]; ok {
		return end, nil
	}
	source, err := r.openHeld(ctx, id)
	end := segmentEnd{offset: source.end()}
	if err != nil || end.offset == 0 {
		return end, err
	}
	if end.epoch, err = epochAt(ctx, source, end.offset-1); isDamage(err) || errors.Is(err, engine.ErrUnreadable) {
		end.unreadable = true
		return end, nil
	} else if err != nil {
		return end, err
	}
	if r.ends == nil {
		r.ends = map[objectID]segmentEnd{}
	}
	r.ends[id] = end
	return end, nil
}

// owesUpload reports whether some records of an unknown commit have yet to be uploaded again.
func (r *round) owesUpload() bool {
	return r.Config.Tier.Enabled && !r.Config.Tier.CopyDisabled && r.remoteEnd() < r.uploadTo
}

// owedRecords returns such records without waiting for their segment to be sealed.
func (r *round) owedRecords() catalogue {
	from := max(r.remoteEnd(), r.status.Frontiers.Start)
	for _, s := range r.status.Segments {
		if next := min(s.NextOffset, r.status.Frontiers.Stable, r.uploadTo); next > from {
			return catalogue{{Base: from, Next: next, CreatedMillis: s.CreatedMillis, AppendedMillis: s.AppendedMillis}}
		}
	}
	return nil
}

// MayFillGap reports whether a leader has yet to find out if the store has records from before its local log.
func (t *Tier) MayFillGap(topic meta.TopicID, partition *meta.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	task := t.tasks[taskKey{topic, partition.ID, partition.LeaderEpoch}]
	return task == nil || !task.reclaimed
}
