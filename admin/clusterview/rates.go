package clusterview

import (
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/meta"
)

// Rates are per second. Followers do not count what they copy, so the sum over all brokers is the cluster's traffic.
type Rates struct {
	BytesIn   float64 `json:"bytes_in_per_second"`
	RecordsIn float64 `json:"records_in_per_second"`
	BatchesIn float64 `json:"batches_in_per_second"`
	BytesOut  float64 `json:"bytes_out_per_second"`
}

// Add includes other rates, multiplied by factor.
func (r *Rates) Add(other Rates, factor float64) {
	r.BytesIn += other.BytesIn * factor
	r.RecordsIn += other.RecordsIn * factor
	r.BatchesIn += other.BatchesIn * factor
	r.BytesOut += other.BytesOut * factor
}

// compactRates is Rates in half the memory.
type compactRates [4]float32

func (r Rates) compact() compactRates {
	return compactRates{float32(r.BytesIn), float32(r.RecordsIn), float32(r.BatchesIn), float32(r.BytesOut)}
}

func (c compactRates) expand() Rates {
	return Rates{float64(c[0]), float64(c[1]), float64(c[2]), float64(c[3])}
}

// meter derives the rates of a local replica from its counters.
type meter struct {
	counters [4]int64
	rates    compactRates
}

func (m *meter) advance(usage *broker.Usage, seconds float64) {
	for i, now := range [...]int64{usage.Bytes, usage.Records, usage.Batches, usage.FetchBytes} {
		grown := now - m.counters[i]
		if grown < 0 { // the log was replaced, or is offline
			grown = now
		}
		if now > 0 { // an offline log shows zero, and returns with its counters
			m.counters[i] = now
		}
		if m.rates[i] = 0; seconds > 0 {
			m.rates[i] = float32(float64(grown) / seconds)
		}
	}
}

// meters has the rates of this broker's replicas between the last two samples.
type meters struct {
	mu     sync.Mutex
	at     time.Time
	topics map[meta.TopicID][]meter // by partition
	total  Rates
}

// advance reads all counters and calls visit with the rates of each topic. seconds is the time since the last call, or 0.
func (ms *meters) advance(b *broker.Broker, now time.Time, visit func(topic string, rates Rates)) (total Rates, seconds float64) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if !ms.at.IsZero() {
		seconds = now.Sub(ms.at).Seconds()
	}
	topics := make(map[meta.TopicID][]meter, len(ms.topics))
	for topic := range b.Topics() {
		var rates Rates
		partitions := ms.topics[topic.ID]
		for i := range topic.Partitions {
			usage, local := topic.Usage(int32(i))
			if local && i >= len(partitions) {
				partitions = append(partitions, make([]meter, len(topic.Partitions)-len(partitions))...)
			}
			if local {
				partitions[i].advance(&usage, seconds)
				rates.Add(partitions[i].rates.expand(), 1)
			} else if i < len(partitions) {
				partitions[i] = meter{}
			}
		}
		if partitions != nil {
			topics[topic.ID] = partitions
		}
		if visit(topic.Name, rates); !topic.Internal {
			total.Add(rates, 1)
		}
	}
	ms.at, ms.topics, ms.total = now, topics, total
	return total, seconds
}

func (ms *meters) totalRates() Rates {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.total
}

func (ms *meters) rates(topic meta.TopicID, partition int) Rates {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if partitions := ms.topics[topic]; partition < len(partitions) {
		return partitions[partition].rates.expand()
	}
	return Rates{}
}
