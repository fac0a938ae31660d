package clusterstatus

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// distantBroker responds after a delay, with facts if it is asked for them.
type distantBroker struct {
	delay    time.Duration
	requests int
}

func (b *distantBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	b.requests++
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(b.delay):
	}
	response := request.ResponseKind()
	if facts, is := response.(*kmsg.ListPartitionReassignmentsResponse); is {
		facts.UnknownTags.Set(adminwire.HealthTag, []byte("{}"))
	}
	return response, nil
}

func TestEachRequestHasTheWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probe := func(remote *distantBroker) []health.Problem {
			b, broker := &Broker{ID: 1, State: Up}, &timedBroker{broker: remote, timeout: 10 * time.Second}
			b.readVersions(t.Context(), broker)
			b.readSettings(t.Context(), broker)
			b.readFacts(t.Context(), broker)
			s := Status{Brokers: []*Broker{b}}
			s.judge(health.Facts{})
			return s.Findings
		}
		if findings := probe(&distantBroker{delay: 9 * time.Second}); len(findings) > 0 {
			t.Errorf("a slow link has findings: %+v", findings)
		}
		hung := &distantBroker{delay: time.Hour}
		findings := probe(hung)
		if hung.requests != 1 || len(findings) != 1 || !strings.Contains(findings[0].Summary, "within 10s") || !strings.Contains(findings[0].Remedy, "--timeout") {
			t.Errorf("a broker that hangs got %d requests: %+v", hung.requests, findings)
		}
	})
}
