package client

import "sync/atomic"

// Stats are the totals of a Client and of all its producers, consumers and workers since Dial.
type Stats struct {
	// ProduceRequests counts the Produce requests, including repeated ones. ProduceRetries counts the batches that were retried.
	ProduceRequests, ProduceRetries int64
	// RecordsProduced completed without an error, and RecordsFailed with one.
	RecordsProduced, RecordsFailed int64
	// Warnings includes those that the rate limit kept out of the log.
	Warnings int64
}

// counters are behind Stats. Hot paths add to them once per batch.
type counters struct {
	produceRequests, produceRetries atomic.Int64
	recordsProduced, recordsFailed  atomic.Int64
}

// Stats returns the current counters. It does not block, and any goroutine may call it.
func (c *Client) Stats() Stats {
	n := &c.counters
	return Stats{
		ProduceRequests: n.produceRequests.Load(),
		ProduceRetries:  n.produceRetries.Load(),
		RecordsProduced: n.recordsProduced.Load(),
		RecordsFailed:   n.recordsFailed.Load(),
		Warnings:        c.log.count.Load(),
	}
}
