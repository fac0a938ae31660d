package client

import "sync/atomic"

// Stats are the totals of a Client and of all its producers, consumers and workers since Dial.
type Stats struct {
	// ProduceRequests counts the Produce requests, including repeated ones. ProduceRetries counts the batches that were retried.
	ProduceRequests, ProduceRetries int64
	// RecordsProduced completed without an error, and RecordsFailed with one.
	RecordsProduced, RecordsFailed int64
	// RecordsConsumed counts the records that Poll has returned.
	RecordsConsumed int64
	// BytesProduced is the size of the batches that completed without an error. BytesConsumed is what brokers have sent to
	// consumers and workers, including what is prefetched. Both count compressed bytes with their framing.
	BytesProduced, BytesConsumed int64
	// ProduceLatency has one duration for each batch that completed without an error: from the call that buffered its first
	// record until the acknowledgement.
	ProduceLatency Latency
	// BufferedBytes is how much the open producers hold now, and BufferCapacity is the sum of their BufferBytes.
	BufferedBytes, BufferCapacity int64
	// CommitFailures counts the failed attempts to commit offsets outside transactions, including those that were retried.
	CommitFailures int64
	// MembershipsLost counts how often a consumer was removed from its group, or left it after MaxPollInterval.
	MembershipsLost int64
	// JobsSucceeded and JobsFailed count the calls of a worker's handler by their result.
	JobsSucceeded, JobsFailed int64
	// ConnectionFailures counts the connections that broke or could not be established.
	ConnectionFailures int64
	// Warnings includes those that the rate limit kept out of the log.
	Warnings int64
}

// counters are behind Stats. Hot paths add to them once per batch.
type counters struct {
	produceRequests, produceRetries                  atomic.Int64
	recordsProduced, recordsFailed                   atomic.Int64
	recordsConsumed, commitFailures, membershipsLost atomic.Int64
	jobsSucceeded, jobsFailed                        atomic.Int64
	bytesProduced, bytesConsumed                     atomic.Int64
	producers                                        atomic.Int64
	produceLatency                                   histogram
	connectionFailures                               atomic.Int64
}

// Stats returns the current counters. It does not wait for the network, and any goroutine may call it.
func (c *Client) Stats() Stats {
	n := &c.counters
	var buffered, capacity int64
	for _, p := range c.producers.list() {
		p.mu.Lock()
		buffered += int64(p.buffered)
		p.mu.Unlock()
		capacity += int64(p.config.BufferBytes)
	}
	return Stats{
		ProduceRequests:    n.produceRequests.Load(),
		ProduceRetries:     n.produceRetries.Load(),
		RecordsProduced:    n.recordsProduced.Load(),
		RecordsFailed:      n.recordsFailed.Load(),
		RecordsConsumed:    n.recordsConsumed.Load(),
		BytesProduced:      n.bytesProduced.Load(),
		BytesConsumed:      n.bytesConsumed.Load(),
		ProduceLatency:     n.produceLatency.summary(),
		BufferedBytes:      buffered,
		BufferCapacity:     capacity,
		CommitFailures:     n.commitFailures.Load(),
		MembershipsLost:    n.membershipsLost.Load(),
		JobsSucceeded:      n.jobsSucceeded.Load(),
		JobsFailed:         n.jobsFailed.Load(),
		ConnectionFailures: n.connectionFailures.Load(),
		Warnings:           c.log.count.Load(),
	}
}
