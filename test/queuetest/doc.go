// Package queuetest tests and benchmarks work queues against broker processes: the native worker, the queue
// commands, and delivery under faults.
package queuetest
