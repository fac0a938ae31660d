package tier

import (
	"context"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
)

// A local log can start above the remote end if the metadata was restored and the log was not. The log deleted the
// records in between after it had found them in the store, where they are now set aside. Its leader copies them into
// new segments. It cannot list the old objects, because their versions make them garbage in this history.

// reclaim examines the partition's newly set-aside segments. It must run before copy, which lets consumers skip the gap.
func (r *round) reclaim(ctx context.Context) error {
	h, localStart := r.holds.Load(), r.status.Frontiers.Start
	if h.damage != nil && !h.corrupt && r.remoteEnd() < localStart { // a hold was replaced during the listing
		return ErrWaiting
	}
	found := h.unexamined(r.Topic.ID, r.ID)
	if len(found) == 0 || r.Config.Tier.CopyDisabled {
		return nil
	}
	var failure error
	examined := 0
	for ; examined < len(found) && failure == nil; examined++ {
		found[examined].Use, failure = r.examine(ctx, found, examined)
	}
	if err := r.addHold(ctx, hold{segments: found[:examined]}); failure == nil {
		return err
	}
	return failure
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

// examine copies the nth segment as far as it lies in the gap. If two segments have one offset, nothing shows which is
// this log's, so it takes neither.
func (r *round) examine(ctx context.Context, found []setAside, n int) (segmentUse, error) {
	id, localStart := found[n].ID, r.status.Frontiers.Start
	if id.Base < r.remoteEnd() || id.Base >= localStart || n > 0 && found[n-1].ID.Base == id.Base {
		return segmentUnused, nil
	}
	source := heldLog{Log: r.Log, object: storedObject{ctx, r.options.Store, r.segmentKey(r.remote, segment{Version: id.Version, Nonce: id.Nonce, Base: id.Base})}}
	var err error
	if source.index, _, err = source.object.index(); isDamage(err) || err == nil && len(source.index.blocks) == 0 {
		return segmentUnused, nil
	} else if err != nil {
		return segmentUnexamined, err
	}
	end := source.index.blocks[len(source.index.blocks)-1].Next
	if n+1 < len(found) && found[n+1].ID.Base < min(end, localStart) {
		return segmentUnused, nil
	}
	// The first local segment is newer, so its time lets retention keep these records long enough.
	s := segment{Base: id.Base, Next: min(end, localStart), CreatedMillis: r.options.NowMillis(), AppendedMillis: r.options.NowMillis()}
	if len(r.status.Segments) > 0 && r.status.Segments[0].CreatedMillis > 0 {
		s.CreatedMillis, s.AppendedMillis = r.status.Segments[0].CreatedMillis, r.status.Segments[0].CreatedMillis
	}
	if err := r.appendSegments(ctx, source, catalogue{s}); err != nil {
		return segmentUnexamined, err
	}
	r.options.Logger.Info("serving records again that were uploaded after the restored metadata", "topic", r.Topic.Name, "partition", r.ID, "from", s.Base, "to", s.Next-1)
	if s.Next < end {
		return segmentUnused, nil
	}
	return segmentCopied, nil
}

// heldLog reads a segment object in place of the local log.
type heldLog struct {
	Log
	object storedObject
	index  index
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
