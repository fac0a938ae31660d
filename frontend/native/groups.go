package native

import (
	"context"
	"net"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/assign"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func (c *call) findCoordinator(ctx context.Context, request *wire.FindCoordinator) (wire.Message, error) {
	if request.Type > wire.TransactionCoordinator {
		return nil, errUnknownVariant
	}
	find := c.broker.FindGroupCoordinator
	if request.Type == wire.TransactionCoordinator {
		find = c.broker.FindTransactionCoordinator
	}
	b, err := find(ctx, request.Key)
	if err != nil {
		return nil, err
	}
	return &wire.Broker{ID: b.ID, Address: b.Native}, nil
}

func (c *call) heartbeat(ctx context.Context, request *wire.Heartbeat) (wire.Message, error) {
	return c.heartbeatV2(ctx, &wire.HeartbeatV2{Heartbeat: *request})
}

// heartbeatV2 always passes the member's full state, so the coordinator always returns the full assignment.
func (c *call) heartbeatV2(ctx context.Context, request *wire.HeartbeatV2) (wire.Message, error) {
	host, _, _ := net.SplitHostPort(c.conn.RemoteAddr().String())
	m := request.Member
	heartbeat := &group.ConsumerHeartbeat{
		GroupID: m.Group, MemberID: m.ID, Epoch: m.Epoch, RebalanceTimeoutMillis: request.RebalanceTimeoutMillis,
		Names: request.Topics, Owned: byTopic(request.Owned), OwnedGiven: true, ClientID: c.clientID, ClientHost: "/" + host,
	}
	if c.header.Kind == wire.KindHeartbeatV2 {
		heartbeat.Regex = &request.Pattern
	}
	if request.InstanceID != "" {
		heartbeat.InstanceID = &request.InstanceID
	}
	result, err := broker.AskGroup[*group.ConsumerHeartbeatAnswer](ctx, c.broker, m.Group, heartbeat)
	if err != nil {
		return nil, err
	}
	response := &wire.Assignment{Epoch: result.Epoch, IntervalMillis: result.HeartbeatIntervalMillis}
	for _, topic := range result.Assignment {
		if request.Pattern != "" && c.hidden(topic.Topic) {
			continue
		}
		for _, number := range topic.Partitions {
			response.Partitions = append(response.Partitions, wire.Partition{Topic: topic.Topic, Number: number})
		}
	}
	return response, fenceIfGroupIsGone(m, result.Err)
}

func (c *call) groupSession(ctx context.Context, request *wire.DescribeGroup) (wire.Message, error) {
	result, err := broker.AskGroup[*group.ConsumerSession](ctx, c.broker, request.Group, &group.DescribeConsumerSession{GroupID: request.Group})
	if err != nil {
		return nil, err
	}
	return &wire.GroupSession{TimeoutMillis: result.TimeoutMillis}, nil
}

// hidden reports whether the principal must not learn of a topic.
func (c *call) hidden(id meta.TopicID) bool {
	topic, ok := c.broker.Image().TopicByID(id)
	return ok && !c.security.Allows(meta.OpDescribe, meta.ACLTopic, topic.Name)
}

func byTopic(partitions []wire.Partition) (topics []assign.TopicPartitions) {
	numbers := map[[16]byte][]int32{}
	for _, p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Number)
	}
	for id := range numbers {
		topics = append(topics, assign.TopicPartitions{Topic: id, Partitions: numbers[id]})
	}
	return topics
}

// topicName returns the name of a partition's topic, if the partition exists.
func topicName(image *meta.Image, p wire.Partition) (string, error) {
	if topic, ok := image.TopicByID(p.Topic); ok {
		if _, ok := topic.Partition(p.Number); ok {
			return topic.Name, nil
		}
	}
	return "", broker.ErrUnknownTopicID
}

func (c *call) commit(ctx context.Context, request *wire.GroupOffsets) (wire.Message, error) {
	return c.commitWith(request, func(commit *group.OffsetCommit) (*group.OffsetCommitted, error) {
		return broker.AskGroup[*group.OffsetCommitted](ctx, c.broker, commit.GroupID, commit)
	})
}

func (c *call) commitV2(ctx context.Context, request *wire.GroupOffsetsV2) (wire.Message, error) {
	_, err := c.commitWith(&request.GroupOffsets, func(commit *group.OffsetCommit) (*group.OffsetCommitted, error) {
		for i, epoch := range request.Epochs {
			commit.Topics[i].Partitions[0].LeaderEpoch = epoch
		}
		return broker.AskGroup[*group.OffsetCommitted](ctx, c.broker, commit.GroupID, commit)
	})
	return &wire.PositionsV2{Offsets: wire.Positions{Positions: request.Positions}, Epochs: request.Epochs}, err
}

// commitWith sets the codes of request.Positions and responds with them.
func (c *call) commitWith(request *wire.GroupOffsets, store func(*group.OffsetCommit) (*group.OffsetCommitted, error)) (wire.Message, error) {
	image, m := c.broker.Image(), request.Member
	commit := &group.OffsetCommit{GroupID: m.Group, MemberID: m.ID, Generation: m.Epoch, MemberEpochs: true, ImageIndex: image.Index, RetentionMillis: -1}
	for _, p := range request.Positions {
		name, err := topicName(image, p.Partition)
		commit.Topics = append(commit.Topics, group.OffsetCommitTopic{Topic: name, ID: p.Partition.Topic,
			Partitions: []group.OffsetCommitPartition{{Partition: p.Partition.Number, Offset: p.Offset, LeaderEpoch: -1, Err: err}}})
	}
	result, err := store(commit)
	if err != nil {
		return nil, fenceIfGroupIsGone(m, err)
	}
	for i, topic := range result.Topics {
		request.Positions[i].Code = codeOf(topic.Partitions[0].Err)
	}
	return &wire.Positions{Positions: request.Positions}, fenceIfGroupIsGone(m, result.Err)
}

func (c *call) committed(ctx context.Context, request *wire.GroupOffsets) (wire.Message, error) {
	_, err := c.committedV2(ctx, &wire.GroupOffsetsV2{GroupOffsets: *request, Epochs: make([]int32, len(request.Positions))})
	return &wire.Positions{Positions: request.Positions}, err
}

// committedV2 fills in request.Positions and request.Epochs and responds with them.
func (c *call) committedV2(ctx context.Context, request *wire.GroupOffsetsV2) (wire.Message, error) {
	image := c.broker.Image()
	fetch := &group.OffsetFetchGroup{GroupID: request.Member.Group, MemberEpoch: -1, RequireStable: true}
	for _, p := range request.Positions {
		name, err := topicName(image, p.Partition)
		fetch.Topics = append(fetch.Topics, group.OffsetFetchTopic{Topic: name, ID: p.Partition.Topic,
			Partitions: []group.OffsetFetchPartition{{Partition: p.Partition.Number, Err: err}}})
	}
	result, err := broker.AwaitGroup[*group.OffsetsFetched](ctx, c.broker.StartFetchOffsets(ctx, fetch))
	if err != nil {
		return nil, err
	}
	for i, topic := range result.Topics {
		request.Positions[i].Offset, request.Positions[i].Code = topic.Partitions[0].Offset, codeOf(topic.Partitions[0].Err)
		request.Epochs[i] = topic.Partitions[0].LeaderEpoch
	}
	return &wire.PositionsV2{Offsets: wire.Positions{Positions: request.Positions}, Epochs: request.Epochs}, result.Err
}
