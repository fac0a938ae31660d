package securitytest

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	native "ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func (f *fixture) nativeClient(user string) *native.Client {
	c := must(native.Dial(f.ctx, native.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: scramUser(user)}))
	f.Cleanup(c.Close)
	return c
}

func TestNativeClientAdministersWithinItsRights(t *testing.T) {
	t.Parallel()
	f := start(t, "delete.topic.enable=false")
	admin, alice := f.nativeClient("admin"), f.nativeClient("alice")
	check(admin.CreateTopic(f.ctx, "secret", native.TopicConfig{Partitions: 1}))
	must(admin.ResetOffsets(f.ctx, name, native.ResetConfig{Topics: []string{name, "secret"}, CreateGroup: true}))

	f.eachGrant(rights{group: meta.OpRead, topic: meta.OpRead}, func(granted rights, wantDenied bool) {
		if _, err := alice.ResetOffsets(f.ctx, name, native.ResetConfig{Topics: []string{name}}); errors.Is(err, native.ErrDenied) != wantDenied || !wantDenied && err != nil {
			t.Errorf("a reset with %v: %v", granted, err)
		}
	})
	if _, err := alice.ResetOffsets(f.ctx, name, native.ResetConfig{Topics: []string{name, "secret"}}); !errors.Is(err, native.ErrDenied) {
		t.Errorf("a reset of a hidden topic: %v", err)
	}

	f.grant(rights{group: meta.OpDescribe, topic: meta.OpDescribe})
	if got := must(alice.DescribeGroup(f.ctx, name)).Partitions; len(got) != 1 || got[0].Topic != name {
		t.Errorf("the description has %v", got)
	}
	must(must(admin.NewProducer(f.ctx, native.ProducerConfig{})).Produce(f.ctx, native.Record{Topic: "secret"}))
	member := must(admin.NewConsumer(f.ctx, native.ConsumerConfig{Group: name, Topics: []string{"secret"}}))
	defer member.Close(f.ctx)
	must(member.Poll(f.ctx))
	_, err := alice.DescribeGroup(f.ctx, name)
	_, byKafka := kadm.NewClient(f.client(f.sasl, f.as("alice"))).DescribeConsumerGroups(f.ctx, name)
	if !errors.Is(err, native.ErrDenied) || !errors.Is(byKafka, kerr.TopicAuthorizationFailed) {
		t.Errorf("a group that reads a hidden topic: %v, and by Kafka: %v", err, byKafka)
	}

	if err := alice.DeleteTopic(f.ctx, name); !errors.Is(err, native.ErrDenied) {
		t.Errorf("a deletion without Delete: %v", err)
	}
	if err := admin.DeleteTopic(f.ctx, name); !errors.Is(err, native.ErrDeletionDisabled) {
		t.Errorf("a deletion with delete.topic.enable=false: %v", err)
	}
	if entries := strings.Count(string(must(os.ReadFile(f.path("audit")))), `"operation":"DeleteTopics"`); entries != 2 {
		t.Errorf("%d audit entries name the deletions, want 2", entries)
	}
}

func TestNativeAdministrationRevealsNoHiddenTopic(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.grant(rights{group: meta.OpDescribe})
	for _, topic := range []string{name, "missing"} {
		for kind, request := range map[wire.Kind]wire.Message{
			wire.KindPrepareDelete: &wire.PrepareDelete{Name: topic},
			wire.KindDeleteTopic:   &wire.DeleteTopic{Name: topic, ID: [16]byte{1}},
		} {
			if h, _ := f.nativeCall(f.as("alice"), kind, request); h.Code != wire.CodeDenied {
				t.Errorf("kind %d for topic %s: code %d", kind, topic, h.Code)
			}
		}
	}

	check(f.admin.ProduceSync(f.ctx, kgo.StringRecord("x")).FirstErr())
	classic := f.client(f.sasl, f.as("admin"), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name))
	check(classic.CommitRecords(f.ctx, classic.PollFetches(f.ctx).Records()...))
	var described wire.Group
	check(f.connectAlice().call(wire.KindDescribeGroup, &wire.DescribeGroup{Group: name}, &described))
	if len(described.Members) != 1 || len(described.Members[0].Assigned)+len(described.Topics) > 0 {
		t.Errorf("a classic group that reads a hidden topic: %+v", described)
	}
}

func TestNativeCountOfDeadJobsOmitsHiddenTopics(t *testing.T) {
	t.Parallel()
	f := start(t)
	check(f.admin.ProduceSync(f.ctx, &kgo.Record{}).FirstErr())
	c := f.openQueue()
	defer c.Close()
	for len(c.acquire().Deliveries) == 0 {
		check(f.ctx.Err())
	}
	c.call(wire.KindAcknowledge, &wire.Acknowledge{Group: name, Records: []wire.Ack{{Partition: c.partition, Outcome: wire.Reject}}}, new(wire.Acknowledged))
	for partitions, granted := range []rights{{group: meta.OpRead}, {group: meta.OpRead, topic: meta.OpDescribe}} {
		f.grant(granted)
		var counts wire.DeadCounts
		check(f.connectAlice().call(wire.KindCountDead, &wire.CountDead{Group: name}, &counts))
		if len(counts.Partitions) != partitions {
			t.Errorf("with %v: %+v", granted, counts)
		}
	}
}
