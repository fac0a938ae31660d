package broker

import (
	"ringlog/broker/internal/lagwatch"
	"ringlog/broker/internal/node"
	"ringlog/internal/base/limits"
	"ringlog/meta"
)

// TableUses measures the bounded tables of the coordinators, the lag monitor and the metadata. lagSeriesMax is how many
// pairs of group and topic get metrics. It waits for no coordinator. REQUIRES: the broker was started.
func (b *Broker) TableUses(lagSeriesMax int) []limits.Use {
	needs := b.lag.Needs()
	uses := []limits.Use{
		b.coordinatorUse(meta.TransactionsTopic, limits.TransactionalIDs, b.txns.Runtime.Metrics().HeldBytes.Load(), node.ConfigInteger(b.options.Defaults, "ringlog.transactions.max.bytes")),
		b.coordinatorUse(meta.OffsetsTopic, limits.Groups, b.groups.runtime.NeededBytes(), b.options.GroupsBytesMax),
		{Table: limits.ShareSessions, Used: b.queues.Sessions(), Max: node.ConfigInteger(b.Defaults(), "group.share.max.share.sessions")},
		{Table: limits.LagSeries, Used: int64(needs.Series), Max: int64(lagSeriesMax)},
		{Table: limits.LagOffsets, Used: int64(needs.Offsets), Max: lagwatch.OffsetsMax},
		{Table: limits.LagUncommitted, Used: int64(needs.Uncommitted), Max: lagwatch.UncommittedMax},
		{Table: limits.LagQueues, Used: int64(needs.QueuePartitions), Max: lagwatch.OffsetsMax},
	}
	return append(uses, b.Image().TableUses(b.options.NodeID)...)
}

// coordinatorUse includes the partitions of a coordinator's topic that this broker would take over if one broker stopped, as
// in a rolling restart.
func (b *Broker) coordinatorUse(topicName string, table limits.Table, used, limit int64) limits.Use {
	use := limits.Use{Table: table, Used: used, Max: limit}
	if topic, ok := b.Image().Topic(topicName); ok {
		use.Takeover = topicTakeover(topic, b.options.NodeID, used)
	}
	return use
}

func topicTakeover(topic *meta.Topic, node int32, used int64) int64 {
	led, holders := 0, map[int32]bool{}
	for i := range topic.Partitions {
		p := &topic.Partitions[i]
		if p.Leader == node {
			led++
		}
		if len(p.Replicas) < 2 {
			continue // no broker can take it over
		}
		for _, id := range p.Replicas {
			holders[id] = true
		}
	}
	return takeover(used, int64(led), int64(len(topic.Partitions)), int64(len(holders)))
}

// takeover assumes that partitions are equally large and spread evenly.
func takeover(used, led, partitions, brokers int64) int64 {
	sampleTooSmall := 2*led*brokers < partitions // as after this broker's restart
	if brokers < 2 || sampleTooSmall {
		return 0
	}
	return max(used*partitions/(led*(brokers-1))-used, 0)
}
