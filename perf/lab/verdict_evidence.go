package lab

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/resources"
)

// Evidence is what the generators and the brokers measured of themselves during a run.
type Evidence struct {
	Generators []Witness `json:"generators,omitempty"`
	Brokers    []Witness `json:"brokers,omitempty"`
	// Gaps says which brokers gave no evidence, and why.
	Gaps []string `json:"gaps,omitempty"`
}

// Witness is one process. Only generators have SendQueues.
type Witness struct {
	Name string `json:"name"`
	resources.Use
	SendQueues SendQueues `json:"send_queues,omitzero"`
}

// brokerWatcher is a Driver that can ask the brokers what they use from now until end.
type brokerWatcher interface {
	watchBrokers(ctx context.Context, job Job, end time.Time) (brokers []Witness, gaps []string)
}

func (kafkaTopics) watchBrokers(ctx context.Context, job Job, end time.Time) (brokers []Witness, gaps []string) {
	client, err := job.kafkaClient(kgo.WithContext(ctx))
	if err != nil {
		return nil, []string{"no evidence from the brokers: " + err.Error()}
	}
	defer client.Close()
	read := func() (map[int32]resources.Reading, []stalladmin.Missing, error) {
		ctx, cancel := context.WithTimeout(ctx, stallsTimeout)
		defer cancel()
		return stalladmin.Resources(ctx, client, stallsTimeout)
	}
	first, missing, err := read()
	if err != nil {
		return nil, []string{"no evidence from the brokers: " + err.Error()}
	}
	for _, m := range missing {
		gaps = append(gaps, fmt.Sprintf("no evidence from broker %d: %s", m.Broker, m.Error))
	}
	_ = pacing.Sleep(ctx, time.Until(end)) // either failure leaves gaps
	last, _, _ := read()
	for _, id := range slices.Sorted(maps.Keys(first)) {
		if use, ok := last[id].Since(first[id]); ok {
			brokers = append(brokers, Witness{Name: fmt.Sprint("broker ", id), Use: use})
		} else {
			gaps = append(gaps, fmt.Sprintf("no evidence from broker %d: it restarted or stopped responding", id))
		}
	}
	return brokers, gaps
}

// collectEvidence runs during the measured period.
func (r *run) collectEvidence(ctx context.Context) {
	e, end := &r.result.Evidence, time.Now().Add(r.job.Duration.Duration)
	var asking sync.WaitGroup
	defer asking.Wait()
	if watcher, ok := r.job.Driver.(brokerWatcher); ok {
		asking.Go(func() { e.Brokers, e.Gaps = watcher.watchBrokers(ctx, r.observerJob(), end) })
	} else {
		r.result.CustomDriver = true
	}
	first := resources.Read()
	queues := r.sockets.watch(ctx, end)
	use, _ := resources.Read().Since(first)
	e.Generators = []Witness{{"generator", use, queues}}
}

func (e Evidence) hasAllBrokers() bool { return len(e.Brokers) > 0 && len(e.Gaps) == 0 }

// DeviceUse scales each broker's period to seconds, and counts a shared device once. It is nil unless it is complete.
func (e Evidence) DeviceUse(seconds float64) *DeviceUse {
	if !e.hasAllBrokers() {
		return nil
	}
	sum, seen := DeviceUse{Brokers: len(e.Brokers)}, map[string]bool{}
	for _, b := range e.Brokers {
		if len(b.Devices) == 0 || b.Seconds < seconds/2 {
			return nil
		}
		for _, d := range b.Devices {
			if scale := quotient(seconds, b.Seconds); !seen[b.Host+d.Name] {
				seen[b.Host+d.Name] = true
				sum.Devices++
				sum.WriteBytes += int64(scale * d.WriteBytes)
				sum.WriteOperations += int64(scale * d.WriteOperations)
				sum.ReadBytes += int64(scale * d.ReadBytes)
				sum.ReadOperations += int64(scale * d.ReadOperations)
			}
		}
	}
	return &sum
}

// quotient is 0 if the divisor is.
func quotient(a, b float64) float64 {
	if b <= 0 {
		return 0
	}
	return a / b
}
