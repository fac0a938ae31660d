package console

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/broker/clientmetrics"
	"ringlog/internal/base/stages"
	"ringlog/internal/base/stalls"
	"ringlog/meta"
)

const stallsListed = 10

type latency struct {
	// Advice names what delays producers most. It is empty without Stages.
	Advice string `json:"advice,omitempty"`
	// Stages and Total cover the cluster. They are empty if no produce request was sampled.
	Stages  []stageRow          `json:"stages"`
	Total   clusterview.Stage   `json:"total"`
	Brokers []brokerStages      `json:"brokers"`
	History []clusterview.Point `json:"history"`
	Stalls  stalls.Report       `json:"stalls"`
	// WithoutStalls is never set. It remains because the API has published it.
	WithoutStalls []int32 `json:"without_stalls,omitempty"`
}

type stageRow struct {
	clusterview.Stage
	// Share is the stage's part of the mean total, and Before that of the earlier stages.
	Share  float64 `json:"share"`
	Before float64 `json:"-"`
}

type brokerStages struct {
	Node   int32               `json:"node"`
	Stages []clusterview.Stage `json:"stages"`
}

// stageTexts say what a stage covers, and what to do if it dominates.
var stageTexts = map[string][2]string{
	"validation":  {"Decoding the request and checking its batches", "It is mostly decompression. Give brokers more CPU, or use a cheaper codec such as lz4 or zstd."},
	"queue":       {"Waiting for the partition's shard", "The shards are busy. Send larger batches (`linger.ms`), or raise `shards`."},
	"fsync":       {"Writing and syncing on the leader's disk", "That is the price of durability, and normal. To lower it, use a disk with faster syncs; `ringlog perf device` measures yours."},
	"replication": {"Waiting for followers after the leader's fsync", "Followers finish later than the leader. Compare the brokers below, and check the network between them."},
	"response":    {"Ordering and writing the response", "Responses wait for earlier requests on their connection, or for clients that read slowly."},
}

// Meaning says what the stage covers.
func (s stageRow) Meaning() string { return stageTexts[s.Name][0] }

func (c *Console) latency(r *request) (*latency, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	window, err := c.window(r)
	if err != nil {
		return nil, err
	}
	var calls sync.WaitGroup
	var timed clusterview.Stages
	var history clusterview.History
	gather(&calls, r, &timed, func(ctx context.Context) (clusterview.Stages, []clusterview.Missing) {
		return c.View.Stages(ctx, window)
	})
	gather(&calls, r, &history, func(ctx context.Context) (clusterview.History, []clusterview.Missing) {
		return c.View.History(ctx, window)
	})
	var slow stalls.Report
	gather(&calls, r, &slow, func(ctx context.Context) (stalls.Report, []clusterview.Missing) {
		return c.View.Stalls(ctx, stalls.Query{Window: window, Limit: stallsListed})
	})
	var clients map[int32]clientmetrics.Listing
	calls.Go(func() { clients, _ = c.clientsQuery.All(r.ctx, "") }) // the other calls report missing brokers
	calls.Wait()
	l := &latency{Stages: []stageRow{}, Brokers: []brokerStages{}, History: history.Cluster}
	l.Stalls = slow.Visible(r.seesTopic)
	if last := len(timed.Cluster) - 1; last > 0 && timed.Cluster[last].Mean > 0 {
		l.Total = timed.Cluster[last]
		before := 0.0
		for _, stage := range timed.Cluster[:last] {
			l.Stages = append(l.Stages, stageRow{stage, stage.Mean / l.Total.Mean, before})
			before += stage.Mean / l.Total.Mean
		}
		l.Advice = l.advise(throttledProducers(clients))
	}
	for _, node := range slices.Sorted(maps.Keys(timed.Brokers)) {
		l.Brokers = append(l.Brokers, brokerStages{node, timed.Brokers[node]})
	}
	return l, nil
}

// throttledProducers counts the clients that a quota slows down. Most wait before they send, so no request shows it.
func throttledProducers(listings map[int32]clientmetrics.Listing) (count int) {
	for _, client := range clientmetrics.Merge(listings, false).Clients {
		count += oneIf(client.Verdict.Place == clientmetrics.InQuota)
	}
	return count
}

// advise names the stage that takes longest, unless producers wait before the first stage. REQUIRES: there are stages.
func (l *latency) advise(throttled int) string {
	longest := slices.MaxFunc(l.Stages, by(func(s stageRow) float64 { return s.Share }))
	stage := "The longest stage is " + longest.Name + ", with " + formatPercent(longest.Share) + " of the time."
	const outside = ". The stages do not include that wait. "
	if throttled > 0 {
		return "A quota throttles " + plural(throttled, "producer") + outside + stalls.Descriptions[stages.Quota].Remedy + " " + stage
	}
	for _, cause := range []stages.Cause{stages.Quota, stages.Memory} {
		if d := stalls.Descriptions[cause]; l.Stalls.ShareOf(d.Name) > 0.5 {
			return d.Meaning + " for " + formatPercent(l.Stalls.ShareOf(d.Name)) + " of the slowest requests' time" + outside + d.Remedy + " " + stage
		}
	}
	return stage + " " + stageTexts[longest.Name][1]
}

// causeRow is a cause of the slow requests, with its description.
type causeRow struct {
	stalls.Share
	Meaning string
}

// Causes returns those with a noticeable share.
func (l *latency) Causes() (rows []causeRow) {
	for _, share := range l.Stalls.Causes {
		if share.Share >= 0.005 {
			rows = append(rows, causeRow{share, stalls.Describe(share.Cause).Meaning})
		}
	}
	return rows
}

// Background lists the work that ran during slow requests.
func (l *latency) Background() string { return stalls.SummarizeWork(l.Stalls.Background) }

// Plots draws the history.
func (l *latency) Plots() []plot {
	now := time.Now()
	return []plot{latencyPlot(now, l.History),
		newPlot("Produce requests", now, formatRate, seriesOf("Requests", l.History, func(p *clusterview.Point) (time.Time, *float64) { return p.At, &p.Produces }))}
}

func latencyPlot(now time.Time, history []clusterview.Point) plot {
	return newPlot("Produce latency", now, formatSeconds,
		seriesOf("p99", history, func(p *clusterview.Point) (time.Time, *float64) { return p.At, p.P99 }),
		seriesOf("p50", history, func(p *clusterview.Point) (time.Time, *float64) { return p.At, p.P50 }))
}
