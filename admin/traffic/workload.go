package traffic

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/internal/base/bulk"
)

// unlimitedRetention is the planning horizon, in seconds, for topics that keep everything.
const unlimitedRetention = 365 * 86400

// Workload returns sizing inputs by name. Per-topic values are weighted by the bytes
// written during the window. The record size is the stored size: compressed and framed.
func (o Observer) Workload(ctx context.Context) (map[string]float64, error) {
	o.skipDeleted = true
	admin := kadm.NewClient(o.Client)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	spans, total, err := o.spans(ctx, topics.Names()...)
	if err != nil {
		return nil, err
	}
	sizes, sizeErr := o.recordSizes(ctx, topics)
	readers, readerErr := groupsByTopic(ctx, admin)
	configs, configErr := bulk.TopicConfigs(ctx, admin, topics.Names())
	if err := cmp.Or(sizeErr, readerErr, configErr); err != nil {
		return nil, fmt.Errorf("describing the workload: %w", err)
	}
	rates := map[string]float64{}
	for _, s := range spans {
		rates[s.topic] += float64(s.records()) * sizes[s.topic] / o.Window.Seconds()
	}
	var bytes, replicas, groups, retention float64
	for _, config := range configs {
		if config.Err != nil && !bulk.IsDeleted(config.Err) {
			return nil, fmt.Errorf("describing topic %q: %w", config.Name, config.Err)
		}
		if rate, partitions := rates[config.Name], topics[config.Name].Partitions; rate > 0 {
			bytes += rate
			replicas += rate * float64(partitions.NumReplicas())
			groups += rate * readers[config.Name]
			retention += rate * retentionSeconds(config.Configs, rate/float64(len(partitions)))
		}
	}
	if bytes == 0 {
		return nil, fmt.Errorf("no records were produced within %s: sample for longer, or while producers run", o.Window)
	}
	rate := float64(total) / o.Window.Seconds()
	return map[string]float64{"rate": rate, "record_bytes": max(1, bytes/rate), "compression": 1, "record_overhead": 0,
		"replicas": math.Round(replicas / bytes), "groups": groups / bytes, "retention": max(1, retention/bytes),
		"partitions": float64(len(spans))}, nil
}

// recordSizes returns each topic's stored bytes per offset.
func (o Observer) recordSizes(ctx context.Context, topics kadm.TopicDetails) (map[string]float64, error) {
	retained, _, err := Observer{Client: o.Client, skipDeleted: true}.spans(ctx, topics.Names()...)
	if err != nil {
		return nil, err
	}
	directories, err := kadm.NewClient(o.Client).DescribeAllLogDirs(ctx, nil)
	sizes, offsets := map[string]float64{}, map[string]int64{}
	for _, s := range retained {
		log, _ := directories[topics[s.topic].Partitions[s.partition].Leader].LookupPartition(s.topic, s.partition)
		sizes[s.topic] += float64(log.Size)
		offsets[s.topic] += s.records()
	}
	for topic, count := range offsets {
		sizes[topic] /= float64(max(1, count))
	}
	return sizes, err
}

// groupsByTopic counts the groups that have committed offsets for each topic.
func groupsByTopic(ctx context.Context, admin *kadm.Client) (map[string]float64, error) {
	groups, err := admin.ListGroups(ctx)
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	counts, responses := map[string]float64{}, bulk.FetchOffsets(ctx, admin, groups.Groups())
	for _, response := range responses {
		if response.Err != nil && !bulk.IsDeleted(response.Err) {
			return nil, response.Err
		}
		for topic := range response.Fetched {
			counts[topic]++
		}
	}
	return counts, nil
}

func retentionSeconds(configs []kadm.Config, partitionRate float64) float64 {
	seconds := math.Inf(1)
	perSecond := map[string]float64{"retention.ms": 1000, "retention.bytes": partitionRate}
	for _, config := range configs {
		if limit, err := strconv.ParseFloat(config.MaybeValue(), 64); err == nil && limit >= 0 && perSecond[config.Key] > 0 {
			seconds = min(seconds, limit/perSecond[config.Key])
		}
	}
	if seconds > 100*unlimitedRetention {
		return unlimitedRetention
	}
	return seconds
}
