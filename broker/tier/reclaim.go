package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
)

// A local log can start above the remote end if the metadata was restored and the log was not. The log deleted the
// records in between after it had found them in the store, where they are now set aside. Its leader copies them into
// new segments. It cannot list the old objects, because their versions make them garbage in this history.
//
// Copying held segments back leaves out one that is corrupt, overlaps another or has leader epochs that do not fit the
// log. Nothing is copied while remote.log.copy.disable is set. Until the leader has checked the store, a consumer or
// queue whose position lies between the tiers gets a retriable error, and so does a lookup of the earliest offset or by
// timestamp. That also applies to a topic that was trimmed before tiering was enabled, until its first upload.

var errReclaimDisabled = errors.New("records before the local log are set aside, and remote.log.copy.disable keeps them from being copied back")

// reclaim examines the partition's newly set-aside segments. It must run before copy, which lets consumers skip the gap.
func (r *round) reclaim(ctx context.Context) (err error) {
	if r.Config.Tier.CopyDisabled {
		inGap := func(s setAside) bool { return r.remoteEnd() <= s.ID.Base && s.ID.Base < r.status.Frontiers.Start }
		if r.reclaimed = !slices.ContainsFunc(r.holds.Load().unexamined(r.Topic.ID, r.ID), inGap); !r.reclaimed {
			r.kept = cmp.Or(r.kept, errReclaimDisabled)
		}
		return nil
	}
	h := r.holds.Load()
	if r.remoteEnd() < r.status.Frontiers.Start && len(r.uploadable()) > 0 { // the last listing may be older than the hold
		if h, err = r.loadHolds(ctx); err != nil {
			return err
		} else if h.damage != nil && !h.corrupt { // a hold was replaced during the listing
			return ErrWaiting
		}
	}
	found, examined, version := h.unexamined(r.Topic.ID, r.ID), 0, r.remote.Version
	for err == nil && examined < len(found) && r.remote.Version < version+commitSegmentsMax {
		var count int
		count, err = r.examine(ctx, found[examined:])
		examined += count
	}
	r.reclaiming = examined < len(found)
	r.reclaimed = !r.reclaiming
	r.more = r.more || r.reclaiming
	changed := slices.DeleteFunc(found[:examined], func(s setAside) bool { return s.Use == segmentUnexamined })
	return cmp.Or(err, r.addHold(ctx, hold{segments: changed}))
}

func (r *round) remoteEnd() int64 { return max(r.remote.Start, r.remote.End) }

// unexamined returns a partition's segments by base offset.
func (h *hold) unexamined(topic meta.TopicID, partition int32) (found []setAside) {
	first, _ := slices.BinarySearchFunc(h.segments, objectID{Topic: topic, Partition: partition}, func(s setAside, id objectID) int { return compareObjectIDs(s.ID, id) })
	for _, s := range h.segments[first:] {
		if s.ID.Topic != topic || s.ID.Partition != partition {
			break
		}
		if s.Use == segmentUnexamined {
			found = append(found, s)
		}
	}
	return found
}

// examine sets the Use of the first segment and of those that overlap it, and returns their number. It copies a segment
// as far as it lies in the gap. If several have one offset, nothing shows which is this log's, so it takes none.
func (r *round) examine(ctx context.Context, found []setAside) (count int, err error) {
	id, localStart := found[0].ID, r.status.Frontiers.Start
	if id.Base < r.remoteEnd() || id.Base >= localStart {
		found[0].Use, err = r.useOutsideGap(ctx, id)
		return 1, err
	}
	var source heldLog
	for end := id.Base + 1; count < len(found) && found[count].ID.Base < min(end, localStart); count++ {
		if source, err = r.openHeld(ctx, found[count].ID); err != nil {
			return 0, err
		}
		end = max(end, source.end())
	}
	use := segmentUnused
	if count == 1 && source.end() > id.Base {
		if use, err = r.copyHeld(ctx, source, id.Base); err != nil {
			return 0, err
		}
	}
	for i := range count {
		found[i].Use = use
	}
	return count, nil
}

// useOutsideGap recognizes a copy that an interrupted round has committed but not noted in the hold.
func (r *round) useOutsideGap(ctx context.Context, id objectID) (segmentUse, error) {
	later := r.segments.from(id.Base)
	switch {
	case len(later) == 0 || later[0].Base != id.Base:
		return segmentUnused, nil
	case segmentID(r.remote, later[0]) == id: // another copy of the cluster has set it aside, and will examine it
		return segmentUnexamined, nil
	}
	source, err := r.openHeld(ctx, id)
	if err != nil {
		return segmentUnexamined, err
	}
	served, err := r.downloadIndex(ctx, r.segmentKey(r.remote, later[0]), later[0])
	switch {
	case err != nil && !isDamage(err):
		return segmentUnexamined, err
	case err == nil && source.end() == later[0].Next && slices.Equal(served.blocks, source.index.blocks):
		return segmentCopied, nil
	}
	return segmentUnused, nil
}

func (r *round) copyHeld(ctx context.Context, source heldLog, base int64) (segmentUse, error) {
	s := segment{Base: base, Next: min(source.end(), r.status.Frontiers.Start)}
	if fits, err := r.epochsFit(ctx, source, s); err != nil || !fits {
		return segmentUnused, err
	}
	// The last append to the first local segment is newer, so its time lets retention keep these records long enough.
	if len(r.status.Segments) > 0 {
		s.AppendedMillis = max(r.status.Segments[0].CreatedMillis, r.status.Segments[0].AppendedMillis)
	}
	s.AppendedMillis = cmp.Or(s.AppendedMillis, r.options.NowMillis())
	s.CreatedMillis = s.AppendedMillis
	if err := r.appendSegments(ctx, source, catalogue{s}); err != nil {
		return segmentUnexamined, err
	}
	r.options.Logger.Info("serving records again that were uploaded after the restored metadata", "topic", r.Topic.Name, "partition", r.ID, "from", s.Base, "to", s.Next-1)
	if s.Next < source.end() {
		return segmentUnused, nil
	}
	return segmentCopied, nil
}

// epochsFit reports whether the leader epochs of s lie between those of the remote and the local log. Otherwise another
// copy of the cluster has written it.
func (r *round) epochsFit(ctx context.Context, source Log, s segment) (bool, error) {
	first, firstErr := epochAt(ctx, source, s.Base)
	last, lastErr := epochAt(ctx, source, s.Next-1)
	local, localErr := last, error(nil)
	if at := r.status.Frontiers; at.Start < at.HighWatermark {
		local, localErr = epochAt(ctx, r.Log, at.Start)
	} else if at.Start < at.Next { // a new leader does not know yet which of its records are committed
		return false, ErrWaiting
	}
	return (r.remote.Empty() || r.remote.EndEpoch <= first) && last <= local, cmp.Or(firstErr, lastErr, localErr)
}

// epochAt returns the leader epoch of the first batch that ends at or after offset.
func epochAt(ctx context.Context, log Log, offset int64) (int32, error) {
	data, err := log.Read(ctx, nil, offset, blockBytes)
	if err != nil {
		return 0, err
	}
	for batch := range batches(data) {
		if batch.LastOffset() >= offset {
			return batch.LeaderEpoch(), nil
		}
	}
	return 0, fmt.Errorf("%w: no batch at offset %d", engine.ErrUnreadable, offset)
}

// heldLog reads a segment object in place of the local log.
type heldLog struct {
	Log
	object storedObject
	index  index
}

// openHeld checks a segment. The result is empty if the segment is corrupt or missing, unless the whole store is missing.
func (r *round) openHeld(ctx context.Context, id objectID) (l heldLog, err error) {
	l = heldLog{Log: r.Log, object: storedObject{ctx, r.options.Store, r.segmentKey(r.remote, segment{Version: id.Version, Nonce: id.Nonce, Base: id.Base})}}
	if l.index, _, err = l.object.index(); isDamage(err) {
		return heldLog{}, r.checkLog(ctx, r.remote, false)
	}
	return l, err
}

func (l heldLog) end() int64 {
	if n := len(l.index.blocks); n > 0 {
		return l.index.blocks[n-1].Next
	}
	return 0
}

func (l heldLog) Read(_ context.Context, dst []byte, offset int64, _ int) ([]byte, error) {
	blocks := l.index.from(offset)
	if len(blocks) == 0 {
		return dst, nil
	}
	data := make([]byte, blocks[0].Bytes)
	_, err := l.object.ReadAt(data, blocks[0].Position)
	return append(dst, data...), err
}

func (l heldLog) Aborted(int64, int64) []engine.AbortedTxn { return l.index.aborted }
