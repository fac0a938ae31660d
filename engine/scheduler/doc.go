// Package scheduler is a disk's scheduler. It decides when a shard's batches are written, and whether through the journal or
// directly to their segments. It also decides when the reads and writes of all other work start (transfers.go, shares.go), as
// docs/internals/scheduler.md explains. It does no I/O, reads no clock, and has no part in what counts as durable.
//
// # The trade
//
// A journal commit is one trip to the device, but its bytes are written again later. A direct commit writes them once.
// On new blocks it takes three trips in a row, because the file system commits its metadata, and operations for each log.
//
// While the device has bandwidth to spare, a batch takes the faster path. That is the journal, with up to four small frames in
// flight. A batch goes direct if that is about as fast: in a relaxed log, or, without pipelining, on recycled blocks and where
// the copy takes longer than the trips. A frame includes its fsync if it is small, or if commits are quick
// ([Journal.CombinesFlush]). thresholds.go has every number, with its reason.
//
// # Light and heavy logs
//
// A log is light if it and its topic get far fewer bytes than the logs that have seven eighths of the disk's load (weight.go).
// Equal logs are therefore all heavy, however many there are. A light log's batches are written at once. Other
// frames, direct writes and write-back pass through a window, in pieces of about 256 KiB. So an overload queues in the broker, where
// each log's next write grows while it waits, and the device's own queue stays short.
//
// # The three control loops
//
// The window (window.go) grows while writes finish within a target, and shrinks while they do not. The target is a little
// above the time of a probe, a write that found the device idle (idle.go). If the device is never idle, the shards let it run
// empty a few times a second. The shards of a disk share the window's size, and each may fill it.
//
// The capacity (device.go) is the rate at which the device wrote while it was saturated. Small turns are paced to it.
//
// The debt (device.go) is what was written beyond a budget of 90 % of the capacity. The higher it is, the smaller the batches that
// go direct. Second copies thus use only bandwidth that is left, as on a device that is short of operations rather than
// bytes. After a saturation the budget grows with time, in case the device has become faster.
//
// # States of a device
//
//	From             To         When
//	Spare, Rationed  Saturated  a backlog has waited for most of two periods in a row, without a pause of the device
//	Saturated        Rationed   it has not, for one period
//	Rationed         Spare      there is no debt, and the load fits the budget twice
//
// # States of a log
//
// [Decide] makes every transition except the two that report progress.
//
//	From                To          When
//	Journaling          Queued      it has bytes that may go into a frame
//	Queued              Journaling  its turn puts them there
//	Journaling, Queued  Writing     they bypass the journal
//	Journaling, Queued  Draining    they would, but it has entries in flight
//	Draining            Writing     those are durable
//	Writing             Syncing     it has submitted everything
//	Syncing             Writing     it has another piece
//	Syncing             Journaling  its writes are fsynced
//
// # Relaxed logs
//
// Staged batches are gathered before Decide sees them (staging.go): for up to 10 ms or 256 KiB, and from 4 MiB/s on for up
// to 250 ms or half of the staging ring, unless flush.ms is below a second or an fsync is due. A relaxed log stays in
// Syncing and keeps writing. When its writes become small or 30 s old, it is fsynced and returns to the journal.
//
// This package is implementation, and can change in any release.
package scheduler
