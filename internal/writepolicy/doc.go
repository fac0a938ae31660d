// Package writepolicy decides when a shard's batches are written, and whether through the journal or directly to their
// segments. It does no I/O, reads no clock, and has no part in what counts as durable.
//
// # The trade
//
// A journal commit is one trip to the device, but its bytes are written again later. A direct commit writes them once.
// On new blocks it takes three trips in a row, because the file system commits its metadata, and operations for each log.
//
// While the device has room, a batch takes the sooner path. That is the journal, with as many frames in flight as the
// device runs in parallel (depth.go). A batch goes direct if that is about as soon: in a relaxed log, or, without
// pipelining, on recycled blocks and where the transfer takes longer than the trips.
//
// The device is saturated when batches mostly wait longer than a direct commit would take. [Device] judges that for all
// shards of a disk, and measures its capacity. Logs then take turns in a queue, and each sends all that it has, so writes
// grow with the backlog. [Shard] keeps just enough in flight to keep the device busy. A turn goes direct if the bytes
// sent since the last direct write cover a price. The price falls while the device is short of bytes, and rises when direct
// writes leave its bandwidth unused. Small turns are also paced, because a limit that is granted in slices hides the queue.
//
// Saturation ends when the load falls. It also ends on trial: after some time without a queue, or with a load that the
// journal used to sustain, because a rise in the device's latency looks like a queue. It returns only if batches then wait
// longer than they did during saturation, and the next trial comes eight times later.
//
// # States of a log
//
// [Decide] makes every transition except the two that report progress, [State.Submitted] and [State.Synced].
//
//	From                To          When
//	Journaling          Queued      it has bytes for a frame, or any bytes on a saturated device
//	Queued              Journaling  its turn puts them into a frame
//	Journaling, Queued  Writing     they bypass the journal
//	Journaling, Queued  Draining    they would, but it has entries in flight
//	Draining            Writing     those are durable
//	Writing             Syncing     Submitted
//	Syncing             Writing     it has a large backlog
//	Syncing             Requeued    the same on a saturated device, where any backlog of a relaxed log counts
//	Requeued            Writing     it has its turn
//	Syncing             Journaling  Synced
//	Requeued            Queued      Synced
//
// # Relaxed logs
//
// Staged batches are gathered before Decide sees them (staging.go): for up to 10 ms or 256 KiB, and from 4 MiB/s on for up
// to 250 ms or half of the staging ring, unless flush.ms is below a second or an fsync is due. A relaxed log stays in
// Syncing and keeps writing. When its writes become small or 30 s old, it is fsynced and returns to the journal.
package writepolicy
