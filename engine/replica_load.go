package engine

import (
	"sync/atomic"
	"time"
)

// The logs of a broker that restarts with less memory may have stored more side state than fits, and many of them open
// at once. Two things keep the heap bounded:
//
//   - A snapshot is read whole, so the logs of a disk take turns once those in memory exceed snapshotsHeldBytesMax.
//   - A Replica limits its own growth while it loads, but it cannot make others yield. So the shard sweeps its logs,
//     including those that are still opening, after each sweepRestoredBytes of snapshots.

const (
	snapshotsHeldBytesMax = 8 << 20
	snapshotTurnPoll      = time.Millisecond
	sweepRestoredBytes    = 1 << 20
)

// heldSnapshots counts the bytes of the snapshots that the logs of one disk are restoring. It is not shared between
// disks, so that one that hangs delays no other.
type heldSnapshots struct{ bytes atomic.Int64 }

// acquire waits for room. A snapshot above the limit is admitted alone.
func (h *heldSnapshots) acquire(j *job, bytes int64) error {
	for {
		held := h.bytes.Load()
		if held > 0 && held+bytes > snapshotsHeldBytesMax {
			if err := j.sleep(snapshotTurnPoll); err != nil {
				return err
			}
		} else if h.bytes.CompareAndSwap(held, held+bytes) {
			return nil
		}
	}
}

func (h *heldSnapshots) release(bytes int64) { h.bytes.Add(-bytes) }

// replicaLoads is a shard's state of loading.
type replicaLoads struct {
	logs          logList // that are being opened
	restoredBytes int     // since the last sweep
}

// noteRestored makes room for the next snapshots. The sweep does not pause, because loading would outrun it.
func (s *shard) noteRestored(bytes int) {
	s.loads.restoredBytes += bytes
	if s.loads.restoredBytes < sweepRestoredBytes {
		return
	}
	s.loads.restoredBytes = 0
	for _, logs := range [...]*logList{&s.logs, &s.loads.logs} {
		for l := range logs.all {
			for l.sweep() > 0 {
			}
		}
	}
}
