package server

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/broker"
)

// queueMetrics describe this broker as the leader of partitions that queues read.
var queueMetrics = []metric{
	queueMetric("sessions", "Open share sessions, bounded by group.share.max.share.sessions.", gauge, func(m *broker.ShareMetrics) int64 { return m.Sessions }),
	queueMetric("partitions", "Pairs of queue and partition whose state is loaded.", gauge, func(m *broker.ShareMetrics) int64 { return m.Partitions }),
	queueMetric("delivered_records_total", "Records locked for a worker, including retries.", counter, func(m *broker.ShareMetrics) int64 { return m.Acquired }),
	queueMetric("accepted_records_total", "Records that workers accepted.", counter, func(m *broker.ShareMetrics) int64 { return m.Accepted }),
	queueMetric("released_records_total", "Records that workers released for a retry.", counter, func(m *broker.ShareMetrics) int64 { return m.Released }),
	queueMetric("postponed_records_total", "Records that went back to their queue without using an attempt, because they were postponed or had not begun.", counter, func(m *broker.ShareMetrics) int64 { return m.Postponed }),
	queueMetric("rejected_records_total", "Records that workers rejected.", counter, func(m *broker.ShareMetrics) int64 { return m.Rejected }),
	queueMetric("renewed_locks_total", "Record locks that workers renewed.", counter, func(m *broker.ShareMetrics) int64 { return m.Renewed }),
	queueMetric("expired_locks_total", "Record locks that expired.", counter, func(m *broker.ShareMetrics) int64 { return m.Expired }),
	queueMetric("exhausted_records_total", "Records that reached the delivery limit.", counter, func(m *broker.ShareMetrics) int64 { return m.Exhausted }),
	queueMetric("lost_records_total", "Unfinished records that retention deleted or the log has lost.", counter, func(m *broker.ShareMetrics) int64 { return m.Lost }),
	queueMetric("redriven_records_total", "Dead records that were made available again.", counter, func(m *broker.ShareMetrics) int64 { return m.Redriven }),
	queueMetric("dead_letters_total", "Dead letters committed.", counter, func(m *broker.ShareMetrics) int64 { return m.DeadLetters }),
	queueMetric("dead_letters_pending", "Dead records whose dead letter is not committed yet.", gauge, func(m *broker.ShareMetrics) int64 { return m.DeadPending }),
	queueMetric("dead_letter_failures_total", "Failed attempts to write dead letters; they are retried.", counter, func(m *broker.ShareMetrics) int64 { return m.DeadLetterFailures }),
	queueMetric("dead_letter_omitted_copies_total", "Dead letters written without their copy because of ACLs, size or an unreadable source.", counter, func(m *broker.ShareMetrics) int64 { return m.OmittedCopies }),
	queueMetric("dead_letter_loops_total", "Dead letters not written because the record had already passed through that topic.", counter, func(m *broker.ShareMetrics) int64 { return m.DeadLetterLoops }),
	queueMetric("stores_total", "Writes of delivery state to a coordinator.", counter, func(m *broker.ShareMetrics) int64 { return m.Stores }),
	queueMetric("store_failures_total", "Failed writes of delivery state.", counter, func(m *broker.ShareMetrics) int64 { return m.StoreFailures }),
	queueMetric("stored_bytes_total", "Bytes of delivery state written.", counter, func(m *broker.ShareMetrics) int64 { return m.StoredBytes }),
}

func queueMetric(name, help string, kind prometheus.ValueType, value func(*broker.ShareMetrics) int64) metric {
	return metric{"queue_" + name, help, kind, func(s *sample) float64 { return float64(value(&s.queues)) }}
}

var queueRecords = prometheus.NewDesc(metricNamePrefix+"queue_records",
	"Records of a queue that this broker coordinates: waiting, in_flight, backed_off, dead and dead_pending. Since the last reset, lost have left the log unfinished, and dead_removed while they were dead.", []string{"group", "state"}, nil)

// queueCollector exports queueRecords. Lag and age are among the metrics of groups.
type queueCollector struct{ server *Server }

// Describe implements prometheus.Collector.
func (c *queueCollector) Describe(out chan<- *prometheus.Desc) { out <- queueRecords }

// Collect implements prometheus.Collector, for at most Config.MetricTopicsMax queues. Those with members come first.
func (c *queueCollector) Collect(out chan<- prometheus.Metric) {
	if !c.server.started.Load() {
		return
	}
	queues := slices.Clone(c.server.broker.CoordinatedQueues())
	slices.SortStableFunc(queues, func(a, b *broker.Queue) int { return min(b.Members, 1) - min(a.Members, 1) })
	for _, q := range queues[:min(len(queues), max(c.server.config.MetricTopicsMax, 0))] {
		totals := map[string]int64{}
		for _, p := range q.Partitions {
			totals["waiting"] += p.Waiting
			totals["in_flight"] += p.InFlight
			totals["backed_off"] += p.BackedOff
			totals["dead_pending"] += p.DeadPending
			totals["dead"] += p.Dead
			totals["dead_removed"] += p.DeadRemoved
			totals["lost"] += p.Lost
		}
		for state, records := range totals {
			out <- prometheus.MustNewConstMetric(queueRecords, gauge, float64(records), groupName(q.GroupID), state)
		}
	}
}
