package engine

import (
	"slices"
	"time"
)

// A replica can remember a million producers. Walking them on the shard would stall the commits of all its logs, so
// the shard only takes a frozen view, which another goroutine reads. A large snapshot is likewise restored into a fork.

const (
	// restoreInlineBytesMax is the largest snapshot that the shard restores itself.
	restoreInlineBytesMax = 1 << 20
	// A sweep waits for sweepPause once it has freed sweepEntries.
	sweepEntries = 4096
	sweepPause   = 50 * time.Millisecond
)

// FrozenState is immutable, and any goroutine may read it. Its methods are those of Replica.
type FrozenState interface {
	AppendSnapshot(dst []byte) []byte
	Remembered(nowMillis int64, offsets []int64) []int64
}

// capturedState is a replica's side state at one moment: frozen if it is large, otherwise already encoded.
type capturedState struct {
	frozen  FrozenState
	encoded []byte
}

func (l *Log) captureState() capturedState {
	if frozen := l.replica.Freeze(); frozen != nil {
		return capturedState{frozen: frozen}
	}
	return capturedState{encoded: l.replica.AppendSnapshot(nil)}
}

func (c capturedState) encode() []byte {
	if c.frozen != nil {
		return c.frozen.AppendSnapshot(nil)
	}
	return c.encoded
}

// rememberedBatches returns Replica.Remembered in ascending order.
func (l *Log) rememberedBatches(j *job) (offsets []int64, err error) {
	nowMillis, frozen := j.shard.expiryMillis(), l.replica.Freeze()
	if frozen == nil {
		offsets = l.replica.Remembered(nowMillis, nil)
		slices.Sort(offsets)
		return offsets, nil
	}
	err = j.offload(func() error {
		offsets = frozen.Remembered(nowMillis, nil)
		slices.Sort(offsets)
		return nil
	})
	return offsets, err
}

// restoreState is Replica.Restore, off the shard if the snapshot is large.
func (j *job) restoreState(replica Replica, snapshot []byte) error {
	if len(snapshot) <= restoreInlineBytesMax {
		return replica.Restore(snapshot)
	}
	fork := replica.Fork()
	err := j.offload(func() error { return fork.Restore(snapshot) })
	if err == nil {
		replica.Adopt(fork)
	}
	return err
}

// sweep takes one step of Replica.Sweep.
func (l *Log) sweep() (freed int) {
	if !l.truncating() {
		freed = l.replica.Sweep(l.shard.expiryMillis())
		l.noteSwept(freed)
	}
	return freed
}

// replicaSweep sweeps a shard's logs. When there is much to free, it pauses to let the shard commit.
type replicaSweep struct{ resume timer }

func (w *replicaSweep) expire(s *shard) {
	freed := 0
	for l := range s.logs.all {
		freed += l.sweep()
		if freed >= sweepEntries {
			s.timers.set(&w.resume, s.now+sweepPause, w)
			return
		}
	}
}
