package tier

import (
	"context"
	"slices"

	"ringlog/broker/tier/objstore"
)

// A delay is only worth a warning once it keeps a segment that would have been deleted. A broker remembers that when it
// skips a deletion. After a restart, the leaders' sweeps and findKeptOfDeletedTopics find such segments again.

// noteKept takes objects that no partition uses.
func (t *Tier) noteKept(h *holds, unused ...objstore.Object) {
	for _, d := range h.delays {
		covered := func(object objstore.Object) bool { id, ok := parseObject(object); return ok && d.covers(id) }
		if !d.isEndless() && slices.ContainsFunc(unused, covered) {
			t.mu.Lock()
			t.keptUntilMillis = max(t.keptUntilMillis, d.untilMillis)
			t.mu.Unlock()
		}
	}
}

// findKeptOfDeletedTopics lists the store once after this broker has become the controller, if there is a delay.
func (o *owner) findKeptOfDeletedTopics(ctx context.Context) error {
	h := o.holds.Load()
	wanted := controls(o.options.Image(), o.options.NodeID) && h.delayedUntilMillis() > 0
	if o.searchedKept = o.searchedKept && wanted; o.searchedKept || !wanted {
		return nil
	}
	objects, err := o.options.Store.List(ctx, o.options.ClusterID+"/")
	if err != nil {
		return err
	}
	image := o.options.Image()
	o.noteKept(h, slices.DeleteFunc(objects, func(object objstore.Object) bool {
		id, _ := parseObject(object)
		_, exists := image.TopicByID(id.Topic)
		return exists
	})...)
	o.searchedKept = true
	return nil
}

// Delays returns when the last delay ends, and the last one that this broker has seen keep an unused segment. Each is 0
// if there is none. The first is an estimate while the cluster has yet to store its delay. It does not block.
func (t *Tier) Delays() (untilMillis, keptUntilMillis int64) {
	due := t.delayDue.Load() // first, because it is cleared after the delay is listed
	h := t.holds.Load()
	if untilMillis = h.delayedUntilMillis(); due {
		untilMillis = t.options.NowMillis() + deletionDelay.Milliseconds()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.ContainsFunc(h.delays, func(d delay) bool { return d.untilMillis == t.keptUntilMillis }) {
		return untilMillis, 0
	}
	return untilMillis, t.keptUntilMillis
}
