package kafka

// DescribeQuorum (key 55): versions 0 to 2.
//
//	0    leader, epoch, high watermark and voters of the metadata quorum (KIP-595)
//	1    when voters last fetched and were caught up (KIP-836): now for those that are, else -1
//	2    voters' directories and addresses, error messages (KIP-853)
//
// The quorum is etcd's raft, shown as the one partition that Kafka has for it: the term is the
// leader epoch, and entries are offsets. Learners are observers.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// metadataTopic is the name under which Kafka's tools ask for the quorum.
const metadataTopic = "__cluster_metadata"

// errNoQuorum is answered where no quorum can be described.
var errNoQuorum = errors.New("kafka: there is no metadata quorum to describe")

func describeQuorum(_ context.Context, c *call, asked *kmsg.DescribeQuorumRequest, answer *kmsg.DescribeQuorumResponse) {
	b := c.session.protocol.broker
	quorum, there := b.Quorum()
	if !there {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(errNoQuorum)
		return
	}
	for i := range asked.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = asked.Topics[i].Topic
		for _, partition := range asked.Topics[i].Partitions {
			topic.Partitions = append(topic.Partitions, c.describeQuorumPartition(&quorum, topic.Topic, partition.Partition))
		}
		answer.Topics = append(answer.Topics, topic)
	}
	image := b.Image()
	for _, id := range quorum.Voters {
		if listener, known := c.voterListener(image, id); known {
			node := kmsg.NewDescribeQuorumResponseNode()
			node.NodeID, node.Listeners = id, append(node.Listeners, listener)
			answer.Nodes = append(answer.Nodes, node)
		}
	}
	asked.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == adminwire.RolesTag {
			roles, _ := json.Marshal(quorum.Roles(image)) // plain data
			answer.UnknownTags.Set(tag, roles)
		}
	})
}

// voterListener returns the client address of a broker, or the peer address of a dedicated controller.
func (c *call) voterListener(image *meta.Image, id int32) (listener kmsg.DescribeQuorumResponseNodeListener, known bool) {
	if voter, registered := image.Broker(id); registered && !c.session.protocol.controllerEndpoint {
		host, port := c.session.address(voter)
		listener.Name, listener.Host, listener.Port = "PLAINTEXT", host, uint16(port)
		return listener, true
	}
	m, _ := image.Member(id)
	listener.Name = "CONTROLLER"
	listener.Host, listener.Port, known = peerAddress(m)
	return listener, known && (m.Role == meta.RoleController || c.session.protocol.controllerEndpoint)
}

func (c *call) describeQuorumPartition(quorum *broker.QuorumStatus, topic string, number int32) kmsg.DescribeQuorumResponseTopicPartition {
	partition := kmsg.NewDescribeQuorumResponseTopicPartition()
	partition.Partition = number
	if topic != metadataTopic || number != 0 {
		partition.ErrorCode, partition.ErrorMessage = c.answerTo(fmt.Errorf("%w: the only quorum partition is %s-0", broker.ErrUnknownPartition, metadataTopic))
		return partition
	}
	partition.LeaderID, partition.LeaderEpoch = quorum.LeaderID, int32(quorum.Term)
	partition.HighWatermark = int64(quorum.Committed) + 1
	for _, id := range quorum.Voters {
		partition.CurrentVoters = append(partition.CurrentVoters, c.describeQuorumMember(quorum, id))
	}
	for _, m := range c.session.protocol.broker.Image().Members() {
		if !slices.Contains(quorum.Voters, m.ID) {
			partition.Observers = append(partition.Observers, c.describeQuorumMember(quorum, m.ID))
		}
	}
	return partition
}

func (c *call) describeQuorumMember(quorum *broker.QuorumStatus, id int32) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	b := c.session.protocol.broker
	state := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	state.ReplicaID, state.LogEndOffset = id, -1
	matched, known := quorum.Matched[id]
	if known {
		state.LogEndOffset = int64(matched) + 1
	} else if id == b.NodeID() {
		state.LogEndOffset = int64(quorum.Applied) + 1
	}
	if id == quorum.LeaderID || known && matched >= quorum.Committed {
		now := b.Now()
		state.LastFetchTimestamp, state.LastCaughtUpTimestamp = now, now
	}
	if registered, ok := b.Image().Broker(id); ok {
		state.ReplicaDirectoryID = registered.DirectoryID
	} else if m, ok := b.Image().Member(id); ok {
		state.ReplicaDirectoryID = m.DirectoryID
	}
	return state
}
