package clusterstatus

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/health"
)

// FetchHeld is Fetch for seeds that serve no metadata. It reports whether any of them waits at startup.
func FetchHeld(ctx context.Context, client *kgo.Client) (Status, bool) {
	seeds := client.SeedBrokers()
	facts := health.Facts{SeedsOnly: true, Brokers: make([]health.Broker, len(seeds))}
	var probes sync.WaitGroup
	for i, seed := range seeds {
		probes.Go(func() { askFacts(ctx, seed, &facts.Brokers[i]) })
	}
	probes.Wait()
	s := Status{Controller: -1, Brokers: []*Broker{}, UnderReplicated: []Partition{}, Offline: []Partition{}, DifferingSettings: []health.DifferingSetting{}}
	for _, p := range health.Judge(facts) {
		if p.Kind == health.MetadataConflict || p.Kind == health.StartupWaiting {
			s.Findings, s.Problems = append(s.Findings, p), append(s.Problems, p.Summary)
		}
	}
	return s, len(s.Findings) > 0
}
