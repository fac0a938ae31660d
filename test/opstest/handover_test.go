package opstest

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/testenv"
)

// The slow broker is next in line and in the ISR, but has not created its logs when the leader gets SIGTERM.
func TestShutdownDuringCreationKeepsAcknowledgedRecords(t *testing.T) {
	testenv.SoakOnly(t) // TestShutdownPassesOverAReplicaWithoutALog and TestShutdownHandsOverToTheMostCompleteReplica in package broker cover this
	t.Parallel()
	s := startSite(t, "broker.session.timeout.ms=60000", "replica.lag.time.max.ms=60000")
	slow := s.spare
	must(t, slow.Start(t.Context()))
	slow.Pause()

	avoidSlow := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == slow.Kafka {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})
	client := s.client(avoidSlow, kgo.UnknownTopicRetries(-1), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	topic := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1}
	for partition := range int32(4) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{1, 4, 2}})
	}
	creating, cancel := context.WithCancel(t.Context())
	defer cancel()
	go s.client(avoidSlow).Broker(1).Request(creating, &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	records := make([]*kgo.Record, 100)
	for i := range records {
		records[i] = kgo.StringRecord("acknowledged")
		records[i].Topic = "orders"
	}
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())

	must(t, s.Nodes[0].Stop())
	slow.Resume()
	s.fill("orders", 4, 1) // once these are committed, so is everything before them
	if got := strings.Count(s.run("consume orders --until end", ""), "acknowledged"); got != len(records) {
		t.Fatalf("%d of %d acknowledged records are left", got, len(records))
	}
}
