package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/broker"
)

// noPreferredReplica leaves the consumer where it is.
const noPreferredReplica = -1

// preferredReplica returns the broker that the consumer should read a part from (KIP-392).
//
// Unlike in Kafka, a follower rejects consumers while it is out of sync. Most clients return to the leader after that
// error, but old versions of librdkafka, such as 2.0.2, retry the follower for up to five minutes. They do follow a
// preferred replica, so the error names the leader as one. Clients that send a leader epoch do not need this.
func (c *fetchCall) preferredReplica(part *broker.FetchPart, errorCode int16) int32 {
	if part.Redirected {
		return part.PreferredReplica
	}
	rejected := errorCode == kerr.NotLeaderForPartition.Code || errorCode == kerr.KafkaStorageError.Code
	if !rejected || !c.hasRack || part.LeaderEpoch != broker.LeaderEpochAny || part.Topic == nil {
		return noPreferredReplica
	}
	p, ok := part.Topic.Partition(part.Partition)
	if !ok || p.Leader < 0 || p.Leader == c.session.protocol.broker.NodeID() {
		return noPreferredReplica
	}
	return p.Leader
}
