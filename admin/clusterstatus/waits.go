package clusterstatus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// waitReportTimeout bounds the delay that a seed on a dead host adds to a status. It grows with the time that the
// brokers which serve have taken to respond.
func (s *Status) waitReportTimeout() time.Duration {
	timeout := time.Second
	for _, b := range s.Brokers {
		timeout = max(timeout, 2*b.firstResponse)
	}
	return timeout
}

// fetchWaits asks the seeds that do not serve why their startup waits. It does not dial the registered address of a fenced
// broker, which may belong to another host by now.
func (s *Status) fetchWaits(ctx context.Context, like *kgo.Client, timeout time.Duration) []adminwire.StartupWait {
	if len(s.absent()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(s.waitReportTimeout(), timeout))
	defer cancel()
	seeds, _ := like.OptValue(kgo.SeedBrokers).([]string)
	responses := make([]health.Broker, len(seeds))
	var probes sync.WaitGroup
	for i, seed := range seeds {
		if slices.ContainsFunc(s.Brokers, func(b *Broker) bool { return b.Address == seed && b.State != Fenced }) {
			continue
		}
		probes.Go(func() {
			if client, err := connectTo(ctx, like, seed); err == nil {
				defer client.Close()
				askFacts(ctx, client.SeedBrokers()[0], &responses[i])
			}
		})
	}
	probes.Wait()
	return s.waitsOfMembers(responses)
}

// absent returns the fenced and unregistered members. It is empty without a controller, because then all wait for that.
func (s *Status) absent() (ids []int32) {
	if s.Controller < 0 {
		return nil
	}
	for _, b := range s.Brokers {
		if ids = append(ids, b.facts.Unregistered...); b.State == Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (s *Status) waitsOfMembers(responses []health.Broker) (waits []adminwire.StartupWait) {
	absent := s.absent()
	for _, r := range responses {
		if r.Waiting != nil && slices.Contains(absent, r.Waiting.NodeID) {
			waits = append(waits, *r.Waiting)
		}
	}
	return waits
}
