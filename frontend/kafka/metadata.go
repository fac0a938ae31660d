package kafka

// Metadata (key 3): versions 0 to 13.
//
//	0    an empty list of topics is all of them
//	1    null is all topics, an empty list none; controller id, racks, internal topics
//	2    cluster id
//	4    topics are created on demand only if the request allows it
//	5    offline replicas (KIP-112)
//	7    leader epochs (KIP-320)
//	8    authorized operations, if asked for (KIP-430)
//	9    flexible
//	10   topic ids in the answer, and topics asked for by id (KIP-516): UNKNOWN_TOPIC_ID
//	11   no authorized operations of the cluster any more
//	12   null topic names
//	13   an error for the whole answer (KIP-1102)
//
// A topic that is created on demand is answered UNKNOWN_TOPIC_OR_PARTITION
// without partitions the first time, as Kafka's quorum controllers do; the client
// asks again until it is there. A client with a mutation quota gets LEADER_NOT_AVAILABLE instead.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// Authorized operations as bits 1<<code of Kafka's AclOperation: without an
// authorizer everybody may do everything that makes sense on the resource.
const (
	operationsNotAsked = -1 << 31
	// READ 3, WRITE 4, CREATE 5, DELETE 6, ALTER 7, DESCRIBE 8,
	// DESCRIBE_CONFIGS 10, ALTER_CONFIGS 11.
	topicOperations = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	// CREATE 5, ALTER 7, DESCRIBE 8, CLUSTER_ACTION 9, DESCRIBE_CONFIGS 10,
	// ALTER_CONFIGS 11, IDEMPOTENT_WRITE 12.
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
)

func metadata(_ context.Context, c *call, asked *kmsg.MetadataRequest, answer *kmsg.MetadataResponse) {
	image := c.session.protocol.broker.Image()
	for _, b := range image.Brokers() {
		if !c.listed(b) {
			continue
		}
		described := kmsg.NewMetadataResponseBroker()
		described.NodeID, described.Rack = b.ID, b.Rack
		described.Host, described.Port = c.session.address(b)
		answer.Brokers = append(answer.Brokers, described)
	}
	answer.ClusterID = kmsg.StringPtr(image.ClusterID)
	answer.ControllerID = c.controllerID(image)
	answer.AuthorizedOperations = operationsNotAsked
	if asked.IncludeClusterAuthorizedOperations {
		answer.AuthorizedOperations = clusterOperations
	}
	m := metadataAnswer{call: c, asked: asked, image: image}
	m.cutOff = c.session.cutOff.hidesLeadership(c.session.software.Load()) && c.session.protocol.broker.CutOff()
	asked.UnknownTags.Each(func(tag uint32, _ []byte) { m.withReplication = m.withReplication || tag == adminwire.DisputeTag })
	if asked.Topics == nil || asked.Version == 0 && len(asked.Topics) == 0 {
		answer.Topics = make([]kmsg.MetadataResponseTopic, 0, image.TopicCount())
		for topic := range image.Topics() {
			answer.Topics = append(answer.Topics, m.describe(topic))
		}
		return
	}
	seen := make(map[topicKey]bool, len(asked.Topics))
	for i := range asked.Topics {
		// Once each: a few bytes that name the same large topic again and again
		// must not make an answer of gigabytes.
		if key := keyOf(image, &asked.Topics[i]); !seen[key] {
			seen[key] = true
			answer.Topics = append(answer.Topics, m.find(&asked.Topics[i]))
		}
	}
}

// listed reports whether clients are told about a broker. A fenced broker lists itself until it shuts down, because
// clients reject an empty list. A broker that shuts down stays listed while it drains.
func (c *call) listed(b *meta.Broker) bool {
	self := c.session.protocol.broker
	return !b.Fenced || !b.Stopped && b.ID == self.NodeID() || self.Draining(b)
}

// controllerID is where clients send admin requests. Any broker can serve them, so it is this one during an election
// and under a dedicated controller.
func (c *call) controllerID(image *meta.Image) int32 {
	if b, ok := image.Broker(image.ControllerID); image.Clustered() && (!ok || b.Fenced) {
		return c.session.protocol.broker.NodeID()
	}
	return image.ControllerID
}

// topicKey is equal for entries that mean the same topic, by name or by id.
type topicKey struct {
	name string
	id   meta.TopicID
}

func keyOf(image *meta.Image, asked *kmsg.MetadataRequestTopic) topicKey {
	if topic, ok := image.TopicByID(asked.TopicID); ok {
		return topicKey{name: topic.Name}
	}
	key := topicKey{id: asked.TopicID}
	if asked.Topic != nil {
		key.name = *asked.Topic
	}
	return key
}

// metadataAnswer is one answer in the making.
type metadataAnswer struct {
	call  *call
	asked *kmsg.MetadataRequest
	image *meta.Image
	// withReplication says that the request has adminwire.DisputeTag.
	withReplication bool
	// cutOff reports no leader for the partitions that this broker leads with in-sync followers; see cut_off.go.
	cutOff bool
}

// find answers one topic that was asked for, by id if there is one.
func (m *metadataAnswer) find(asked *kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
	if id := meta.TopicID(asked.TopicID); !id.IsZero() {
		if topic, ok := m.image.TopicByID(id); ok {
			return m.describe(topic)
		}
		return m.refuse(asked, broker.ErrUnknownTopicID)
	}
	if asked.Topic == nil {
		return m.refuse(asked, meta.ErrInvalidTopicName)
	}
	if topic, ok := m.image.Topic(*asked.Topic); ok {
		return m.describe(topic)
	}
	return m.refuse(asked, m.maybeCreate(*asked.Topic))
}

// maybeCreate begins to create a topic that does not exist, if broker and
// client allow it, and returns what the client is told meanwhile.
func (m *metadataAnswer) maybeCreate(name string) error {
	if err := meta.CheckTopicName(name); err != nil {
		return err
	}
	if m.asked.Version >= 4 && !m.asked.AllowAutoTopicCreation {
		return broker.ErrUnknownTopic
	}
	client := m.call.mutations(0)
	client.Throttling = topicadmin.Reject // muting would stall the client's other topics
	err := client.AutoCreate(name)
	if errors.Is(err, security.ErrQuota) || err == nil && client.Security.HasQuota(security.MutationRate, client.ID) {
		return errCreationDelayed // also once it has started, since librdkafka accepts an unknown topic only at first
	}
	return cmp.Or(err, broker.ErrUnknownTopic)
}

func (m *metadataAnswer) refuse(asked *kmsg.MetadataRequestTopic, err error) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic, t.TopicID = asked.Topic, asked.TopicID
	t.ErrorCode = m.call.failed(err)
	t.AuthorizedOperations = operationsNotAsked
	return t
}

func (m *metadataAnswer) describe(topic *meta.Topic) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic, t.TopicID, t.IsInternal = &topic.Name, topic.ID, topic.Internal
	t.AuthorizedOperations = operationsNotAsked
	if m.asked.IncludeTopicAuthorizedOperations {
		t.AuthorizedOperations = topicOperations
	}
	t.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(topic.Partitions))
	for i := range topic.Partitions {
		from, to := &topic.Partitions[i], &t.Partitions[i]
		*to = kmsg.NewMetadataResponseTopicPartition()
		to.Partition, to.LeaderEpoch = from.ID, from.LeaderEpoch
		to.Replicas, to.ISR = from.Replicas, from.ISR
		to.Leader, to.OfflineReplicas, to.ErrorCode = reachable(m.image, from)
		if m.cutOff && to.Leader == m.call.session.protocol.broker.NodeID() && len(from.ISR) > 1 {
			to.Leader, to.ErrorCode = meta.NoLeader, kerr.LeaderNotAvailable.Code
		}
		if m.withReplication && (from.Disputed() || len(from.ISR) < len(from.Replicas)) {
			describeReplication(from, &to.UnknownTags)
		}
	}
	return t
}

// describeReplication responds to adminwire.DisputeTag.
func describeReplication(from *meta.Partition, to *kmsg.Tags) {
	var disputes []adminwire.Dispute
	for _, d := range from.Disputes {
		if d.Committed() {
			disputes = append(disputes, adminwire.Dispute{Broker: d.Broker, From: d.From, To: d.To - 1})
		}
	}
	if encoded, err := json.Marshal(disputes); err == nil && disputes != nil {
		to.Set(adminwire.DisputeTag, encoded)
	}
	if encoded, err := json.Marshal(adminwire.Replication{BelowMinISR: len(from.ISR) < int(from.MinISR), Established: len(from.Established())}); err == nil {
		to.Set(adminwire.ReplicationTag, encoded)
	}
}

// reachable returns what clients are told of where a partition is: its leader, the replicas on fenced brokers or
// offline disks, and the partition's error. A leader that is not registered or has lost its disk would send clients nowhere.
func reachable(image *meta.Image, partition *meta.Partition) (leader int32, offline []int32, code int16) {
	for _, id := range partition.Replicas {
		if !image.Alive(id) || image.OnOfflineDisk(partition, id) {
			offline = append(offline, id)
		}
	}
	if _, registered := image.Broker(partition.Leader); !registered || image.Leaderless(partition) {
		return meta.NoLeader, offline, kerr.LeaderNotAvailable.Code
	}
	return partition.Leader, offline, 0
}
