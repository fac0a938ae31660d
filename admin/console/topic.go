package console

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/admin/skew"
	"ringlog/broker/tier"
	"ringlog/meta"
)

// topicGroupsMax is how many of a topic's groups its page lists.
const topicGroupsMax = 20

type topicDetail struct {
	Summary    topicRow                 `json:"summary"`
	Advice     string                   `json:"advice,omitempty"`
	Partitions []partitionRow           `json:"partitions"`
	Listing    listing                  `json:"listing"`
	Groups     []groupRow               `json:"groups"`
	GroupCount int                      `json:"group_count"`
	History    []clusterview.TopicPoint `json:"history"`
}

type partitionRow struct {
	ID       int32   `json:"partition"`
	Leader   int32   `json:"leader"`
	Replicas []int32 `json:"replicas"`
	ISR      []int32 `json:"isr"`
	Status   status  `json:"status"`
	// Load is the partition's traffic as a share of the busiest one's.
	Load float64               `json:"load"`
	Log  clusterview.Partition `json:"log"`
	Tier *tier.Status          `json:"tier,omitempty"`
}

// InSync reports whether a replica is in the ISR.
func (p partitionRow) InSync(node int32) bool { return slices.Contains(p.ISR, node) }

var partitionOrders = orders[partitionRow]{
	"partition": by(func(p partitionRow) int32 { return p.ID }),
	"status":    by(func(p partitionRow) int { return p.Status.rank() }),
	"in":        by(func(p partitionRow) float64 { return p.Log.BytesIn }),
	"size":      by(func(p partitionRow) int64 { return p.Log.StoredBytes }),
}

func (c *Console) topic(r *request) (*topicDetail, error) {
	topic, err := c.requireTopic(r, meta.OpDescribe)
	if err != nil {
		return nil, err
	}
	var (
		d      topicDetail
		calls  sync.WaitGroup
		usage  map[string]clusterview.Topic
		logs   []clusterview.Partition
		tiered []tier.Status
	)
	gather(&calls, r, &usage, c.View.Topics)
	gather(&calls, r, &logs, c.partitionsOf(topic.Name))
	calls.Go(func() { tiered = c.Broker().Tiers().Status(r.ctx, topic.Name) })
	calls.Go(func() { d.Groups = c.groupsOfTopic(r, topic.Name) })
	window, err := c.window(r)
	if err == nil {
		gather(&calls, r, &d.History, func(ctx context.Context) ([]clusterview.TopicPoint, []clusterview.Missing) {
			return c.View.TopicHistory(ctx, topic.Name, window)
		})
	}
	if calls.Wait(); err != nil {
		return nil, err
	}
	d.Summary, d.GroupCount, d.Groups = c.newTopicRow(r.image, topic.Topic, usage[topic.Name]), len(d.Groups), d.Groups[:min(len(d.Groups), topicGroupsMax)]
	rows, busiest, total := make([]partitionRow, len(topic.Partitions)), 0, 0.0
	for i := range rows {
		p := &topic.Partitions[i]
		rows[i] = partitionRow{ID: p.ID, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR, Status: partitionStatus(r.image, p)}
		if i < len(logs) {
			rows[i].Log = logs[i]
		}
		if i < len(tiered) {
			rows[i].Tier = &tiered[i]
		}
		if total += rows[i].Log.BytesIn; rows[i].Log.BytesIn > rows[busiest].Log.BytesIn {
			busiest = i
		}
	}
	if most := rows[busiest].Log.BytesIn; most > 0 {
		for i := range rows {
			rows[i].Load = rows[i].Log.BytesIn / most
		}
		if !topic.Internal {
			d.Advice = skew.Advice(d.Summary.BatchesIn, d.RecordsPerBatch(), int32(busiest), most*float64(len(rows))/total)
		}
	}
	d.Partitions, d.Listing, err = paginate(r, rows, "partition", partitionOrders)
	return &d, err
}

func (c *Console) partitionsOf(topic string) func(context.Context) ([]clusterview.Partition, []clusterview.Missing) {
	return func(ctx context.Context) ([]clusterview.Partition, []clusterview.Missing) {
		return c.View.Partitions(ctx, topic)
	}
}

// RecordsPerBatch is 0 for an idle topic.
func (d *topicDetail) RecordsPerBatch() float64 {
	if d.Summary.BatchesIn == 0 {
		return 0
	}
	return d.Summary.RecordsIn / d.Summary.BatchesIn
}

// Plots draws the history.
func (d *topicDetail) Plots() []plot {
	type point = clusterview.TopicPoint
	now := time.Now()
	return []plot{
		newPlot("Throughput", now, formatByteRate,
			seriesOf("In", d.History, func(p *point) (time.Time, *float64) { return p.At, &p.BytesIn }),
			seriesOf("Out", d.History, func(p *point) (time.Time, *float64) { return p.At, &p.BytesOut })),
		newPlot("Records", now, formatRate, seriesOf("Produced", d.History, func(p *point) (time.Time, *float64) { return p.At, &p.RecordsIn })),
	}
}

type topicConfig struct {
	Topic    string       `json:"topic"`
	Settings []settingRow `json:"settings"`
}

type settingRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is topic, broker or default.
	Source        string `json:"source"`
	Documentation string `json:"documentation"`
}

// topicConfig lists the topic's own settings first.
func (c *Console) topicConfig(r *request) (*topicConfig, error) {
	topic, err := c.requireTopic(r, meta.OpDescribeConfigs)
	if err != nil {
		return nil, err
	}
	var own, others []settingRow
	for _, key := range meta.TopicConfigKeys() {
		value := c.Broker().Defaults().DescribeTopic(topic.Topic, key)
		row := settingRow{key.Name, value.Value, "broker", key.Documentation}
		if key.Sensitive {
			row.Value = ""
		}
		switch value.Source {
		case meta.ConfigSourceTopic:
			row.Source = "topic"
			own = append(own, row)
			continue
		case meta.ConfigSourceDefault:
			row.Source = "default"
		}
		others = append(others, row)
	}
	return &topicConfig{topic.Name, append(own, others...)}, nil
}

// Readable is the value with a unit, or "".
func (s settingRow) Readable() string {
	value, err := strconv.ParseFloat(s.Value, 64)
	millis, bytes := strings.HasSuffix(s.Name, ".ms"), strings.HasSuffix(s.Name, ".bytes")
	switch {
	case err != nil || !millis && !bytes || value < 1000 && value != -1:
		return ""
	case value > 9e18 || value == -1:
		return "no limit"
	case millis:
		return formatSeconds(value / 1000)
	}
	return formatBytes(value)
}
