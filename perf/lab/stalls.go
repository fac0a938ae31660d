package lab

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/chart"
	"ringlog/internal/base/stalls"
)

const stallsTimeout = 5 * time.Second

// stallReporter is a Driver that can list the brokers' recent stalls, the longest first.
type stallReporter interface {
	Stalls(ctx context.Context, job Job, window time.Duration) (stalladmin.Result, error)
}

func (kafkaTopics) Stalls(ctx context.Context, job Job, window time.Duration) (stalladmin.Result, error) {
	client, err := job.observerClient(ctx)
	if err != nil {
		return stalladmin.Result{}, err
	}
	defer client.Close()
	return stalladmin.Gather(ctx, client, stalls.Query{Window: window, Limit: stalls.ListedMax}, min(stallsTimeout, job.stepTimeout(0)))
}

func (r *run) findLongestStall(ctx context.Context) {
	if reporter, ok := r.job.Driver.(stallReporter); ok && r.job.Producers > 0 {
		age := time.Since(r.result.Started)
		if all, err := reporter.Stalls(ctx, r.observerJob(), age); err == nil { // other brokers keep no record, and ACLs may hide it
			r.result.takeLongestStall(all, r.job.Topic, age.Seconds())
		}
	}
}

// takeLongestStall keeps the topic's longest stall that began in the measured period, which itself began ageSeconds ago.
func (r *Result) takeLongestStall(all stalladmin.Result, topic string, ageSeconds float64) {
	for _, missing := range all.Missing {
		r.Notes = append(r.Notes, fmt.Sprintf("broker %d did not report its stalls", missing.Broker))
	}
	for _, s := range all.Stalls {
		affectsRun := s.Pause || s.Topic == topic || strings.HasPrefix(s.Topic, topic+topicInfix)
		if offset := ageSeconds - s.AgeSeconds; affectsRun && 0 <= offset && offset <= r.Seconds {
			r.LongestStall = &s
			return
		}
	}
}

// longestStalls describes the longest stall of each system that recorded one, for workloads with a fixed rate.
// A closed loop queues by design.
func (runs Runs) longestStalls() (lines []string) {
	runs = runs.succeeded().Filter(func(r Result) bool { return r.Workload.Rate > 0 })
	for _, row := range runs.ByWorkload() {
		for _, system := range row.ByLabel() {
			var longest stalls.Stall
			for _, r := range system {
				if r.LongestStall != nil && r.LongestStall.Seconds > longest.Seconds {
					longest = *r.LongestStall
				}
			}
			if longest.Seconds == 0 {
				continue
			}
			line := fmt.Sprintf("%s, %s: longest stall %s ms on broker %d, %s", row[0].Workload.Title(), system[0].Label, chart.Number(1000*longest.Seconds), longest.Broker, longest.Summary())
			if len(longest.Causes) > 0 && longest.Causes[0].Cause == "cpu" {
				line += " (no free CPU, or a paused process)"
			}
			if len(longest.Background) > 0 {
				line += ", during " + strings.Join(longest.Background, ", ")
			}
			lines = append(lines, line)
		}
	}
	return lines
}
