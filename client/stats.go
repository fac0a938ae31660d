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
	connectionFailures                               atomic.Int64
}

// Stats returns the current counters. It does not block, and any goroutine may call it.
func (c *Client) Stats() Stats {
	n := &c.counters
	return Stats{
		ProduceRequests:    n.produceRequests.Load(),
		ProduceRetries:     n.produceRetries.Load(),
		RecordsProduced:    n.recordsProduced.Load(),
		RecordsFailed:      n.recordsFailed.Load(),
		RecordsConsumed:    n.recordsConsumed.Load(),
		CommitFailures:     n.commitFailures.Load(),
		MembershipsLost:    n.membershipsLost.Load(),
		JobsSucceeded:      n.jobsSucceeded.Load(),
		JobsFailed:         n.jobsFailed.Load(),
		ConnectionFailures: n.connectionFailures.Load(),
		Warnings:           c.log.count.Load(),
	}
}
