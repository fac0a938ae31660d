package server

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/admin/lagverdict"
	"ringlog/group/lag"
)

// lagMetric is one figure of a group in a topic, nothing where it is not known.
type lagMetric struct {
	description *prometheus.Desc
	value       func(t *lag.TopicStanding, now time.Time) *float64
}

// lagMetrics have the labels group and topic. Exporters of Kafka have the same figures, mostly with the name of the group in
// the label consumergroup.
var lagMetrics = []lagMetric{
	lagDescription("lag", "Consumer lag in records, summed over the topic's partitions with a committed offset; absent if there are none.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return knownFigure(t.Lag) }),
	lagDescription("uncommitted_records", "Records in partitions of a consumed topic for which the group has no committed offset.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return new(float64(t.Uncommitted)) }),
	lagDescription("lag_max", "Largest consumer lag of any partition, in records (Kafka: records-lag-max).",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return knownFigure(t.LagMax) }),
	lagDescription("lag_seconds", "Age of the oldest record that a group has not committed, by its timestamp.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return t.Seconds }),
	lagDescription("lag_change_per_second", "Lag growth in records per second; negative while catching up.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return t.Change }),
	lagDescription("drain_seconds", "Time to catch up at the current rate; 0 if each commit catches up, +Inf means never, absent until the rate is known and while partitions with records have no commit.",
		func(t *lag.TopicStanding, _ time.Time) *float64 {
			if t.NeverDrains {
				return new(math.Inf(1))
			}
			return t.Drain
		}),
	lagDescription("retention_consumed_ratio", "Lag as a fraction of retention.ms or retention.bytes, whichever is larger; at 1 the group loses records.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return t.Share }),
	lagDescription("loss_in_seconds", "Projected time until retention deletes unread records; absent means never.",
		func(t *lag.TopicStanding, now time.Time) *float64 {
			if t.LossAt == nil {
				return nil
			}
			return new(max(t.LossAt.Sub(now).Seconds(), 0))
		}),
	lagDescription("lost_records_last_hour", "Records deleted before the group committed them, detected in the last hour; the broker logs the offsets.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return new(float64(t.Lost)) }),
	lagDescription("partitions_from_disk", "Partitions that the group reads from disk.",
		func(t *lag.TopicStanding, _ time.Time) *float64 { return new(float64(t.FromDisk)) }),
}

// lagGroupMetrics have the label group.
var lagGroupMetrics = []struct {
	description *prometheus.Desc
	kind        prometheus.ValueType
	value       func(g *lag.GroupStanding) float64
}{
	{lagGroupDescription("members", "Members of a group."), gauge, func(g *lag.GroupStanding) float64 { return float64(g.Members) }},
	{lagGroupDescription("rebalances_total", "Rebalances of a group since its coordinator loaded it."), counter,
		func(g *lag.GroupStanding) float64 { return float64(g.Rebalances) }},
	{lagGroupDescription("overruns_last_hour", "Members removed in the last hour for exceeding max.poll.interval.ms."), gauge,
		func(g *lag.GroupStanding) float64 { return float64(g.Overruns) }},
	{lagGroupDescription("storm", "Whether poll timeouts are causing repeated rebalances; lower max.poll.records."), gauge,
		func(g *lag.GroupStanding) float64 { return truth(g.Storm) }},
	{lagGroupDescription("safe_max_poll_records", "max.poll.records that takes half of max.poll.interval.ms at the measured processing rate; 0 if unknown."), gauge,
		func(g *lag.GroupStanding) float64 {
			if g.RecordsPerPollMax == nil {
				return 0
			}
			return float64(*g.RecordsPerPollMax)
		}},
	{lagGroupDescription("duplicates_per_second", "Records reprocessed because members fail between commits, extrapolated from the last hour; 0 if none or unknown."), gauge,
		func(g *lag.GroupStanding) float64 {
			if g.Duplicates == nil {
				return 0
			}
			return g.Duplicates.PerSecond
		}},
}

func lagGroupDescription(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(metricNamePrefix+"group_"+name, help, []string{"group"}, nil)
}

// lagRebalances has what a group's rebalances were for.
var lagRebalances = prometheus.NewDesc(metricNamePrefix+"group_rebalances_last_hour", "Rebalances of a group in the last hour, by cause.", []string{"group", "cause"}, nil)

var lagVerdict = prometheus.NewDesc(metricNamePrefix+"group_verdict", "1 for the group's current verdict, as in `ringlog lag` and the console.", []string{"group", "kind"}, nil)

// lagPartitionMetrics have the label partition, too, and are shown as far as Config.MetricPartitionsMax goes.
var lagPartitionMetrics = []struct {
	description *prometheus.Desc
	value       func(p *lag.Standing) *float64
}{
	{lagPartitionDescription("committed_offset", "Offset that a group has committed."),
		func(p *lag.Standing) *float64 { return knownFigure(p.Committed) }},
	{lagPartitionDescription("lag", "Consumer lag in records (Kafka: records-lag)."),
		func(p *lag.Standing) *float64 { return knownFigure(p.Lag) }},
	{lagPartitionDescription("lag_seconds", "Age of the first record that a group has not committed, by its timestamp."),
		func(p *lag.Standing) *float64 { return p.Seconds }},
}

func lagPartitionDescription(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(metricNamePrefix+"group_partition_"+name, help, []string{"group", "topic", "partition"}, nil)
}

var lagLeftOut = prometheus.NewDesc(metricNamePrefix+"group_lag_left_out",
	"Group-topic pairs omitted because of ringlog.metrics.topics.max, plus group partitions beyond the monitoring limit.", []string{"kind"}, nil)

func lagDescription(name, help string, value func(*lag.TopicStanding, time.Time) *float64) lagMetric {
	return lagMetric{prometheus.NewDesc(metricNamePrefix+"group_"+name, help, []string{"group", "topic"}, nil), value}
}

// knownFigure is nil where the number is.
func knownFigure(number *int64) *float64 {
	if number == nil {
		return nil
	}
	return new(float64(*number))
}

// lagCollector shows to Prometheus how far groups are behind.
type lagCollector struct{ server *Server }

// Describe implements prometheus.Collector.
func (c *lagCollector) Describe(out chan<- *prometheus.Desc) {
	for _, m := range lagMetrics {
		out <- m.description
	}
	for _, m := range lagGroupMetrics {
		out <- m.description
	}
	for _, m := range lagPartitionMetrics {
		out <- m.description
	}
	out <- lagRebalances
	out <- lagVerdict
	out <- lagLeftOut
}

// Collect implements prometheus.Collector. Applications may make groups without end: so the number of lines is bounded by the
// same settings as those of topics, and what is left out is counted.
func (c *lagCollector) Collect(out chan<- prometheus.Metric) {
	s := c.server
	if !s.started.Load() {
		return
	}
	snapshot, now := s.watchedGroups(), time.UnixMilli(s.broker.Now())
	topicsLeft, partitionsLeft, leftOut := max(s.config.MetricTopicsMax, 0), s.config.MetricPartitionsMax, 0 // MetricTopicsOff is none
	slices.SortStableFunc(snapshot.Groups, compareByUse)
	for i := range snapshot.Groups {
		g := &snapshot.Groups[i]
		if topicsLeft > 0 {
			collectLagGroup(g, out)
			if len(g.Topics) == 0 {
				topicsLeft--
			}
		}
		for j := range g.Topics {
			if topicsLeft == 0 {
				leftOut++
				continue
			}
			topicsLeft--
			t := &g.Topics[j]
			for _, m := range lagMetrics {
				if value := m.value(t, now); value != nil {
					out <- prometheus.MustNewConstMetric(m.description, gauge, *value, g.Group, t.Topic)
				}
			}
			shown := min(partitionsLeft, len(t.Partitions))
			partitionsLeft -= shown
			collectLagPartitions(t.Partitions[:shown], out)
		}
	}
	out <- prometheus.MustNewConstMetric(lagLeftOut, gauge, float64(leftOut), "topics")
	out <- prometheus.MustNewConstMetric(lagLeftOut, gauge, float64(snapshot.LeftOut), "offsets")
}

// compareByUse puts groups with members first, and then the most recently used.
func compareByUse(a, b lag.GroupStanding) int {
	return cmp.Or(cmp.Compare(min(b.Members, 1), min(a.Members, 1)), b.UsedAt.Compare(a.UsedAt))
}

func collectLagGroup(g *lag.GroupStanding, out chan<- prometheus.Metric) {
	for _, m := range lagGroupMetrics {
		out <- prometheus.MustNewConstMetric(m.description, m.kind, m.value(g), g.Group)
	}
	out <- prometheus.MustNewConstMetric(lagVerdict, gauge, 1, g.Group, string(lagverdict.Judge(g, nil).Status.Kind))
	for _, c := range g.RebalancesLastHour {
		out <- prometheus.MustNewConstMetric(lagRebalances, gauge, float64(c.Count), g.Group, c.Cause)
	}
}

func collectLagPartitions(partitions []lag.Standing, out chan<- prometheus.Metric) {
	for i := range partitions {
		p := &partitions[i]
		for _, m := range lagPartitionMetrics {
			if value := m.value(p); value != nil {
				out <- prometheus.MustNewConstMetric(m.description, gauge, *value, p.Group, p.Topic, strconv.Itoa(int(p.Partition)))
			}
		}
	}
}
