package server

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/broker"
)

// otherTopics is the label of the row that stands for all topics without one of their own. No topic can have this name, and
// a sum over all rows is right.
const otherTopics = "(others)"

// topicMetrics is what is exported of each topic, and of each partition where that is asked for.
var topicMetrics = []struct {
	name, help string
	kind       prometheus.ValueType
	value      func(u *broker.Usage) int64
	ofEach     bool // partition
}{
	{"received_bytes_total", "Bytes of batches appended as leader (Kafka: BytesInPerSec).", counter, func(u *broker.Usage) int64 { return u.Bytes }, true},
	{"received_records_total", "Records appended as leader (Kafka: MessagesInPerSec).", counter, func(u *broker.Usage) int64 { return u.Records }, true},
	{"received_batches_total", "Batches appended as leader.", counter, func(u *broker.Usage) int64 { return u.Batches }, false},
	{"produce_errors_total", "Batches rejected, except for being sent to a former leader (Kafka: FailedProduceRequestsPerSec).", counter, func(u *broker.Usage) int64 { return u.ProduceErrors }, true},
	{"sent_bytes_total", "Batch bytes in fetch responses (Kafka: BytesOutPerSec).", counter, func(u *broker.Usage) int64 { return u.FetchBytes }, true},
	{"fetches_total", "Partition fetches that returned records (Kafka: TotalFetchRequestsPerSec, which counts empty ones too).", counter, func(u *broker.Usage) int64 { return u.Fetches }, false},
	{"fetch_errors_total", "Partition fetches that returned an error, except for being sent to a former leader (Kafka: FailedFetchRequestsPerSec).", counter, func(u *broker.Usage) int64 { return u.FetchErrors }, false},
	{"log_bytes", "Bytes that are stored (Kafka: Log Size).", gauge, func(u *broker.Usage) int64 { return u.StoredBytes }, true},
	{"start_offset", "First offset that is stored, summed over partitions (Kafka: LogStartOffset).", gauge, func(u *broker.Usage) int64 { return u.Start }, true},
	{"end_offset", "High watermark, summed over partitions (Kafka: LogEndOffset).", gauge, func(u *broker.Usage) int64 { return u.HighWatermark }, true},
}

// Descriptions of topicMetrics, in the same order, and of what topics have besides.
var (
	ofTopic, ofPartition = describeTopics()

	topicPartitions      = prometheus.NewDesc(metricNamePrefix+"topic_partitions", "Partitions that this broker has a replica of.", []string{"topic"}, nil)
	topicRecordsPerBatch = prometheus.NewDesc(metricNamePrefix+"topic_records_per_batch",
		"Average records per batch over the last one to two minutes; absent when idle. Below ten, raise linger.ms and batch.size.", []string{"topic"}, nil)
	topicBusiestRatio = prometheus.NewDesc(metricNamePrefix+"topic_busiest_partition_ratio",
		"Bytes appended to the busiest partition relative to the average, over the in-sync replicas on this broker and the last one to two minutes; absent when idle or with one partition. Values far above 1 indicate hot keys.", []string{"topic"}, nil)
)

func describeTopics() (topics, partitions []*prometheus.Desc) {
	for _, m := range topicMetrics {
		topics = append(topics, prometheus.NewDesc(metricNamePrefix+"topic_"+m.name, m.help, []string{"topic"}, nil))
		partitions = append(partitions, prometheus.NewDesc(metricNamePrefix+"partition_"+m.name, strings.Replace(m.help, ", summed over partitions", "", 1), []string{"topic", "partition"}, nil))
	}
	return topics, partitions
}

// topicDescriptions lists what collectTopics sends.
func topicDescriptions() []*prometheus.Desc {
	list := append([]*prometheus.Desc{topicPartitions, topicRecordsPerBatch, topicBusiestRatio}, ofTopic...)
	for n, m := range topicMetrics {
		if m.ofEach {
			list = append(list, ofPartition[n])
		}
	}
	return list
}

// collectTopics sends what look found of topics, and their partitions as far as those are asked for. The number of
// lines is bounded by the two settings, whatever the number of topics.
func (c *collector) collectTopics(look *topicLook, out chan<- prometheus.Metric) {
	send := func(row *topicRow, name string) {
		for n, m := range topicMetrics {
			out <- prometheus.MustNewConstMetric(ofTopic[n], m.kind, float64(m.value(&row.usage)), name)
		}
		out <- prometheus.MustNewConstMetric(topicPartitions, gauge, float64(row.partitions), name)
	}
	for i := range look.topics {
		row := &look.topics[i]
		send(row, row.name)
		if records := row.recordsPerBatch(); records > 0 {
			out <- prometheus.MustNewConstMetric(topicRecordsPerBatch, gauge, records, row.name)
		}
		if row.busiestRatio > 0 {
			out <- prometheus.MustNewConstMetric(topicBusiestRatio, gauge, row.busiestRatio, row.name)
		}
	}
	if look.leftOut > 0 || look.others.usage != (broker.Usage{}) {
		send(&look.others, otherTopics)
	}
	c.collectPartitions(look, out)
}

// collectPartitions sends metrics of single partitions, by the names of their topics, until there are enough.
func (c *collector) collectPartitions(look *topicLook, out chan<- prometheus.Metric) {
	left := c.server.config.MetricPartitionsMax
	for i := 0; i < len(look.topics) && left > 0; i++ {
		topic, err := c.server.broker.Topic([]byte(look.topics[i].name))
		if err != nil {
			continue // deleted meanwhile
		}
		for partition := range topic.Partitions {
			usage, here := topic.Usage(int32(partition))
			if !here || left == 0 {
				continue
			}
			left--
			for n, m := range topicMetrics {
				if m.ofEach {
					out <- prometheus.MustNewConstMetric(ofPartition[n], m.kind, float64(m.value(&usage)), topic.Name, strconv.Itoa(partition))
				}
			}
		}
	}
}
