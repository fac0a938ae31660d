// Package writepolicy decides how a shard's batches reach the device: when they are written, and whether through the
// journal or directly to their segments. It does no I/O and reads no clock.
//
// While the device has room, the policy minimizes latency: every log writes at once (Pending.Direct). When Load finds
// the device saturated, it minimizes the device's work instead: logs write in groups (Load.StartAt), and each group is
// divided so that it is as short of operations as of bytes (Split).
package writepolicy

import (
	"time"

	"ringlog/engine/plan"
)

// On a device with room, a log goes direct with 48 KiB pending, or 16 KiB once the shard has 32 MiB pending. Smaller
// batches stay in the journal until the shard has 256 KiB pending. A direct log alternates between writing everything
// pending and one fsync; with a backlog of 2 MiB, the two overlap.
//
// Staged batches are gathered for up to 10 ms or 256 KiB, unless flush.ms is below a second or an fsync is due. From 4
// MiB/s on they are gathered for up to 250 ms or half of the ring. A log with 21 KB then bypasses the journal and
// writes only full blocks. A log whose direct writes become small or 30 s old is fsynced, and returns to the journal.

// OperationBytes is how many bytes cost a device as much as one operation. Cloud volumes are sold at this ratio, and it
// is near the size from which a write to the segment overtakes the journal on a local SSD (plan.DirectBytes).
const OperationBytes = 125_000_000 / 3000

// queueBytes is the backlog from which a device's throughput matters more than its latency.
const queueBytes = plan.PieceBytes

// Pending is what one log has to write.
type Pending struct {
	plan.Route
	Batches int64
	Staged  bool // nobody waits for the write
}

// Direct reports whether the bytes bypass the journal on a device that has room.
func (p Pending) Direct() bool {
	switch {
	case !Fits(p.Bytes, p.FrameBytes):
		return true
	case p.Staged: // the write needs no fsync and no partial block
		return p.Bytes >= OperationBytes/2
	case p.Unanswered < queueBytes && p.Bytes < p.Batches*plan.DirectBytes:
		return false // a log cannot overlap the two paths, so a change would stall a pipelined producer
	}
	return p.Route.Direct()
}

// Fits reports whether the journal takes an entry of this size.
func Fits(bytes, frameBytes int64) bool { return bytes < frameBytes/2 }

// Trickles reports whether a relaxed log's direct writes since its last fsync are so small or so old that it should
// return to the journal.
func Trickles(bytes, writes int64, age time.Duration) bool {
	const sample, ageMax = 256, 30 * time.Second
	return age >= ageMax || writes >= sample && bytes/writes < OperationBytes/8
}

// stageDelayMax is how long a busy shard gathers staged batches at most.
const stageDelayMax = 250 * time.Millisecond

// Delayable reports whether a flush.ms, where 0 is never, leaves time to delay a write. A batch can meet two staging delays.
func Delayable(flushMillis int64) bool {
	return flushMillis == 0 || flushMillis >= (2*stageDelayMax+BlockedMax).Milliseconds()
}

// StageFileBytes returns the size of the staging file's ring. Most loads use only plan.StageBytes of it.
func StageFileBytes(journalBytes int64) int64 { return plan.RoundDown(min(journalBytes/2, 16<<20)) }

// Relaxed is what a shard's relaxed logs have appended in one second.
type Relaxed struct {
	Logs  int
	Bytes int64
}

// Delay returns how long staged batches are gathered. A light load is not worth a longer exposure to power loss.
func (r Relaxed) Delay() time.Duration {
	if r.Bytes >= 4<<20 {
		return stageDelayMax
	}
	return plan.StageDelay
}

// Outgrows reports whether a ring of this size would force small writes.
func (r Relaxed) Outgrows(ringBytes int64) bool {
	return ringBytes/2 < min(int64(r.Logs)*2*OperationBytes, r.Bytes/int64(time.Second/stageDelayMax))
}
