package gateway

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/frontend"
	"ringlog/frontend/security"
)

func TestRelayRestrictsReadOnlyCallersAndSurvivesPanics(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler),
		Relay: RelayOptions{NewSession: func(frontend.Conn) frontend.Session { panic("the frontend was reached") }}})
	defer g.Close()
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.AlterPartitionAssignments, kmsg.UpdateFeatures, kmsg.DescribeLogDirs} {
		for _, readOnly := range []bool{false, true} {
			want := errRelayPanicked
			if readOnly && key != kmsg.DescribeLogDirs {
				want = security.ErrReadOnly
			}
			request := relayRequest{Body: security.Delegation{ReadOnly: readOnly}, batches: [][]byte{{0, 0, 0, 2, 0, byte(key)}}}
			if _, err := g.serveRelay(t.Context(), request); !errors.Is(err, want) {
				t.Errorf("%s, read-only %t: got %v, want %v", key.Name(), readOnly, err, want)
			}
		}
	}
}
