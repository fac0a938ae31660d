package tier

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"ringlog/internal/tier/objstore"
)

// Nothing tells a block-level clone of a stopped cluster from the cluster itself after a reboot, or a copy from an
// original whose release leaves no markers. So after such a start, the segments in use are kept for a while even if
// retention or a user deletes their records. An original that returns in that time reports a mismatch, and its
// takeover sets aside the segments that it can no longer serve.
//
// Catalogues are not kept: outdated metadata is recognized by the absence of the catalogue that it names.

const (
	delayName     = "delay-%020d-%016x-%d"
	deletionDelay = 7 * 24 * time.Hour
)

// delay is a hold that ends by itself, and covers only segments.
type delay struct {
	object      objstore.Object
	untilMillis int64
	nonces      []uint64 // sorted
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
		last = max(last, d.untilMillis)
	}
	return last
}

// delayDeletions stores a delay, unless this directory is known to be the one that last used the store. It leaves out
// what only an earlier delay keeps, so frequent restarts keep nothing for ever.
func (o *owner) delayDeletions(ctx context.Context) error {
	if o.place.settled || o.options.Mount == 0 || o.place.mount.marked {
		o.place.settled = true
		return nil
	}
	served, err := o.servedSegments(ctx, o.options.Image())
	if err != nil {
		return err
	}
	if err := o.addDelay(ctx, slices.Collect(maps.Keys(served))); err != nil {
		return err
	}
	o.place.settled = true
	return nil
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
	return t.addDelay(ctx, slices.DeleteFunc(segments, func(id objectID) bool { return !unknown[partitionKey{id.Topic, id.Partition}] }))
}

func (t *Tier) addDelay(ctx context.Context, segments []objectID) error {
	if len(segments) == 0 {
		return nil
	}
	var nonces []uint64
	for _, id := range segments {
		nonces = append(nonces, id.Nonce)
	}
	until := time.UnixMilli(t.options.NowMillis()).Add(deletionDelay)
	name := func(bytes int) string { return fmt.Sprintf(delayName, until.UnixMilli(), rand.Uint64(), bytes) }
	if err := t.putHold(ctx, name, hold{reasons: []holdReason{heldForRestart}, nonces: sortedSet(nonces, nil)}); err != nil {
		return err
	}
	t.options.Logger.Info("delaying the deletion of segments in tiered storage, in case this cluster is a copy; see ringlog tier held", "segments", len(segments), "until", until.UTC())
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
