package native

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/internal/base/overlap"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

// produceOverheadBytes is the size of a Produce frame without its batch.
const produceOverheadBytes = wire.HeaderBytes + 24

// describedPartitionBytes is the heap cost of one partition in a Metadata response.
const describedPartitionBytes = 16

func (c *call) metadata(ctx context.Context, request *wire.MetadataRequest) (wire.Message, error) {
	slices.Sort(request.Topics)
	names := slices.Compact(request.Topics)
	c.watch.add(names) // before reading the image, so that no change is missed
	image := c.broker.Image()
	partitions := 0
	for _, name := range names {
		if topic, ok := image.Topic(name); ok {
			partitions += len(topic.Partitions)
		}
	}
	if err := c.admit(ctx, partitions*describedPartitionBytes); err != nil {
		return nil, err
	}
	response := &wire.Metadata{ClusterID: image.ClusterID, Index: image.Index, Topics: make([]wire.Topic, len(names))}
	for _, b := range image.Brokers() {
		if !b.Fenced {
			response.Brokers = append(response.Brokers, wire.Broker{ID: b.ID, Address: b.Native})
		}
	}
	for i, name := range names {
		response.Topics[i] = c.describeTopic(image, name)
	}
	return response, nil
}

func (c *call) describeTopic(image *meta.Image, name string) wire.Topic {
	if err := c.security.Check(meta.OpDescribe, meta.ACLTopic, name); err != nil {
		return wire.Topic{Name: name, Code: codeOf(err)}
	}
	topic, err := c.broker.Topic([]byte(name))
	if _, ok := image.Topic(name); !ok { // a client takes a topic that is missing at the same index for deleted
		err = broker.ErrUnknownTopic
	}
	if err != nil {
		return wire.Topic{Name: name, Code: codeOf(cmp.Or(meta.CheckTopicName(name), err))}
	}
	leaders := make([]int32, len(topic.Partitions))
	for i := range leaders {
		if leaders[i] = topic.Partitions[i].Leader; image.Leaderless(&topic.Partitions[i]) {
			leaders[i] = meta.NoLeader
		}
	}
	limit := min(int(topic.Config.MessageBytesMax), c.protocol.options.FrameBytesMax-produceOverheadBytes)
	described := wire.Topic{Name: name, ID: topic.ID, BatchBytesMax: int32(limit), Leaders: leaders}
	if topic.Config.Compact {
		described.Compacted = 1
	}
	return described
}

func (c *call) createTopic(ctx context.Context, request *wire.CreateTopic) (wire.Message, error) {
	return c.createTopicV2(ctx, &wire.CreateTopicV2{CreateTopic: *request})
}

func (c *call) createTopicV2(ctx context.Context, request *wire.CreateTopicV2) (wire.Message, error) {
	spec := broker.TopicSpec{
		Name: request.Name, Partitions: request.Partitions, ReplicationFactor: request.ReplicationFactor,
		OnDemand: request.OnDemand != 0, Token: request.Token, Configs: map[string]string{},
	}
	for _, config := range request.Configs {
		spec.Configs[config.Name] = config.Value
	}
	defer c.announceThrottle()
	err := c.topicAdmin(c.security).Create(ctx, false, spec)[0].Err
	if errors.Is(err, meta.ErrTopicExists) {
		err = c.broker.AwaitOwnTopic(ctx, spec)
	}
	return &wire.Changed{Index: c.broker.Image().Index}, err
}

func (c *call) topicAdmin(access *security.Session) topicadmin.Client {
	options := &c.protocol.options
	return topicadmin.Client{
		Broker: c.broker, Security: access, ID: c.clientID, Throttling: topicadmin.RejectAndMute,
		AutoCreation: options.AutoCreateTopics, Deletion: options.DeleteTopics,
	}
}

func (c *call) listOffsets(ctx context.Context, request *wire.ListOffsets) (wire.Message, error) {
	if request.Isolation > wire.ReadCommitted {
		return nil, errUnknownVariant
	}
	ctx = c.broker.ShareConfirmation(ctx)
	overlap.Each(len(request.Positions), overlap.Reads, func(i int) {
		p := &request.Positions[i]
		offset, err := c.listOffset(ctx, p.Partition, p.Offset, request.Isolation)
		p.Offset, p.Code = offset, codeOf(err)
	})
	return &wire.Positions{Positions: request.Positions}, nil
}

// listOffset returns the end offset if no record is as recent as timestamp. It reads the end first, so
// that a record appended during the search is not skipped.
func (c *call) listOffset(ctx context.Context, p wire.Partition, timestamp int64, isolation uint8) (int64, error) {
	topic, err := c.topicFor(meta.OpDescribe, p.Topic)
	if err != nil {
		return -1, err
	}
	list := c.broker.ListOffset
	if isolation == wire.ReadCommitted {
		list = c.broker.ListStableOffset
	}
	if timestamp == broker.TimestampEarliest { // unlike the end, the start needs no confirmation from the followers
		start, err := c.broker.ListOffset(ctx, topic, p.Number, broker.LeaderEpochAny, timestamp)
		return start.Offset, err
	}
	end, err := list(ctx, topic, p.Number, broker.LeaderEpochAny, broker.TimestampLatest)
	if err != nil || timestamp == broker.TimestampLatest {
		return end.Offset, err
	}
	found, err := list(ctx, topic, p.Number, broker.LeaderEpochAny, timestamp)
	if found.Offset < 0 {
		found = end
	}
	return found.Offset, err
}
