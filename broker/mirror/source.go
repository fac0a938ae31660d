package mirror

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/auth/tlsconn"
	"ringlog/meta"
)

const (
	dialTimeout    = 5 * time.Second
	requestTimeout = 15 * time.Second
	// responseBytesMax admits the largest batch that a log can hold.
	responseBytesMax = 160 << 20
)

var (
	errOtherCluster = errors.New("another cluster responds at the source's address")
	errDeleted      = errors.New("the topic no longer exists at the source")
	errRecreated    = errors.New("the topic was deleted and created again at the source")
	errNotListed    = errors.New("the source's response lacks the partition")
	errUnreachable  = errors.New("no response from the source")
)

// source is a connection to the cluster that a mirror copies.
type source struct {
	*kgo.Client
	clusterID string // "" accepts any
}

// dial prepares a client, which connects at its first request.
func dial(m *meta.Mirror, file clientFile) (*source, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(m.Source...), kgo.ClientID("ringlog-mirror-" + m.Name), kgo.DisableClientMetrics(),
		kgo.RequestTimeoutOverhead(requestTimeout), kgo.RequestRetries(3), kgo.BrokerMaxReadBytes(responseBytesMax),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause / 2 }), kgo.MetadataMinAge(retryPause),
	}
	auth, err := file.load()
	if err != nil {
		return nil, err
	}
	if file.path != "" {
		options = append(options, kgo.SeedBrokers(file.seeds...))
	}
	if auth.SASL != nil {
		options = append(options, kgo.SASL(auth.SASL))
	}
	options = append(options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		plain := &net.Dialer{Timeout: dialTimeout}
		if auth.TLS == nil {
			return plain.DialContext(ctx, network, address)
		}
		return (&tls.Dialer{NetDialer: plain, Config: tlsconn.ForAddress(auth.DialTLS(), address)}).DialContext(ctx, network, address)
	}))
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	return &source{client, m.SourceClusterID}, nil
}

// unreachable marks the error of a whole request, unless a broker sent it.
func unreachable(err error) error {
	if _, responded := errors.AsType[*kerr.Error](err); responded || err == nil {
		return err
	}
	return fmt.Errorf("%w: %w", errUnreachable, err)
}

// catalog is the source's metadata.
type catalog struct {
	clusterID string
	topics    map[string]*kmsg.MetadataResponseTopic
}

// describe fetches the metadata of the named topics, or of all if names is nil.
func (s *source) describe(ctx context.Context, names []string) (catalog, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	if names != nil {
		request.Topics = make([]kmsg.MetadataRequestTopic, len(names))
	}
	for i := range names {
		request.Topics[i].Topic = &names[i]
	}
	response, err := request.RequestWith(ctx, s)
	if err != nil {
		return catalog{}, unreachable(err)
	}
	c := catalog{topics: make(map[string]*kmsg.MetadataResponseTopic, len(response.Topics))}
	if response.ClusterID != nil {
		c.clusterID = *response.ClusterID
	}
	if s.clusterID != "" && c.clusterID != s.clusterID {
		return catalog{}, fmt.Errorf("%w: its id is %q, not %q", errOtherCluster, c.clusterID, s.clusterID)
	}
	for i := range response.Topics {
		if topic := &response.Topics[i]; topic.Topic != nil {
			c.topics[*topic.Topic] = topic
		}
	}
	return c, nil
}

// find returns the topic that was mirrored under that name and id.
func (c catalog) find(name string, id meta.TopicID) (*kmsg.MetadataResponseTopic, error) {
	switch topic := c.topics[name]; {
	case topic == nil || topic.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, errDeleted
	case topic.ErrorCode != 0:
		return nil, kerr.ErrorForCode(topic.ErrorCode)
	case !id.IsZero() && topic.TopicID != id:
		return nil, errRecreated
	default:
		return topic, nil
	}
}

// fetchByName is a Fetch in a version that has topic names. Kafka offers the later versions even if its
// inter.broker.protocol.version gives topics no ids.
type fetchByName struct{ *kmsg.FetchRequest }

// MaxVersion implements kmsg.Request.
func (fetchByName) MaxVersion() int16 { return 12 }

// fetch sends a Fetch to one broker, after any pause that its last response has asked for.
func (s *source) fetch(ctx context.Context, node int32, fetch *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var request kmsg.Request = fetch
	if slices.ContainsFunc(fetch.Topics, func(t kmsg.FetchRequestTopic) bool { return meta.TopicID(t.TopicID).IsZero() }) {
		request = fetchByName{fetch}
	}
	received, err := s.Broker(int(node)).Request(ctx, request)
	if err != nil {
		return nil, unreachable(err)
	}
	response := received.(*kmsg.FetchResponse)
	return response, kerr.ErrorForCode(response.ErrorCode)
}

// partitionName names a partition in both clusters.
type partitionName struct {
	topic     string
	partition int32
}

func (n partitionName) String() string { return fmt.Sprintf("%s-%d", n.topic, n.partition) }

// Timestamps and isolation levels of ListOffsets.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

// listedOffset is the result for one partition of ListOffsets or OffsetForLeaderEpoch.
type listedOffset struct {
	offset int64
	epoch  int32
	err    error
}

// listedOffsets has no entry for a partition that the response left out.
type listedOffsets map[partitionName]listedOffset

func (l listedOffsets) get(name partitionName) listedOffset {
	if listed, ok := l[name]; ok {
		return listed
	}
	return listedOffset{err: errNotListed}
}

// listOffsets asks for one offset of each partition, from leaders of the given epochs.
func listOffsets(ctx context.Context, to kmsg.Requestor, epochs map[partitionName]int32, timestamp int64, isolation int8) (listedOffsets, error) {
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for name, epoch := range epochs {
		byTopic[name.topic] = append(byTopic[name.topic],
			kmsg.ListOffsetsRequestTopicPartition{Partition: name.partition, CurrentLeaderEpoch: epoch, Timestamp: timestamp, MaxNumOffsets: 1})
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel, request.TimeoutMillis = isolation, int32(requestTimeout.Milliseconds())
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, unreachable(err)
	}
	listed := make(listedOffsets, len(epochs))
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if p.Offset >= 0 || p.ErrorCode != 0 {
				listed[partitionName{topic.Topic, p.Partition}] = listedOffset{offset: p.Offset, err: kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return listed, nil
}

// epochEnds sends OffsetForLeaderEpoch, unless there is nothing to ask.
func epochEnds(ctx context.Context, to kmsg.Requestor, byTopic map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition) (listedOffsets, error) {
	if len(byTopic) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrOffsetForLeaderEpochRequest()
	request.ReplicaID = -1
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, unreachable(err)
	}
	listed := listedOffsets{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			listed[partitionName{topic.Topic, p.Partition}] = listedOffset{p.EndOffset, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return listed, nil
}
