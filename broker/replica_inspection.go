package broker

// Diagnostic tools may address any replica of a partition, as in Kafka.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine"
)

var errStaleTransactions = fmt.Errorf("%w: this replica is out of sync, so its open transactions may have ended; ask the leader", ErrNotLeader)

// replicaLog is Node.LeaderLog for a leader or a follower.
func (b *Broker) replicaLog(topic *Topic, partition, leaderEpoch int32) (*engine.Log, error) {
	log, err := b.node.LeaderLog(topic, partition, leaderEpoch)
	if errors.Is(err, ErrNotLeader) && b.node.Hosts(&topic.Partitions[partition]) {
		return topic.OnlineLog(partition)
	}
	return log, err
}

// readableReplicaLog is replicaLog for reading records. A follower that has not matched its log with the current leader's
// may hold records that an unclean election has dropped. One without a lease may have missed that election, or an ACL change.
func (b *Broker) readableReplicaLog(topic *Topic, partition, leaderEpoch int32) (*engine.Log, error) {
	log, err := b.replicaLog(topic, partition, leaderEpoch)
	if err != nil || topic.Partitions[partition].Leader == b.options.NodeID {
		return log, err
	}
	role, cluster := log.State().Role, b.options.Cluster
	if !role.Matched || role.Epoch != topic.Partitions[partition].LeaderEpoch || cluster == nil || !cluster.LeaseValid() {
		return nil, ErrNotLeader
	}
	return log, nil
}

// ListReplicaOffset is ListOffset on this broker's replica, which may be a follower. TimestampLatest gives the log end offset.
func (b *Broker) ListReplicaOffset(ctx context.Context, topic *Topic, partition, leaderEpoch int32, timestamp int64) (ListedOffset, error) {
	log, err := b.replicaLog(topic, partition, leaderEpoch)
	if err != nil {
		return noOffset, err
	}
	found, err := b.listOffsetIn(ctx, log, topic, partition, timestamp)
	if err == nil && timestamp == TimestampLatest {
		found.Offset = log.Frontiers().Next
	}
	return found, err
}

// ReplicaProducers is Producers on this broker's replica, which may be a follower. A follower that may be out of sync
// fails instead of reporting an open transaction: it may lack the marker, and the transaction would appear to hang.
func (b *Broker) ReplicaProducers(ctx context.Context, topic *Topic, partition int32) ([]ActiveProducer, error) {
	if _, err := b.replicaLog(topic, partition, LeaderEpochAny); err != nil {
		return nil, err
	}
	p, self, cluster := &topic.Partitions[partition], b.options.NodeID, b.options.Cluster
	current := p.Leader == self || slices.Contains(p.ISR, self) && cluster != nil && cluster.LeaseValid()
	producers, err := b.localProducers(ctx, topic, partition)
	if !current && slices.ContainsFunc(producers, func(p ActiveProducer) bool { return p.InTransaction }) {
		return nil, errStaleTransactions
	}
	return producers, err
}
