// Package txntest tests and benchmarks transactions against broker processes.
package txntest
