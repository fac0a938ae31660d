// Package apistats counts the requests of other frontends in the series of the equivalent Kafka API, so that one
// set of alerts covers all frontends.
package apistats

import (
	"sync/atomic"
	"time"

	"ringlog/internal/base/ratelog"
)

// API is a Kafka API key.
type API int16

// The APIs that other frontends have an equivalent of.
const (
	Produce                API = 0
	Fetch                  API = 1
	ListOffsets            API = 2
	Metadata               API = 3
	OffsetCommit           API = 8
	OffsetFetch            API = 9
	FindCoordinator        API = 10
	CreateTopics           API = 19
	DeleteTopics           API = 20
	DeleteRecords          API = 21
	InitProducerID         API = 22
	OffsetForLeaderEpoch   API = 23
	EndTxn                 API = 26
	TxnOffsetCommit        API = 28
	SASLAuthenticate       API = 36
	ConsumerGroupHeartbeat API = 68
	ConsumerGroupDescribe  API = 69
	ShareFetch             API = 78
	ShareAcknowledge       API = 79

	DescribeShareGroupOffsets API = 90
	AlterShareGroupOffsets    API = 91
)

// Recorder is safe for concurrent use. A nil Recorder counts nothing.
type Recorder struct {
	Observe                                 func(key int16, took time.Duration, failed bool)
	Panics, SkewedBatches, OffsetsCommitted *atomic.Int64
	ClockLogger                             *ratelog.Logger
}

// Request counts a request that has been answered.
func (r *Recorder) Request(api API, began time.Time, failed bool) {
	if r != nil {
		r.Observe(int16(api), time.Since(began), failed)
	}
}

// Panic counts a recovered panic.
func (r *Recorder) Panic() {
	if r != nil {
		r.Panics.Add(1)
	}
}

// Committed counts an acknowledged offset commit for one partition.
func (r *Recorder) Committed() {
	if r != nil {
		r.OffsetsCommitted.Add(1)
	}
}

// Skew reports a stored batch whose timestamps are far from the broker's clock.
func (r *Recorder) Skew(topic string, partition int32, clientID string, aheadMillis int64) {
	const clientIDBytesMax = 256
	if r != nil {
		r.SkewedBatches.Add(1)
		r.ClockLogger.Warn("record timestamps are far from the clock of the broker; retention uses the append time",
			"topic", topic, "partition", partition, "client_id", clientID[:min(len(clientID), clientIDBytesMax)], "ahead_seconds", aheadMillis/1000)
	}
}
