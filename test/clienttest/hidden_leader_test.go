package clienttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

// This checks the responses that move a Java or kafka-python producer off a cut-off broker. It needs no installed client.
func TestWhichProducersACutOffBrokerTellsOfNoLeader(t *testing.T) {
	const cut, java = 1, "apache-kafka-java"
	t.Parallel()
	var network peerproxy.Network
	cluster := startProxiedCluster(t, &network)
	client := committedReader(t, "none", cluster.Brokers()...)
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 3, nil, "words")
	check(t, err)
	leadEverything(t, kadm.NewClient(client), cut, 2, 3)
	for topic, replicas := range map[string][]int32{"unreplicated": {cut}, "elsewhere": {2, 3, cut}} {
		created, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		}}}).RequestWith(t.Context(), client)
		check(t, err)
		check(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	}
	check(t, cluster.AwaitInSync(t.Context()))

	// hidden returns the topics that this client sees without a leader after it has produced to a topic.
	hidden := func(software, topic string, want error) (topics []string) {
		t.Helper()
		check(t, devcluster.Await(t.Context(), "the result of a Produce", func(ctx context.Context) error {
			produced, metadata, err := produceThenMetadata(ctx, cluster.Brokers()[0], software, topic)
			if err != nil {
				return err
			}
			if got := kerr.ErrorForCode(produced.Topics[0].Partitions[0].ErrorCode); !errors.Is(got, want) {
				return fmt.Errorf("it is %v, not %v", got, want)
			}
			topics = nil
			for _, described := range metadata.Topics {
				if described.Partitions[0].Leader < 0 {
					topics = append(topics, *described.Topic)
				}
			}
			return nil
		}))
		return topics
	}
	if topics := hidden(java, "elsewhere", kerr.NotLeaderForPartition); topics != nil {
		t.Errorf("a connected broker reports no leader for %q", topics)
	}
	network.Cut(func(from, to int32) bool { return from == cut || to == cut })
	defer network.Cut(nil)
	for _, software := range []string{java, "kafka-python"} {
		check(t, devcluster.Await(t.Context(), "the broker to hide its leadership from "+software, func(context.Context) error {
			if topics := hidden(software, "words", kerr.NotLeaderForPartition); !slices.Equal(topics, []string{"words"}) {
				return fmt.Errorf("it reports no leader for %q", topics)
			}
			return nil
		}))
	}
	if topics := hidden("sarama", "words", kerr.NotLeaderForPartition); topics != nil {
		t.Errorf("another client is told of no leader for %q", topics)
	}
	if topics := hidden(java, "unreplicated", nil); topics != nil {
		t.Errorf("a producer whose batch was stored is told of no leader for %q", topics)
	}
}

// readOnly discards writes, so that Exchange reads the response to a request that was sent before.
type readOnly struct{ net.Conn }

func (readOnly) Write(bytes []byte) (int, error) { return len(bytes), nil }

// produceThenMetadata sends both requests at once on a new connection, as the named client.
func produceThenMetadata(ctx context.Context, address, software, topic string) (*kmsg.ProduceResponse, *kmsg.MetadataResponse, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, nil, err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	var builder record.Builder
	builder.Reset(record.BuilderOptions{})
	builder.Append(time.Now().UnixMilli(), nil, []byte("word"))
	batch, buildErr := builder.Build()
	produce := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	metadata, formatter := &kmsg.MetadataRequest{Version: 8}, kmsg.NewRequestFormatter()
	_, versionsErr := ringlogtest.Exchange[*kmsg.ApiVersionsResponse](socket, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
	_, writeErr := socket.Write(slices.Concat(formatter.AppendRequest(nil, produce, 1), formatter.AppendRequest(nil, metadata, 2)))
	produced, produceErr := ringlogtest.Exchange[*kmsg.ProduceResponse](readOnly{socket}, produce)
	described, metadataErr := ringlogtest.Exchange[*kmsg.MetadataResponse](readOnly{socket}, metadata)
	return produced, described, errors.Join(buildErr, versionsErr, writeErr, produceErr, metadataErr)
}
