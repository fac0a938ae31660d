package main

import (
	"context"
	"slices"
	"strings"
	"testing"

	"ringlog/perf/lab"
)

// relay delivers each burst as it is published. The last of three subscribers gets what alter makes of it.
func relay(alter func([][]byte) [][]byte) fanOutSystem {
	var subscribers []func([]byte)
	publish := func(messages [][]byte) error {
		for i, deliver := range subscribers {
			if i == 2 {
				messages = alter(messages)
			}
			for _, message := range messages {
				deliver(message)
			}
		}
		return nil
	}
	return fanOutSystem{
		subscribe: func(_ context.Context, _ fanOutEndpoint, deliver func([]byte)) (func(), error) {
			subscribers = append(subscribers, deliver)
			return func() {}, nil
		},
		publisher: func(context.Context, fanOutEndpoint) (func([][]byte) error, func(), error) {
			return publish, func() {}, nil
		},
	}
}

func TestFanOutCountsOnlyCorrectDeliveries(t *testing.T) {
	// Without a duration, the warm-up and the measured period have one burst each.
	job := &lab.Job{Workload: lab.Workload{Consumers: 3, Depth: 8 * burstsInFlight, RecordBytes: 20, Partitions: 1}}
	sample, err := fanOutOnce(t.Context(), relay(func(m [][]byte) [][]byte { return m }), "", job)
	if err != nil || sample.Scan.Records != 3*8 {
		t.Errorf("%d deliveries: %v", sample.Scan.Records, err)
	}
	for fault, alter := range map[string]func([][]byte) [][]byte{
		"lost":      func(m [][]byte) [][]byte { return slices.Delete(m, 3, 4) },
		"repeated":  func(m [][]byte) [][]byte { return append(m, m[7]) },
		"reordered": func(m [][]byte) [][]byte { m[1], m[2] = m[2], m[1]; return m },
		"corrupt":   func(m [][]byte) [][]byte { m[5][19]++; return m },
	} {
		if _, err := fanOutOnce(t.Context(), relay(alter), "", job); err == nil || !strings.Contains(err.Error(), "in place of message") {
			t.Errorf("a %s message: got %v", fault, err)
		}
	}
}
