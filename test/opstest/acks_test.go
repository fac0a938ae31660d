package opstest

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type disconnects struct{ atomic.Bool }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Store(true) }

// Only a closed connection tells an acks=0 producer that the leader has changed.
func TestAcksNoneFollowsTheLeader(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 1)
	var closed disconnects
	client := s.client(kgo.WithHooks(&closed), kgo.ConnIdleTimeout(10*time.Minute),
		kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite(), kgo.MetadataMaxAge(time.Hour))
	for _, replicas := range [][]int32{{2, 3, 1}, {3, 1, 2}} {
		s.assign("orders", replicas...)
		s.run("cluster elect", "orders-0: elected")
		value := fmt.Sprint("leader", replicas[0])
		s.awaitCommand(value, func(ctx context.Context) error {
			if closed.Swap(false) { // franz-go only reconnects
				client.ForceMetadataRefresh()
			}
			client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)})
			if stored := s.run("consume orders --until end", ""); !strings.Contains(stored, value) {
				return fmt.Errorf("the topic holds %q", stored)
			}
			return nil
		})
	}
}

func TestRelaxedTopicSurvivesKillsOfAllNodes(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 3, "flush.messages=1000000", "flush.ms=600000")
	verify := s.load("orders")
	s.eventually("consume orders --until end", "00000020")
	s.Kill()
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	verify()
}
