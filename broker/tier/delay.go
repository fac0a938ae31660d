package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// Nothing tells a block-level clone of a stopped cluster from the cluster itself after a reboot, or a copy from an
// original whose release leaves no markers. So after such a start, the segments in use are kept for a while even if
// a user deletes their records or shortens their retention.
// An original that returns in that time reports a mismatch, and its
// takeover sets aside the segments that it can no longer serve. It also stores a delay without an end, so that the
// clone's deletions wait for the operator.
//
// Catalogues are not kept: outdated metadata is recognized by the absence of the catalogue that it names.
//
// A restart hold lets no segment expire if the broker started with a shorter default retention than the cluster last
// had. A hold that was placed below feature level 4 stores no retention and cannot notice a shorter default. Each
// leader then uses the retention with which it started, and one that started after the hold was placed lets none
// expire. A segment that a hold has kept once, or whose deletion was interrupted, stays until the hold ends.

const (
	delayName     = "delay-%020d-%016x-%d"
	deletionDelay = 7 * 24 * time.Hour
	// endless is the end of a delay that only a release removes.
	endless = math.MaxInt64
)

// delay is a hold that ends by itself, and covers only segments.
type delay struct {
	object      objstore.Object
	untilMillis int64
	nonces      []uint64    // sorted
	retention   []retention // see delay_retention.go
}

func (d delay) covers(id objectID) bool {
	_, found := slices.BinarySearch(d.nonces, id.Nonce)
	return found && id.Base >= 0
}

func (h *holds) delayed(id objectID) bool {
	return slices.ContainsFunc(h.delays, func(d delay) bool { return d.covers(id) })
}

func (h *holds) delayedUntilMillis() (last int64) {
	for _, d := range h.delays {
		if d.untilMillis != endless {
			last = max(last, d.untilMillis)
		}
	}
	return last
}

func (d delay) isEndless() bool { return d.untilMillis == endless }

func (o *owner) needsDelay() bool {
	return !o.place.settled && o.options.Mount != 0 && !o.place.stayed()
}

// expectsDelay reports whether protectOriginal will store a delay when this broker claims the store.
func (o *owner) expectsDelay(image *meta.Image) bool {
	return o.needsDelay() && hasUsedStore(image) && !holdsClaim(image, o.options.NodeID) && !o.place.moved() && !o.place.elsewhere
}

// delayDeletions stores a delay, unless this directory is known to be the one that last used the store. It leaves out
// what only an earlier delay keeps, so frequent restarts keep nothing for ever.
func (o *owner) delayDeletions(ctx context.Context) error {
	if !o.needsDelay() {
		o.place.settled = true
		return nil
	}
	served, err := o.servedSegments(ctx, o.options.Image())
	if err != nil {
		return err
	}
	ordinary, err := o.ordinaryRetention(ctx)
	if err != nil {
		return err
	}
	nonces := noncesOf(slices.Collect(maps.Keys(served)))
	if s := o.options.Image().RemoteStore(); s.Claimed() && len(nonces) > 0 {
		nonces = append(nonces, s.Claim.Nonce) // see mayBeOriginal
	}
	err = o.addDelay(ctx, nonces, ordinary...)
	o.place.settled = err == nil
	return err
}

// mayBeOriginal reports whether the store's other owner may be a clone of this cluster that has placed no lasting hold.
func (o *owner) mayBeOriginal(image *meta.Image) bool {
	p, s := &o.place, image.RemoteStore()
	if p.mount.replaced() && !p.moved() && !p.elsewhere {
		return true
	}
	// If this cluster had left no markers, those in the store prove nothing. But a delay names the claim that it followed.
	return p.mount.replaced() && slices.ContainsFunc(o.holds.Load().delays, func(d delay) bool {
		return !s.Claimed() || slices.Contains(d.nonces, s.Claim.Nonce)
	})
}

// defendSegments keeps another owner of the store from deleting the segments that this cluster may use. It waits for
// the mismatch to last, because a rebooted broker whose metadata is still catching up finds one too.
func (o *owner) defendSegments(ctx context.Context, image *meta.Image, now time.Time) error {
	mismatch := o.Mismatch()
	taken := errors.Is(mismatch, errOtherOwner) || errors.Is(mismatch, errNoCatalogue) && !image.RemoteStore().Claimed()
	if !taken {
		o.place.defended, o.place.takenSince = false, time.Time{}
		return nil
	}
	o.place.takenSince = cmp.Or(o.place.takenSince, now)
	if o.place.defended || now.Sub(o.place.takenSince) < startPeriods*o.period || !o.mayBeOriginal(image) {
		return nil
	}
	objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
	if err != nil {
		return err
	}
	var segments []objectID
	for _, object := range objects {
		if id, ok := parseObject(object); ok && id.Base >= 0 && id.Version <= image.RemoteLog(id.Topic, id.Partition).Version && !discarded(image, id) {
			segments = append(segments, id)
		}
	}
	err = o.addEndlessDelay(ctx, noncesOf(segments))
	o.place.defended = err == nil
	return err
}

// addEndlessDelay leaves out what is held for good already.
func (t *Tier) addEndlessDelay(ctx context.Context, nonces []uint64) error {
	h, err := t.loadHolds(ctx)
	if err != nil {
		return err
	}
	nonces = slices.DeleteFunc(nonces, func(nonce uint64) bool {
		id := objectID{Nonce: nonce}
		return h.covers(id) || slices.ContainsFunc(h.delays, func(d delay) bool { return d.isEndless() && d.covers(id) })
	})
	if len(nonces) == 0 {
		return nil
	}
	if err := t.putDelay(ctx, endless, heldForCopy, nonces); err != nil {
		return err
	}
	t.logHold(heldForCopy, len(h.segments))
	_, err = t.loadHolds(ctx)
	return err
}

func (t *Tier) putDelay(ctx context.Context, untilMillis int64, reason holdReason, nonces []uint64, ordinary ...retention) error {
	name := func(bytes int) string { return fmt.Sprintf(delayName, untilMillis, rand.Uint64(), bytes) }
	return t.putHold(ctx, name, retentionVersion, hold{reasons: []holdReason{reason}, nonces: sortedSet(nonces, nil)}, ordinary...)
}

func noncesOf(segments []objectID) (nonces []uint64) {
	for _, id := range segments {
		nonces = append(nonces, id.Nonce)
	}
	return sortedSet(nonces, nil)
}

// delayUnknownCommits takes objects of a store without a claim. A catalogue among them that the metadata does not name
// is that of an abandoned commit, or of another copy of the cluster. The segments of its partition are then delayed.
func (t *Tier) delayUnknownCommits(ctx context.Context, objects []objstore.Object) error {
	image := t.options.Image()
	if image.RemoteStore().Claimed() {
		return nil
	}
	objects, err := t.withoutHeld(ctx, slices.Clone(objects))
	if err != nil {
		return err
	}
	var segments []objectID
	unknown := map[partitionKey]bool{}
	for _, object := range objects {
		if id, ok := parseObject(object); ok && id.Base >= 0 {
			segments = append(segments, id)
		} else if ok && id.Nonce != image.RemoteLog(id.Topic, id.Partition).Nonce {
			unknown[partitionKey{id.Topic, id.Partition}] = true
		}
	}
	return t.addDelay(ctx, noncesOf(slices.DeleteFunc(segments, func(id objectID) bool { return !unknown[partitionKey{id.Topic, id.Partition}] })))
}

func (t *Tier) addDelay(ctx context.Context, nonces []uint64, ordinary ...retention) error {
	if len(nonces) == 0 {
		return nil
	}
	until := time.UnixMilli(t.options.NowMillis()).Add(deletionDelay)
	if err := t.putDelay(ctx, until.UnixMilli(), heldForRestart, nonces, ordinary...); err != nil {
		return err
	}
	t.options.Logger.Info("delaying the deletion of segments in tiered storage, in case this cluster is a copy; see ringlog tier held", "until", until.UTC())
	return nil
}

// endDelays removes the delays that are over. The leaders then delete the unused segments of their partitions.
func (o *owner) endDelays(ctx context.Context) error {
	nowMillis := o.options.expiryMillis()
	over := func(d delay) bool { return d.untilMillis <= nowMillis }
	if !controls(o.options.Image(), o.options.NodeID) || !slices.ContainsFunc(o.holds.Load().delays, over) {
		return nil
	}
	objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
	if err == nil {
		err = o.checkClaim(ctx)
	}
	if err != nil {
		return err
	}
	h, err := o.loadHolds(ctx)
	if err != nil || h.damage != nil {
		return err
	}
	image, rest := o.options.Image(), holds{hold: h.hold, delays: slices.DeleteFunc(slices.Clone(h.delays), over)}
	objects = slices.DeleteFunc(objects, func(object objstore.Object) bool {
		id, ok := parseObject(object)
		_, exists := image.TopicByID(id.Topic)
		return !ok || exists || !h.delayed(id) || rest.exempts(object)
	})
	if err := o.deleteAll(ctx, objects); err != nil {
		return err
	}
	var ended []objstore.Object
	for _, d := range h.delays {
		if over(d) {
			ended = append(ended, d.object)
		}
	}
	return o.deleteAll(ctx, ended)
}
