package sim

import (
	"bytes"
	"slices"

	"ringlog/meta"
)

// checkTransition checks a new image of a cluster that never loses two replicas of a partition.
func (w *world) checkTransition(before *meta.Image) {
	delta := meta.Diff(before, w.image)
	for _, b := range delta.BrokersChanged {
		if delta.TopicsChanged = slices.Collect(w.image.Topics()); b.Fenced && !w.meter.stopped[b.ID] {
			w.violate(fencing, "healthy broker %d is fenced", b.ID)
		}
	}
	for _, topic := range delta.TopicsChanged {
		oldTopic, _ := before.TopicByID(topic.ID)
		for i := range topic.Partitions {
			switch p, old := &topic.Partitions[i], &oldTopic.Partitions[i]; {
			case len(p.ISR) < minISR || !slices.Contains(p.ISR, p.Leader):
				w.violate(liveness, "%s-%d has leader %d and ISR %v", topic.Name, i, p.Leader, p.ISR)
			case slices.ContainsFunc(p.ISR, func(id int32) bool { return !w.image.Alive(id) }):
				w.violate(fencing, "%s-%d has a fenced broker in its ISR %v", topic.Name, i, p.ISR)
			case !slices.Contains(old.ISR, p.Leader):
				w.violate(electable, "broker %d leads %s-%d, whose ISR was %v", p.Leader, topic.Name, i, old.ISR)
			case p.LeaderEpoch < old.LeaderEpoch || p.Leader != old.Leader && p.LeaderEpoch == old.LeaderEpoch:
				w.violate(oneLeader, "%s-%d goes from leader %d at epoch %d to %d at %d", topic.Name, i, old.Leader, old.LeaderEpoch, p.Leader, p.LeaderEpoch)
			}
		}
	}
}

// checkSameImages requires all running nodes to have the newest image.
func (w *world) checkSameImages() {
	want := meta.AppendImage(nil, w.image)
	var got []byte
	for _, h := range w.hosts {
		if h.process == nil {
			continue
		}
		if got = meta.AppendImage(got[:0], h.process.quorum.Image()); !bytes.Equal(got, want) {
			w.violate(metadata, "node %d differs at index %d", h.id, w.image.Index)
		}
	}
}
