package kafka

import (
	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// debuggingReplicaID in Fetch or ListOffsets addresses the replica on this broker, whether or not it leads.
const debuggingReplicaID = -2

// rejectReplica fails every partition of a fetch that has a replica id. Followers have links of their own, so the
// sender gets Kafka's response to a broker that is not a follower.
func (c *fetchCall) rejectReplica() {
	s := c.session.security
	denied := s.Enforcing() && s.CheckCluster(meta.OpClusterAction) != nil
	for i := range c.fetch.Parts {
		switch part := &c.fetch.Parts[i]; {
		case denied:
			part.Topic, part.Err = nil, security.ErrTopicDenied
		case part.Err == nil:
			part.Err = notFollower(part)
		}
	}
}

func notFollower(part *broker.FetchPart) error {
	switch partition, ok := part.Topic.Partition(part.Partition); {
	case !ok:
		return broker.ErrUnknownPartition
	case part.LeaderEpoch < 0:
		return errReplicaFetch
	case part.LeaderEpoch < partition.LeaderEpoch:
		return broker.ErrFencedLeaderEpoch
	}
	return broker.ErrUnknownLeaderEpoch
}
