package controller

import (
	"slices"
	"time"

	"ringlog/meta"
)

// isrRemoval takes a silent broker out of the ISRs that have another responsive replica, on behalf of their leaders.
// It cannot be withdrawn, so the broker gets no short lease until each change is applied or stale.
type isrRemoval map[int32][]meta.ISRChange // by leader

// planRemoval also reports whether the removal covers all of the broker's ISRs, so that it can be fenced instead.
// A short pause justifies neither an offline partition nor the election of a replica that is out of sync.
// The removal is nil if it would move no leadership.
func (c *Controller) planRemoval(now time.Duration, image *meta.Image, silent int32) (removal isrRemoval, complete bool) {
	responsive := func(id int32) bool {
		b, ok := image.Broker(id)
		return ok && id != silent && !c.config.Witness.unsteady(now, b)
	}
	removal, complete = isrRemoval{}, true
	for topic, p := range image.Partitions() {
		if !slices.Contains(p.ISR, silent) {
			continue
		}
		if !slices.ContainsFunc(p.ISR, responsive) {
			complete = false
			continue
		}
		change := meta.ISRChange{Topic: topic.ID, Partition: p.ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
		for _, id := range p.ISR {
			if id != silent {
				change.ISR = append(change.ISR, meta.ISRMember{Broker: id})
			}
		}
		removal[p.Leader] = append(removal[p.Leader], change)
	}
	if removal[silent] == nil {
		return nil, false
	}
	return removal, complete
}

// continueRemovals returns the next command of a removal, and forgets the removals that have ended.
func (c *Controller) continueRemovals(image *meta.Image) (Decision, bool) {
	for _, b := range image.Brokers() {
		if removal := c.removals[b.ID]; removal != nil {
			if command, ok := removal.next(image); ok {
				return Decision{command, ReasonSilent}, true
			}
			delete(c.removals, b.ID)
		}
	}
	return Decision{}, false
}

// next returns changes that can still take effect.
func (r isrRemoval) next(image *meta.Image) (meta.AlterPartitions, bool) {
	for _, leader := range image.Brokers() {
		command := meta.AlterPartitions{Broker: leader.ID, BrokerEpoch: leader.Epoch}
		for _, change := range r[leader.ID] {
			topic, ok := image.TopicByID(change.Topic)
			if ok && topic.Partitions[change.Partition].PartitionEpoch == change.PartitionEpoch && len(command.Changes) < electionsMax {
				command.Changes = append(command.Changes, change)
			}
		}
		if len(command.Changes) > 0 {
			return command, true
		}
	}
	return meta.AlterPartitions{}, false
}
