package writepolicy

import (
	"time"

	"ringlog/engine/plan"
)

// Trickles reports whether a relaxed log's direct writes since its last fsync are so small or so old that it should
// return to the journal.
func Trickles(bytes, writes int64, age time.Duration) bool {
	const sample, ageMax = 256, 30 * time.Second
	return age >= ageMax || writes >= sample && bytes/writes < DirectMin/4
}

// stageDelayMax is how long a busy shard gathers staged batches at most.
const stageDelayMax = 250 * time.Millisecond

// Delayable reports whether a flush.ms, where 0 is never, leaves time to delay a write. A batch can meet two staging delays.
func Delayable(flushMillis int64) bool {
	return flushMillis == 0 || flushMillis >= (2*stageDelayMax+queueTimeMax).Milliseconds()
}

// Backlogged reports whether the queue, whose first log has waited so long, may exceed the time that Delayable allows for it.
func Backlogged(waited time.Duration) bool { return waited > queueTimeMax/2 }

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
	return ringBytes/2 < min(int64(r.Logs)*4*DirectMin, r.Bytes/int64(time.Second/stageDelayMax))
}
