package lab

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ringlog/internal/admin/stalladmin"
	"ringlog/internal/base/stalls"
	"ringlog/internal/bench/chart"
)

const stallsTimeout = 5 * time.Second

// stallReporter is a Driver that can list the brokers' recent stalls, the longest first.
type stallReporter interface {
	Stalls(ctx context.Context, job Job, window time.Duration) ([]stalls.Stall, error)
}

func (kafkaTopics) Stalls(ctx context.Context, job Job, window time.Duration) ([]stalls.Stall, error) {
	client, err := job.kafkaClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	result, err := stalladmin.Gather(ctx, client, stalls.Query{Window: window, Limit: stalls.ListedMax}, stallsTimeout)
	return result.Stalls, err
}

func (r *run) findLongestStall(ctx context.Context) {
	if reporter, ok := r.job.Driver.(stallReporter); ok && r.job.Producers > 0 {
		all, _ := reporter.Stalls(ctx, r.job, time.Since(r.result.Started)) // other brokers keep no record, and ACLs may hide it
		r.result.LongestStall = firstStall(all, r.job.Topic, r.result.Started)
	}
}

// firstStall returns the first of a topic's stalls that ended after since, or nil.
func firstStall(all []stalls.Stall, topic string, since time.Time) *stalls.Stall {
	for _, s := range all {
		if s.Topic == topic && since.Sub(s.At).Seconds() < s.Seconds {
			return &s
		}
	}
	return nil
}

// LongestStalls describes the longest stall of each workload and system that recorded one.
func (runs Runs) LongestStalls() (lines []string) {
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
			line := fmt.Sprintf("%s, %s: longest stall %s ms, %s", row[0].Workload.Title(), system[0].Label, chart.Number(1000*longest.Seconds), longest.Summary())
			if len(longest.Background) > 0 {
				line += ", during " + strings.Join(longest.Background, ", ")
			}
			lines = append(lines, line)
		}
	}
	return lines
}
