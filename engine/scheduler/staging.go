package scheduler

import (
	"time"

	"ringlog/engine/plan"
)

// Trickles reports whether a relaxed log's direct writes since its last fsync are so small or so old that it should
// return to the journal.
func Trickles(bytes, writes int64, age time.Duration) bool {
	return age >= trickleAge || writes >= trickleWrites && bytes/writes < trickleBytes
}

// Delayable reports whether a flush.ms, where 0 is never, leaves time to delay a write. A batch can meet two staging delays.
func Delayable(flushMillis int64) bool {
	return flushMillis == 0 || flushMillis >= (2*stageDelayMax+waitMax).Milliseconds()
}

// Backlogged reports whether the queue, whose first log has waited so long, may exceed the time that Delayable allows for it.
func Backlogged(waited time.Duration) bool { return waited > waitMax/2 }

// StageFileBytes returns the size of the staging file's ring. Most loads use only plan.StageBytes of it.
func StageFileBytes(journalBytes int64) int64 {
	return plan.RoundDown(min(journalBytes/2, stageFileMax))
}

// Relaxed is what a shard's relaxed logs have appended in one second.
type Relaxed struct {
	Logs  int
	Bytes int64
}

// Delay returns how long staged batches are gathered. A light load is not worth a longer exposure to power loss.
func (r Relaxed) Delay() time.Duration {
	if r.Bytes >= stageBusyRate {
		return stageDelayMax
	}
	return plan.StageDelay
}

// Outgrows reports whether a ring of this size would force small writes.
func (r Relaxed) Outgrows(ringBytes int64) bool {
	return ringBytes/2 < min(int64(r.Logs)*stageLogBytes, r.Bytes/int64(time.Second/stageDelayMax))
}
