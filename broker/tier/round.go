package tier

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// One commit covers segments up to either limit, and at least one.
const (
	commitSegmentsMax = 16
	commitBytesMax    = 16 << 20
)

// Log is the local log of a partition.
type Log interface {
	Status(ctx context.Context) (engine.LogStatus, error)
	// Read appends about bytesMax of committed batches, from offset on, to dst.
	Read(ctx context.Context, dst []byte, offset int64, bytesMax int) ([]byte, error)
	// Aborted returns the aborted transactions that overlap [from, to).
	Aborted(from, to int64) []engine.AbortedTxn
	EpochEnd(ctx context.Context, epoch int32) (int32, int64, error)
	AdvanceStart(ctx context.Context, offset int64) error
}

// Partition is a partition that this broker leads.
type Partition struct {
	Topic  *meta.Topic
	ID     int32
	Config meta.TopicConfig
	Log    Log
}

func (p *Partition) leaderEpoch() int32 { return p.Topic.Partitions[p.ID].LeaderEpoch }

// round is one pass of a leader over a partition.
type round struct {
	*Tier
	*Partition
	status   engine.LogStatus
	remote   meta.RemoteLog
	segments catalogue
	// more says that further segments are ready for upload.
	more bool
	// reclaiming says that set-aside segments may yet fill the gap before the local log.
	reclaiming bool
	// reclaimed says that none is left to examine.
	reclaimed bool
	// awaited says that readers may be waiting for reclaimed, so that the round ends there.
	awaited bool
	// dirty says that the store may hold orphans.
	dirty bool
	// unchecked says that this leader has not looked at the partition's objects yet.
	unchecked bool
	// ends holds the segments that an unfinished check has read.
	ends map[objectID]segmentEnd
	// uploadTo is the end of the records that the store has only in a commit that the metadata lacks.
	uploadTo int64
	// kept says why local segments that are due were not deleted.
	kept error
}

func (r *round) run(ctx context.Context) (err error) {
	r.remote = r.options.Image().RemoteLog(r.Topic.ID, r.ID)
	if ctx.Err() != nil { // r.remote may be the work of a successor with another configuration
		return ctx.Err()
	}
	if err := r.writable(); err != nil {
		return err
	}
	if r.status, err = r.Log.Status(ctx); err != nil {
		return err
	}
	if !r.Config.Tier.Enabled {
		if r.unchecked {
			if err := r.holdLaterSegments(ctx); err != nil {
				return err
			}
			r.unchecked, r.ends = false, nil
		}
		return r.clear(ctx)
	}
	if r.segments, err = r.awaitCatalogue(ctx, r.remote); errors.Is(err, objstore.ErrMissing) {
		return r.noteMissing(r.remote)
	} else if err != nil {
		return err
	}
	if r.unchecked {
		if err := r.holdLaterSegments(ctx); err != nil {
			return err
		}
		r.unchecked, r.ends = false, nil
	}
	// Retention also runs first, so that failing uploads do not keep it from freeing space.
	if err := inOrder(ctx, r.rewind, r.expire, r.reclaim); err != nil {
		return err
	}
	if r.awaited && r.reclaimed {
		r.more, r.dirty = true, false // the next round sweeps
		return nil
	}
	if err := inOrder(ctx, r.copy, r.refill, r.expire, r.sweep); err != nil {
		return err
	}
	return r.kept
}

func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// next returns the base for a commit.
func (r *round) next() meta.RemoteLog {
	next := r.remote
	next.Version, next.Nonce = next.Version+1, rand.Uint64()
	return next
}

// commit installs a catalogue in the store that has the previous one.
func (r *round) commit(ctx context.Context, op meta.RemoteLogOp, next meta.RemoteLog, segments catalogue) error {
	check := func() error { return r.checkLog(ctx, r.remote, len(segments) == 0) }
	if err := check(); err != nil {
		return err
	}
	return r.install(ctx, op, next, segments, check)
}

// install stores the catalogue, makes it current and deletes the previous one. It calls check after the upload.
func (r *round) install(ctx context.Context, op meta.RemoteLogOp, next meta.RemoteLog, segments catalogue, check func() error) error {
	next.Segments, next.Bytes, next.End = int64(len(segments)), segments.bytes(), 0
	key, old := r.catalogueKey(next), r.remote
	if len(segments) > 0 {
		next.End = segments[len(segments)-1].Next
		if err := r.options.Store.Put(ctx, key, bytes.NewReader(sealFrame(key, appendList(newFrame(), segments)))); err != nil {
			return err
		}
		// In this order, a store that was swapped or came back during the upload fails one of the checks.
		if err := check(); err != nil {
			return err
		}
		if err := r.checkCatalogue(ctx, next); err != nil {
			return err
		}
		r.catalogues.put(cacheKey{object: key}, next.Segments*segmentBytes, segments)
	}
	if err := r.options.Commit(ctx, meta.ChangeRemoteLog{Op: op, LeaderEpoch: r.leaderEpoch(), Log: next}); err != nil {
		r.catalogues.remove(cacheKey{object: key})
		return err
	}
	if r.remote, r.segments = next, segments; old.Segments == 0 {
		return nil
	}
	r.catalogues.remove(cacheKey{object: r.catalogueKey(old)})
	return r.deleteUnlessHeld(ctx, objstore.Object{Key: r.catalogueKey(old)})
}

// clear deletes the remote log of a topic on which tiered storage was turned off.
func (r *round) clear(ctx context.Context) error {
	if r.remote.Segments > 0 {
		r.dirty = true
		next := r.next()
		next.Start = max(next.Start, r.status.Frontiers.Start) // shows that the records below it were deleted on purpose
		if err := r.commit(ctx, meta.RemoteCommit, next, nil); err != nil {
			return err
		}
	}
	return r.sweep(ctx)
}

// diverged reports whether the remote log refers to offsets that the partition has since lost, as after an unclean election.
func (r *round) diverged(ctx context.Context) (bool, error) {
	if r.remote.End > r.status.Frontiers.Start {
		epoch, end, err := r.Log.EpochEnd(ctx, r.remote.EndEpoch)
		if err != nil || epoch != r.remote.EndEpoch || end < r.remote.End {
			return true, err
		}
	}
	if r.remote.Start > max(r.remote.End, r.status.Frontiers.Start) {
		_, end, err := r.Log.EpochEnd(ctx, r.remote.StartEpoch)
		return end < r.remote.Start, err
	}
	return false, nil
}

// rewind cuts a diverged remote log back to the local start, because new records reuse the lost offsets.
func (r *round) rewind(ctx context.Context) error {
	if diverged, err := r.diverged(ctx); err != nil || !diverged {
		return err
	}
	next, start := r.next(), r.status.Frontiers.Start
	r.log.Warn("remote log diverges from the leader's log; uploading again", "topic", r.Topic.Name, "partition", r.ID, "offset", start)
	segments := r.segments.below(start)
	if next.Start >= start {
		next.Start, segments = start, nil
	}
	if err := r.holdRewound(ctx, start); err != nil {
		return err
	}
	r.dirty = true
	return r.commit(ctx, meta.RemoteRewind, next, segments)
}

// copy uploads and commits the next sealed segments.
func (r *round) copy(ctx context.Context) error {
	sealed := r.uploadable()
	if len(sealed) == 0 || r.Config.Tier.CopyDisabled || r.reclaiming {
		return nil
	}
	return r.appendSegments(ctx, r.Log, sealed)
}

func (r *round) uploadable() catalogue {
	if sealed, _ := localOnly(&r.status, r.remote); len(sealed) > 0 {
		return sealed
	}
	if owed := r.owedRecords(); len(owed) > 0 {
		return owed
	}
	return afterGap(&r.status, r.remote)
}

// appendSegments uploads and commits the first of the segments, whose records source has.
func (r *round) appendSegments(ctx context.Context, source Log, sealed catalogue) error {
	if err := r.checkLog(ctx, r.remote, false); err != nil {
		return err
	}
	if r.remote.Version == 0 { // from now on, deleting the topic deletes its objects
		if err := r.commit(ctx, meta.RemoteCommit, r.next(), nil); err != nil {
			return err
		}
	}
	state, err := r.previousState(ctx, sealed[0].Base)
	if err != nil {
		return err
	}
	next, count := r.next(), 0
	for ; count < min(len(sealed), commitSegmentsMax) && sealed[:count].bytes() < commitBytesMax; count++ {
		s := &sealed[count]
		s.Version, s.Nonce, s.Bytes, s.MaxTimestamp = next.Version, next.Nonce, 0, record.NoTimestamp
		if err := r.upload(ctx, source, s, &state); err != nil {
			return err
		}
	}
	segments := slices.Concat(r.segments, sealed[:count])
	next.Start, next.EndEpoch, r.more = max(next.Start, r.firstHeld(segments)), state.Epochs.Last(), r.more || count < len(sealed)
	return r.commit(ctx, meta.RemoteCommit, next, segments)
}

// afterGap returns the first local records if the remote log ends before them, as after a restore of the metadata.
// Consumers get past a gap only once a remote segment follows it, so these do not wait for their segment to be sealed.
func afterGap(status *engine.LogStatus, remote meta.RemoteLog) catalogue {
	at := status.Frontiers
	for _, s := range status.Segments {
		if next := min(s.NextOffset, at.Stable); !remote.Empty() && remote.End < at.Start && next > at.Start {
			return catalogue{{Base: at.Start, Next: next, CreatedMillis: s.CreatedMillis, AppendedMillis: s.AppendedMillis}}
		}
	}
	return nil
}

// firstHeld returns the first offset in either tier. Only retention may raise Start above it, because replicas delete
// what lies below Start without a check.
func (r *round) firstHeld(segments catalogue) int64 {
	return min(segments[0].Base, r.status.Frontiers.Start)
}

// expire applies retention and DeleteRecords to both tiers. Followers adopt the leader's local start offset.
func (r *round) expire(ctx context.Context) error {
	start, localStart := retain(&r.Config, &r.status, r.remote, r.segments, r.options.expiryMillis())
	if len(r.segments) > 0 {
		start = max(start, r.firstHeld(r.segments))
	}
	kept := r.segments.from(start)
	expired := r.segments[:len(r.segments)-len(kept)]
	if start > r.remote.Start || int64(len(kept)) < r.remote.Segments {
		next := r.next()
		next.Start, r.dirty = start, r.dirty || r.remote.Empty() // an empty log's catalogue is not loaded
		if err := r.commit(ctx, meta.RemoteCommit, next, kept); err != nil {
			return err
		}
	}
	if err := r.deleteLocal(ctx, localStart); err != nil {
		return err
	}
	return r.deleteExpired(ctx, expired)
}
