// Package agingtest checks that a cluster does not get more expensive with age. `make aging` runs it.
//
// Three brokers with expiries of a minute or two serve a steady churn of topics, groups, producers, transactions and
// connections. Node 1 is never restarted, so that leaks accumulate, and its resources are sampled. The other two are
// stopped and killed in turn. The run fails if a figure keeps rising or exceeds its bound, if a workload stops making
// progress, or if a record is lost or duplicated. Failed requests alone do not fail it: the machine may be overloaded.
package agingtest
