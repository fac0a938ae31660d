package repairer

// A patch copies stored batches from another replica or from tiered storage. A replica is a source only while its log
// is known to match the leader's under the current leader epoch: otherwise it may have other records at the same
// offsets. serveRange is the source's side, and rangeFetcher that of the damaged log. overwriteGuard first sets
// aside any intact batch that the patch would change.

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/tiering"
	"ringlog/broker/tier"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
	"ringlog/replication/salvage"
)

// rangeBytesMax bounds one response with batches for a patch. A single larger batch is still sent.
const rangeBytesMax = 1 << 20

// ErrNotMatched is returned by a replica that cannot vouch for its log under the caller's leader epoch.
var ErrNotMatched = errors.New("the replica has not matched the leader's log under this leader epoch")

// ErrStoreAbsent marks a failure of tiered storage that may pass.
var ErrStoreAbsent = errors.New("tiered storage does not respond")

// rangeQuery asks a replica for stored batches. The response has the offset below which the replica is compacted, in
// 8 bytes, and then the first batches that overlap the range.
type rangeQuery struct {
	readableQuery
	engine.OffsetRange
	LeaderEpoch int32
}

// matchedEpoch returns the leader epoch under which a log leads, or is a prefix of the leader's. It is -1 if there is none.
func matchedEpoch(s engine.LogState) int32 {
	if s.Err != nil || s.Role.Kind == engine.RoleFollower && !s.Role.Matched {
		return -1
	}
	return s.Role.Epoch
}

// matchedLog returns the local log of a partition if its matchedEpoch is epoch.
func (w *DamageWatch) matchedLog(q readableQuery, epoch int32) (*engine.Log, error) {
	topic, err := w.TopicByID(q.Topic)
	if err != nil {
		return nil, err
	}
	if log := topic.LocalLog(q.Partition); log != nil && (!w.Clustered || epoch >= 0 && matchedEpoch(log.State()) == epoch) {
		return log, nil
	}
	return nil, ErrNotMatched
}

func (w *DamageWatch) serveRange(ctx context.Context, q rangeQuery) (rpc.Raw, error) {
	log, err := w.matchedLog(q.readableQuery, q.LeaderEpoch)
	if err != nil {
		return nil, err
	}
	before := log.State()
	response, err := w.readStored(ctx, make([]byte, 8), log, q.OffsetRange)
	if err != nil {
		return nil, err
	}
	after := log.State()
	if matchedEpoch(after) != q.LeaderEpoch || after.Role.Cursor != before.Role.Cursor {
		return nil, ErrNotMatched
	}
	binary.BigEndian.PutUint64(response, uint64(min(before.Cleaned, after.Cleaned)))
	return response, nil
}

// readStored appends the first batches of a local log that overlap r, committed or not.
func (w *DamageWatch) readStored(ctx context.Context, dst []byte, log *engine.Log, r engine.OffsetRange) ([]byte, error) {
	for size := len(dst); len(dst) == size; {
		if r.From >= min(r.To, log.Frontiers().Next) {
			return nil, fmt.Errorf("%w: %d of %s", engine.ErrOffsetOutOfRange, r.From, log.Label())
		}
		part := engine.ReadPart{Log: log, Offset: r.From, BytesMax: rangeBytesMax, Bound: engine.BoundNext}
		read := &engine.Read{Parts: []engine.ReadPart{part}, BytesMax: rangeBytesMax, Aside: true}
		if err := w.AwaitRead(ctx, read); err != nil {
			return nil, err
		}
		_, _, err := node.VisitAll(read.Parts[0].Batches, r.From, func(batch record.Batch) (bool, error) {
			if batch.BaseOffset() < r.To {
				dst = append(dst, batch...)
			}
			return batch.LastOffset()+1 < r.To, nil
		})
		if read.Release(); err != nil {
			return nil, err
		}
		if len(dst) == size {
			pacing.Sleep(ctx, node.EmptyAnswerPause)
		}
	}
	return dst, nil
}

// rangeFetcher gets the batches for one log's patch from the sources of a plan.
type rangeFetcher struct {
	watch     *DamageWatch
	damaged   *damagedLog
	situation repair.Situation
	plan      repair.Plan
	// rejected collects the offsets for which a source has supplied other records or corrupt ones.
	rejected map[int32]repair.Ranges
	// guard reads whole segments, so it is nil until a source has responded for a defect that may have intact batches.
	guard *overwriteGuard
	// unguarded is the last defect that was found to have none.
	unguarded engine.OffsetRange
}

func (f *rangeFetcher) target(defect engine.Defect, offset, to int64) repair.Target {
	return repair.Target{OffsetRange: engine.OffsetRange{From: offset, To: min(to, defect.To)}, Start: f.situation.Own.Start,
		Epochs: defect.Epochs, Header: defect.Header, Guess: defect.Guess}
}

// defectAt returns the part within r of the defect that has offset, or all of r if it has been repaired meanwhile.
func defectAt(defects []engine.Defect, offset int64, r engine.OffsetRange) engine.Defect {
	repaired := engine.Defect{OffsetRange: r}
	for _, d := range defects {
		if d.From <= offset && offset < d.To {
			d.From, d.To = max(d.From, r.From), min(d.To, r.To)
			return d
		}
		repaired.Epochs = d.Epochs
	}
	return repaired
}

// patch returns only after its last fetch, which writes to rejected. The engine does not wait for that if the disk fails.
func (f *rangeFetcher) patch(ctx context.Context) ([]engine.OffsetRange, error) {
	var fetching sync.Mutex
	ctx, cancel := context.WithCancel(ctx)
	patched, err := f.watch.RealEngine.Patch(ctx, f.damaged.log.ID(), engine.Patch{Available: f.plan.Available, Keep: f.damaged.revived(),
		Fetch: func(ctx context.Context, defect engine.Defect, offset int64) (engine.PatchBatches, error) {
			fetching.Lock()
			defer fetching.Unlock()
			if err := ctx.Err(); err != nil {
				return engine.PatchBatches{}, err
			}
			return f.fetchGuarded(ctx, defect, offset)
		}})
	cancel()
	fetching.Lock()
	defer fetching.Unlock()
	return patched, err
}

// fetchGuarded implements engine.Patch.Fetch.
func (f *rangeFetcher) fetchGuarded(ctx context.Context, defect engine.Defect, offset int64) (engine.PatchBatches, error) {
	got, err := f.fetch(ctx, defect, offset)
	if log := f.damaged.log; err == nil && f.guard == nil {
		if f.unguarded == defect.OffsetRange || salvage.LacksBatches(f.watch.logDirectory(log.Disk(), log.ID().String()), defect) {
			f.unguarded = defect.OffsetRange
			return got, nil
		}
		f.guard, err = f.watch.guardOverwrites(ctx, f.damaged, f.plan.Available)
	}
	if err == nil {
		err = f.guard.admit(ctx, defect, offset, got)
	}
	return got, err
}

// fetch tries each source that has the offset.
func (f *rangeFetcher) fetch(ctx context.Context, defect engine.Defect, offset int64) (engine.PatchBatches, error) {
	first, failures := max(offset, f.situation.Own.Start), error(nil)
	for _, source := range f.plan.Sources {
		r, has := source.Find(first)
		if _, rejected := f.rejected[source.ID].Find(first); !has || rejected {
			continue
		}
		target := f.target(defect, offset, r.To)
		target.Matched = source.ID != repair.Store
		got, err := f.read(ctx, source.ID, engine.OffsetRange{From: first, To: target.To})
		if err == nil && !f.keepsDeletions(first, got.Cleaned) {
			err = errors.New("compaction has moved on")
		}
		if err == nil {
			got.Batches, err = target.Fit(got.Batches)
		}
		var givenUp repair.Ranges
		if err == nil {
			givenUp = f.damaged.outdatedIn(got.Batches)
		}
		switch {
		case len(givenUp) > 0:
			f.rejected[source.ID], err = f.rejected[source.ID].Union(givenUp), fmt.Errorf("%w: an operator has given them up", repair.ErrMismatch)
		case err == nil:
			return got, nil
		case errors.Is(err, repair.ErrMismatch):
			f.rejected[source.ID] = f.rejected[source.ID].Union(repair.Between(defect.From, defect.To))
		case source.ID == repair.Store && !(tier.IsDamage(err) && f.rejectInStore(ctx, first, defect.To)):
			err = fmt.Errorf("%w: %w", ErrStoreAbsent, err)
		}
		if source.ID != repair.Store {
			err = fmt.Errorf("broker %d: %w", source.ID, err)
		}
		failures = errors.Join(failures, err)
	}
	return engine.PatchBatches{}, fmt.Errorf("fetch offset %d: %w", first, cmp.Or(failures, errors.New("no usable copy")))
}

// rejectInStore rejects the parts of [from, to) that tiered storage has lost, and reports whether it has found any.
func (f *rangeFetcher) rejectInStore(ctx context.Context, from, to int64) bool {
	w, x := f.watch, f.damaged
	damaged, err := w.host.Tier().Damaged(ctx, w.RemoteLog(x.topic, x.Partition), from, to)
	for _, r := range damaged {
		f.rejected[repair.Store] = f.rejected[repair.Store].Union(repair.Between(r.From, r.To))
	}
	return err == nil && len(damaged) > 0
}

// keepsDeletions repeats the plan's check with current values. The damaged log is not compacted during a patch.
func (f *rangeFetcher) keepsDeletions(offset, cleaned int64) bool {
	s, state := f.situation, f.damaged.log.State()
	s.Compacted, s.Own.Cleaned = max(s.Compacted, state.Role.Cleaned), state.Cleaned
	r, _ := s.Own.Quarantined.Find(offset)
	return s.KeepsDeletions(r.From, r.To, cleaned)
}

func (f *rangeFetcher) read(ctx context.Context, source int32, r engine.OffsetRange) (engine.PatchBatches, error) {
	w, x := f.watch, f.damaged
	if source == repair.Store {
		if w.host.Tier() == nil {
			return engine.PatchBatches{}, tiering.ErrNoRemoteStore
		}
		ctx, cancel := context.WithTimeout(ctx, rpc.TierConfirm.Timeout)
		defer cancel()
		batches, err := w.host.Tier().Copy(ctx, w.RemoteLog(x.topic, x.Partition), r.From, r.To)
		return engine.PatchBatches{Batches: batches}, err
	}
	return decodeRange(w.calls.ranges.Call(ctx, source, rangeQuery{x.query(), r, x.partition().LeaderEpoch}))
}

// decodeRange decodes the result of a rangeQuery.
func decodeRange(response rpc.Raw, err error) (engine.PatchBatches, error) {
	if err != nil {
		return engine.PatchBatches{}, err
	}
	if len(response) < 8 {
		return engine.PatchBatches{}, record.ErrShort
	}
	return engine.PatchBatches{Batches: response[8:], Cleaned: int64(binary.BigEndian.Uint64(response))}, nil
}

// situationOf describes a damaged log and the copies that may supply it. logs is a result of askReplicas.
func (w *DamageWatch) situationOf(x *damagedLog, logs map[int32]readableLog) repair.Situation {
	p := x.partition()
	s := repair.Situation{Own: x.readable.copyUnder(p.LeaderEpoch), Others: make(map[int32]repair.Copy), Compacted: p.Compacted.Offset}
	s.Gaps = offsetsOfGaps(p.Gaps)
	s.Aborted, s.Revived, s.Follows = abortedOffsets(p), x.revived(), p.Leader != w.NodeID
	s.Own.Matched = s.Own.Matched || !w.Clustered
	for broker, log := range logs {
		if broker != w.NodeID {
			s.Others[broker] = log.copyUnder(p.LeaderEpoch)
		}
	}
	if remote := w.RemoteLog(x.topic, x.Partition); !remote.Empty() {
		s.Others[repair.Store] = repair.Copy{Start: remote.Start, End: remote.End, Committed: math.MaxInt64, Matched: true, Narrowed: true}
	}
	s.MayBeCompacted, s.Announced = mayBeCompacted(x, s), w.repairs.of(x.log.ID()).announced
	return s
}

// overwriteGuard keeps a patch from destroying records. A batch with a valid checksum is quarantined if its leader epoch
// is not the expected one, and the expectation may be what is wrong.
type overwriteGuard struct {
	salvage *Salvager
	damaged *damagedLog
	// intact has the valid batches in the ranges to patch, in offset order.
	intact []salvage.Fingerprint
	// saved has the entries made so far: at most two for each defect.
	saved []difference
}

// guardOverwrites leaves out discarded batches, which conform has set aside.
func (w *DamageWatch) guardOverwrites(ctx context.Context, x *damagedLog, patched repair.Ranges) (*overwriteGuard, error) {
	g := &overwriteGuard{salvage: w.salvage, damaged: x}
	source, err := g.source()
	if err != nil {
		return nil, err
	}
	err = source.EachData(ctx, patched.Without(repair.Ranges(x.log.Discarded()).Union(nil)), func(batch record.Batch) error {
		g.intact = append(g.intact, salvage.FingerprintOf(batch))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return g, nil
}

func (g *overwriteGuard) source() (*salvage.Source, error) {
	log := g.damaged.log
	return salvage.NewSource(g.salvage.logDirectory(log.Disk(), log.ID().String()), nil)
}

// admit returns nil once the fetched batches, which begin at offset, may be written. If they differ from an intact
// batch, it sets the rest of the defect aside.
func (g *overwriteGuard) admit(ctx context.Context, defect engine.Defect, offset int64, fetched engine.PatchBatches) error {
	d, err := g.unsaved(defect, offset, fetched)
	if err != nil || d == nil {
		return err
	}
	source, err := g.source()
	if err != nil {
		return err
	}
	x := g.damaged
	request := salvage.Request{Topic: x.Topic, TopicID: x.topic.ID, Partition: x.Partition, Log: meta.LogID(x.log.ID()),
		From: d.From, Reason: d.reason(salvage.ReasonDivergence), Accepted: d.accepted}
	if _, err := g.salvage.Store.AddBelow(ctx, x.log.Disk(), request, d.To, source); err != nil {
		return err
	}
	g.saved = append(g.saved, *d)
	return nil
}

// unsaved returns what admit must set aside, or nil. An accepted entry does not cover an unexplained difference.
func (g *overwriteGuard) unsaved(defect engine.Defect, offset int64, fetched engine.PatchBatches) (d *difference, err error) {
	end, err := endOfBatches(fetched.Batches, offset)
	if err != nil {
		return nil, err
	}
	x, cursor := g.damaged, batchCursor{PatchBatches: fetched}
	intact := g.intact[:sort.Search(len(g.intact), func(i int) bool { return g.intact[i].From >= defect.To })]
	for i := sort.Search(len(intact), func(i int) bool { return intact[i].To > offset }); i < len(intact) && intact[i].From < end; i++ {
		own := intact[i]
		other, err := cursor.at(own.From)
		if err != nil {
			return nil, err
		}
		accepted := expectedDifference(x.partition(), own, other, fetched.Cleaned > 0 || x.readable.Cleaned > 0)
		covers := func(s difference) bool { return s.From <= own.From && own.To <= s.To && (accepted || !s.accepted) }
		if own.Equal(other) || slices.ContainsFunc(g.saved, covers) {
			continue
		}
		if d == nil {
			d = &difference{salvage.Range{From: own.From, To: intact[len(intact)-1].To}, true}
		}
		d.accepted = d.accepted && accepted
	}
	return d, nil
}
