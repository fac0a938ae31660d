package clientmetrics

import "cmp"

// metric is one of the pushed metrics that are kept.
type metric int

const (
	batchSize metric = iota
	queueTime
	retryRate
	requestLatency
	nodeLatency
	fetchLatency
	metricCount
)

var metricNames = [metricCount]string{
	batchSize:      "org.apache.kafka.producer.batch.size.avg",
	queueTime:      "org.apache.kafka.producer.record.queue.time.avg",
	retryRate:      "org.apache.kafka.producer.record.retry.rate",
	requestLatency: "org.apache.kafka.producer.request.latency.avg",
	nodeLatency:    "org.apache.kafka.producer.node.request.latency.avg",
	fetchLatency:   "org.apache.kafka.consumer.fetch.manager.fetch.latency.avg",
}

// Names lists the metrics that reports use.
func Names() []string {
	names := metricNames
	return names[:]
}

// valueMax rejects values that no client measures, and keeps sums finite.
const valueMax = 1e12

// values has the mean of each metric's data points.
type values [metricCount]struct {
	sum     float64
	nonzero int32
	present bool
}

// add ignores NaN, which Java sends without samples. Zero does not lower the mean, because librdkafka sends it for
// each broker that it has not used.
func (v *values) add(m metric, value float64) {
	if value >= 0 && value <= valueMax {
		v[m].present = true
		if v[m].sum += value; value > 0 {
			v[m].nonzero++
		}
	}
}

func (v *values) mean(m metric, unit float64) *float64 {
	if !v[m].present {
		return nil
	}
	return new(v[m].sum / float64(max(v[m].nonzero, 1)) / unit)
}

// Reported is what a client instance pushed last. A figure that it did not push is nil.
type Reported struct {
	Instance       string   `json:"instance_id"`
	AgeSeconds     float64  `json:"age_seconds"`
	BatchBytes     *float64 `json:"batch_bytes"`
	QueueSeconds   *float64 `json:"queue_seconds"`
	RetryRate      *float64 `json:"retries_per_second"`
	ProduceSeconds *float64 `json:"produce_seconds"`
	FetchSeconds   *float64 `json:"fetch_seconds"`
}

func (v *values) reported() Reported {
	const millis = 1000
	return Reported{
		BatchBytes: v.mean(batchSize, 1), QueueSeconds: v.mean(queueTime, millis), RetryRate: v.mean(retryRate, 1),
		ProduceSeconds: cmp.Or(v.mean(requestLatency, millis), v.mean(nodeLatency, millis)), FetchSeconds: v.mean(fetchLatency, millis),
	}
}

// delay is the time from send to acknowledgement, in seconds.
func (r *Reported) delay() float64 {
	if r == nil {
		return 0
	}
	return orZero(r.QueueSeconds) + orZero(r.ProduceSeconds)
}

func orZero(value *float64) float64 {
	if value == nil {
		return 0
	}
	return *value
}
