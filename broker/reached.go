package broker

import (
	"time"

	"ringlog/broker/internal/node"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication/lostlogs"
)

// reachedInterval lets a partition take ten million records a second without outrunning its record in the metadata.
const reachedInterval = 5 * time.Second

// recordReached keeps meta.Partition.Reached near the ends of the logs that this broker leads.
func (b *Broker) recordReached() {
	for ; b.closing.Err() == nil; pacing.Sleep(b.closing, reachedInterval) {
		var command meta.RecordReached
		for topic, p := range b.node.Partitions() {
			log := topic.LocalLog(p.ID)
			if log != nil && p.Leader == b.options.NodeID && lostlogs.ShouldRecord(p, log.Frontiers().Next) {
				command.Partitions = append(command.Partitions, meta.PartitionOffset{Topic: topic.ID, Partition: p.ID, Offset: log.Frontiers().Next})
			}
		}
		if len(command.Partitions) > 0 {
			_, _ = b.node.ProposeWithin(b.closing, node.ProposalTimeout, command) // the next round repeats it
		}
	}
}
