package broker

import (
	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// growingMax bounds the partitions that are copied at once to reach their intended factor.
const growingMax = 32

// intend makes a topic that gets fewer than the wanted replicas grow as brokers join.
func (b *Broker) intend(topic *meta.NewTopic, wanted int16) {
	if topic.ReplicationFactor < wanted && b.Image().Clustered() {
		topic.Intend(wanted)
	}
}

// growReplicas starts the next additions of replicas, and reports whether there were any.
func (b *Broker) growReplicas(image *meta.Image) bool {
	command, short := image.PlanReplicaGrowth(growingMax)
	if len(command.Partitions) == 0 {
		return false
	}
	if _, err := b.node.ProposeChangeWithin(b.closing, node.ProposalTimeout, command); err != nil {
		b.node.LimitedLogger.Warn("cannot add replicas to topics that were created with too few; retrying", "error", err)
	} else {
		b.log.Info("adding replicas to topics that were created with too few", "partitions", len(command.Partitions), "waiting", short-len(command.Partitions))
	}
	return true
}

// PartitionsBelowFactor counts the partitions for which a broker is available to add an intended replica, and that are
// not being copied yet.
func (b *Broker) PartitionsBelowFactor() int {
	_, short := b.Image().PlanReplicaGrowth(0)
	return short
}
