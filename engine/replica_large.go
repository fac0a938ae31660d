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

// LargeReplica is a Replica whose side state can grow large.
type LargeReplica interface {
	// Freeze returns the current side state, or nil if that is small enough to be read on the shard.
	Freeze() FrozenState
	// Sweep frees a bounded number of entries that have expired or exceed their memory, and returns that number.
	// It is called periodically, also on an idle log, and may be called while the log is recovered.
	// nowMillis is 0 while expiry is paused.
	Sweep(nowMillis int64) (freed int)
}

// FrozenState is immutable, and any goroutine may read it. Its methods are those of Replica.
type FrozenState interface {
	AppendSnapshot(dst []byte) []byte
	Remembered(nowMillis int64, offsets []int64) []int64
}

func (l *Log) freeze() FrozenState {
	if large, ok := l.replica.(LargeReplica); ok {
		return large.Freeze()
	}
	return nil
}

// capturedState is a replica's side state at one moment: frozen if it is large, otherwise already encoded.
type capturedState struct {
	frozen  FrozenState
	encoded []byte
}

func (l *Log) captureState() capturedState {
	if frozen := l.freeze(); frozen != nil {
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
	nowMillis, frozen := j.shard.expiryMillis(), l.freeze()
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
	forkable, ok := replica.(ForkableReplica)
	if _, large := replica.(LargeReplica); !ok || !large || len(snapshot) <= restoreInlineBytesMax {
		return replica.Restore(snapshot)
	}
	fork := forkable.Fork()
	err := j.offload(func() error { return fork.Restore(snapshot) })
	if err == nil {
		forkable.Adopt(fork)
	}
	return err
}

// sweep takes one step of LargeReplica.Sweep.
func (l *Log) sweep() (freed int) {
	if large, ok := l.replica.(LargeReplica); ok && !l.cut.active {
		freed = large.Sweep(l.shard.expiryMillis())
		l.noteSwept(freed)
	}
	return freed
}

// replicaSweep sweeps a shard's logs. When there is much to free, it pauses to let the shard commit.
type replicaSweep struct{ resume timer }

func (w *replicaSweep) expire(s *shard) {
	freed := 0
	for _, l := range s.logs {
		freed += l.sweep()
		if freed >= sweepEntries {
			s.timers.set(&w.resume, s.now+sweepPause, w)
			return
		}
	}
}
