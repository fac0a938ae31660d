// Package costtest bounds what a request costs the real binary: process-wide locks, shared cache lines, shard messages
// and allocations. It runs on linux/amd64.
//
// The brokers need no special build. A copy of the binary gets a breakpoint on every atomic write and channel lock, and
// a signal handler that records each hit. The hits are counted by call site and cache line. A mutex is taken by an
// atomic write, so none has to be listed.
//
// The load has eight lanes, which run one after the other. Each has its own partition, shard, connections and event
// loop, and stripe.Current returns the lane's number, as if it also had its own core. A cache line that half of the lanes
// write is process-wide. What idle brokers do in the same time is subtracted.
//
// Plain writes, and the locks of the Go scheduler and allocator, are not counted.
package costtest
