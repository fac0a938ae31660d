package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ringlog/engine"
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
	}
	served := map[objectID]bool{}
	for _, s := range r.segments {
		served[segmentID(r.remote, s)] = true
	}
	h, delayed := hold{reasons: []holdReason{heldForRestore}}, []objectID(nil)
	for _, id := range found {
		var from int64
		switch {
		case id.Base < 0 || served[id] || held.setsAside(id):
			continue
		case committed && id.Version > r.remote.Version:
			from = r.remote.Start
		case gap && held.delayed(id) && id.Base >= r.remote.Start:
			from = r.remoteEnd()
		default:
			continue
		}
		switch local, err := r.hasLocally(ctx, id, max(from, id.Base)); {
		case err != nil:
			return err
		case !local:
			h.segments = append(h.segments, setAside{ID: id, Reason: heldForRestore})
		case !held.delayed(id):
			delayed = append(delayed, id)
		}
	}
	return cmp.Or(r.addHold(ctx, h), r.addDelay(ctx, noncesOf(delayed)))
}

// hasLocally reports whether the local log has a segment's records from an offset on.
func (r *round) hasLocally(ctx context.Context, id objectID, from int64) (bool, error) {
	source, err := r.openHeld(ctx, id)
	end := source.end()
	switch {
	case err != nil:
		return false, err
	case end > 0 && end <= from:
		return true, nil
	case from < r.status.Frontiers.Start:
		return false, nil
	case end == 0: // its index is corrupt, so nothing could be exported from it
		return true, nil
	}
	epoch, err := epochAt(ctx, source, end-1)
	if isDamage(err) || errors.Is(err, engine.ErrUnreadable) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	localEpoch, localEnd, err := r.Log.EpochEnd(ctx, epoch)
	return localEpoch == epoch && localEnd >= end, err
}
