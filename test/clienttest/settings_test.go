package clienttest

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

func TestStorageSettingsChangeAtRunTime(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: strings.Fields("--set log.cleaner.backoff.ms=86400000 --set log.cleaner.io.max.bytes.per.second=0.001 " +
		"--set log.retention.check.interval.ms=50 --set log.roll.ms=100 --set log.cleanup.policy=compact --set log.cleaner.min.cleanable.ratio=0")})
	ctx := t.Context()
	var client *kgo.Client
	write := func(value string) {
		check(t, client.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte("key"), Value: []byte(strings.Repeat(value, 1000))}).FirstErr())
	}
	connect := func() {
		client = committedReader(t, "none", broker.Address)
		write("a")
	}
	set := func(name, value string, brokers ...int32) {
		altered, err := kadm.NewClient(client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, brokers...)
		check(t, err)
		check(t, altered[0].Err)
	}
	awaitCompaction := func(survivor int64) {
		check(t, devcluster.Await(ctx, "compaction", func(context.Context) error {
			if fetchBatches(t, broker.Address, "t", 11, 0)[0].BaseOffset() != survivor {
				return errors.New("the first record is not the newest")
			}
			return nil
		}))
	}
	_, err := kadm.NewClient(committedReader(t, "none", broker.Address)).CreateTopic(ctx, 1, 1, nil, "t")
	check(t, err)
	connect()
	write("b")
	set("log.cleaner.backoff.ms", "10", 1)
	set("log.cleaner.io.max.bytes.per.second", "1e9")
	awaitCompaction(1)

	broker.Stop()
	broker.Restart()
	connect()
	awaitCompaction(2)

	set("producer.id.expiration.ms", "1")
	connect() // a produce expires the older producers
	producers, err := kadm.NewClient(client).DescribeProducers(ctx, kadm.TopicsSet{"t": {0: {}}})
	if check(t, err); len(producers.SortedProducers()) != 1 {
		t.Errorf("want only the newest producer: %+v", producers.SortedProducers())
	}

	set("num.io.threads", "16")
	for _, brokers := range [][]int32{nil, {1}} {
		described, err := kadm.NewClient(client).DescribeBrokerConfigs(ctx, brokers...)
		check(t, err)
		if !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "num.io.threads" && c.MaybeValue() == "16" }) {
			t.Errorf("brokers %v do not describe num.io.threads", brokers)
		}
	}

	set("max.connections.per.ip.overrides", "127.0.0.1:0")
	check(t, devcluster.Await(ctx, "the address limit", func(context.Context) error {
		socket, err := net.Dial("tcp", broker.Address)
		if err != nil {
			return nil
		}
		defer socket.Close()
		if _, err := ringlogtest.Exchange[*kmsg.MetadataResponse](socket, &kmsg.MetadataRequest{Version: 8}); err == nil {
			return errors.New("a new connection is served")
		}
		return nil
	}))
}

// librdkafka closes its bootstrap connection while its first FindCoordinator creates the topic.
func TestDisconnectDuringInternalTopicCreationIsNoError(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	for kind, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		request := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "key", CoordinatorType: int8(kind)}
		check(t, devcluster.Await(t.Context(), topic, func(context.Context) error {
			socket, err := net.Dial("tcp", broker.Address)
			check(t, err)
			metadata, err := ringlogtest.Exchange[*kmsg.MetadataResponse](socket, &kmsg.MetadataRequest{Version: 8})
			check(t, err)
			_, err = socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1))
			if check(t, errors.Join(err, socket.Close())); len(metadata.Topics) <= kind {
				return errors.New("it does not exist")
			}
			return nil
		}))
	}
	if broker.Stop(); strings.Contains(broker.Log(), "ERROR") || strings.Contains(broker.Log(), "not ready in time") {
		t.Errorf("the log blames the broker:\n%s", broker.Log())
	}
}
