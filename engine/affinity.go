package engine

import (
	"fmt"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/internal/base/affinity"
)

// ShardAffinity is where a shard runs and keeps its records. It needs Linux.
type ShardAffinity struct {
	CPU int
	// Workers are the CPUs for the kernel's I/O workers. If they include CPU, the kernel may use no other.
	Workers []int
	// Tail, if set, replaces Options.Tail for this shard.
	Tail *buffer.Pool
}

// affinity returns nil for a shard that is not pinned.
func (v *volume) affinity(slot int) *ShardAffinity {
	if slot >= len(v.options.Affinity) {
		return nil
	}
	return &v.options.Affinity[slot]
}

// tailPool returns the pool of the volume's shard in slot.
func (e *Engine) tailPool(v *volume, slot int) *buffer.Pool {
	if a := v.affinity(slot); a != nil && a.Tail != nil {
		return a.Tail
	}
	return e.options.Tail
}

// tailUsers counts the shards of all disks that keep their tails in pool.
func (e *Engine) tailUsers(pool *buffer.Pool) (count int64) {
	for _, s := range e.shards {
		if s.options.Tail == pool {
			count++
		}
	}
	return count
}

// spawn starts the shard's goroutine.
func (s *shard) spawn(run func()) {
	if s.volume.affinity(s.slot) == nil {
		go run()
		return
	}
	s.pinnable = true
	affinity.Go(run)
}

// pin applies the shard's affinity. It follows each opening of the disk, before the first operation starts a worker.
func (s *shard) pin() error {
	if !s.pinnable {
		return nil
	}
	a := s.volume.affinity(s.slot)
	if pinner, ok := s.disk.(disk.WorkerPinner); ok {
		if err := pinner.PinWorkers(a.Workers); err != nil {
			return err
		}
	}
	return affinity.Pin(fmt.Sprint("shard-", s.number), affinity.Set{a.CPU})
}

// pinAgain only logs a failure, as after a change of the cpuset: that is no reason to keep a disk offline.
func (s *shard) pinAgain() {
	if err := s.pin(); err != nil {
		s.logger.Warn("cannot restore the CPU affinity of a reopened shard", "shard", s.number, "error", err)
	}
}
