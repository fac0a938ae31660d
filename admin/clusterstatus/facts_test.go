package clusterstatus

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// A broker that responds to the first request and then runs out of time has not reported that it is healthy.
func TestBrokerThatStopsRespondingHasUnknownHealth(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for level, partial := range map[int16]bool{0: true, 1: false, 3: true} {
		b := Broker{SupportedLevel: level}
		if b.readFacts(ended, &timedBroker{broker: client.SeedBrokers()[0], timeout: time.Hour}); b.facts.Partial != partial {
			t.Errorf("level %d: partial %t", level, b.facts.Partial)
		}
	}
}

func TestProblemsHaveTheRemedyOfADispute(t *testing.T) {
	s := Status{UnderReplicated: []Partition{{Topic: "orders", Replicas: []int32{1, 2}, InSync: []int32{1}, Disputes: []adminwire.Dispute{{Broker: 2}}}}}
	if s.judge(health.Facts{}); len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "ringlog cluster elect --unclean orders") {
		t.Errorf("%q", s.Problems)
	}
}
