package tier

import (
	"context"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// refill uploads the first local records that lie in a gap of the catalogue, such as a takeover leaves.
func (r *round) refill(ctx context.Context) error {
	if r.Config.Tier.CopyDisabled {
		return nil
	}
	offset := max(r.remote.Start, r.status.Frontiers.Start)
	for _, s := range r.segments.from(offset) {
		if s.Base > offset {
			r.more = true
			return r.uploadAgain(ctx, offset)
		}
		offset = s.Next
	}
	return nil
}

// uploadAgain stores one segment that starts at offset, which the local log has and the store lacks. It replaces the
// rest of the catalogue's entry for offset, or fills a gap up to the end of a local segment. All other entries stay.
func (r *round) uploadAgain(ctx context.Context, offset int64) error {
	later := r.segments.from(offset)
	at := slices.IndexFunc(r.status.Segments, func(s engine.SegmentStatus) bool { return s.NextOffset > offset })
	if len(later) == 0 || at < 0 {
		return fmt.Errorf("%w: offset %d", errNotStored, offset)
	}
	s := later[0]
	if local := r.status.Segments[at]; s.Base > offset {
		s = segment{Next: min(s.Base, local.NextOffset), CreatedMillis: local.CreatedMillis, AppendedMillis: local.AppendedMillis}
	} else {
		later = later[1:]
	}
	if s.Next > r.status.Frontiers.Stable {
		return fmt.Errorf("%w: offset %d is not stable yet", errNotStored, s.Next-1)
	}
	if err := r.checkLog(ctx, r.remote, false); err != nil {
		return err
	}
	r.log.Warn("tiered storage lacks records that are still local; uploading again", "topic", r.Topic.Name, "partition", r.ID, "offset", offset)
	state, err := r.previousState(ctx, offset)
	if err != nil {
		return err
	}
	next := r.next()
	s.Version, s.Nonce, s.Base, s.Bytes, s.MaxTimestamp = next.Version, next.Nonce, offset, 0, record.NoTimestamp
	r.dirty = true
	if err := r.upload(ctx, r.Log, &s, &state); err != nil {
		return err
	}
	return r.commit(ctx, meta.RemoteCommit, next, slices.Concat(r.segments.below(offset), catalogue{s}, later))
}
