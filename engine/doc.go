// Package engine is the storage engine: append-only logs of record batches on
// one or more disks, made durable by group commit. Package broker calls it
// through [API] and through further methods of [Engine]; package replica decides,
// through [Replica], what is appended and what readers may see.
//
// # Ownership
//
// A shard owns a disk.Disk and the logs on it. One goroutine at a time runs a shard's state. Usually that is the loop
// of an [Engine], locked to its thread, or a test's own goroutine through a [Stepper]. While a shard waits for its disk, it can lend
// its state to another goroutine (visit.go): to a caller of the library if it is the only shard (inline.go), or to the
// watchdog when a hung disk blocks the shard's thread (blocked.go). All other goroutines, including other shards, send
// messages through an inbox, read a Log's published frontiers, and hold counted
// references to memory. A shard works on its logs without locks. Short locks guard what
// goroutines share on the data path, including the inbox, the routing of logs to shards (route.go),
// reads that wait on several shards (read.go), unsent responses (spare.go) and the memory pools.
//
// # Shards
//
//	          ┌▶ inbox ─▶ shard 0 ─▶ disk.Disk ─┬─▶ volume 0
//	Engine ───┼▶ inbox ─▶ shard 1 ─▶ disk.Disk ─┘
//	   │      └▶ inbox ─▶ shard 2 ─▶ disk.Disk ───▶ volume 1
//	   └ Log.home ◀─ the volume's placement table
//
// A volume is one directory, normally a disk of its own, and fails alone (volume.go, assign.go).
// A group of appends goes whole to each shard of its logs, and each takes its own of
// it (group.go). A read of several shards asks those that have data (read.go). What the
// last run left is read once, before any shard takes a log (boot.go), so the number of shards
// may change between runs; a log can change its shard at any time (shard_move.go).
// In a broker, logs stay on the first shard of their disk until its thread is saturated (shard_balance.go,
// package balance), and only the shards in use divide the engine's budgets (shard_balance.go).
// What belongs to all of them is the registry of open logs and
// the pools of memory; a shard that has none left asks the others (memory.go).
//
// # The life of a batch
//
//	Append ─▶ inbox ─▶ room? ─▶ Replica.Step ─▶ offset, copy into the tail
//	                    │ no: waits for space, memory or a trim, in order
//	                    ▼
//	tail ─┬─ relaxed logs: a copy in the staging file counts as written (stage.go)
//	      ▼
//	write queue ─┬─▶ frame of all logs ─▶ write ─▶ durable, in order ─▶ J ─┐
//	             │    └ later ─▶ written back, fsynced by a trim ─▶ S      ├▶ durable = max(S, J)
//	             └─▶ write to the segment ─▶ fsync round ─▶ S ─────────────┘        │
//	                            Replica.Step ─▶ high watermark ─▶ readers, answers ◀┘
//
//	offset    start ≤ high watermark ≤ durable ≤ written ≤ next
//	bytes                              flushed ≤ completed ≤ submitted ≤ next
//
// The high watermark of a relaxed log may pass durable, but never written.
//
// Package scheduler chooses the path, and keeps the queue of an overload in the shard (write_queue.go).
// It also schedules what jobs read and write (transfer.go).
// Writes of a log complete in any order and count in order, and so do frames; a flush covers what
// had completed when it was submitted; published frontiers stop at the first
// segment whose name is not durable. That is all there is to "acknowledged means
// durable", and each step is a comparison in write.go, commit.go, journal.go or log.go.
// Without a journal everything goes the second way. A start merges what the journal has and the
// segments have not (journal_replay.go) before any log is opened. docs/internals/journal.md is the design.
//
// # A log
//
//	            Create            Lead, Append, Read, Truncate, ...
//	 (nothing) ───────▶ open ◀──────────────────────────────────┐
//	                     ▲ │ └──────────────────────────────────┘
//	Open: recover, flush │ │ write or flush failed      Delete, Close
//	                     │ ▼                                 │
//	          on disk ───┘ poisoned: reads only ─────────────┴──▶ closed
//	             │ durable bytes are gone        ▲
//	             └──────────▶ fenced ────────────┘
//
// lifecycle.go has the states of an open log, the lists that it can be in, and the holds that count its work in flight.
//
// # Work of several steps
//
// Whatever needs the disk more than once (open, roll, seal, truncate, retention,
// checkpoint, reads behind the tail) is a job: straight-line code in a coroutine
// on the shard's thread that gives the thread back at each wait (job.go). Appends,
// writes and flushes are no jobs but a state machine that allocates nothing.
//
// How the files look is written in packages segment and journal, what decides in
// packages plan and scheduler, how disks behave in package disk.
//
// This package is implementation, and can change in any release.
package engine
