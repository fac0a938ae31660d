package engine

import (
	"slices"

	"ringlog/engine/plan"
)

// Reclaimer owns files next to the logs that it gives up so that no append is rejected for lack of space.
// Disks are indexes into Options.Disks.
type Reclaimer interface {
	// Reclaimable reports whether Reclaim may help. It runs on a shard and must not block.
	Reclaimable(disk int) bool
	// Reclaim deletes files of the disk until its file system has freeBytes free. It runs outside the shards.
	Reclaim(disk int, freeBytes int64)
}

// SetReclaimer sets what the engine calls before it rejects an append for lack of space.
func (e *Engine) SetReclaimer(r Reclaimer) { e.reclaimer.Store(&r) }

// FreeBytesMin returns how much of a disk is kept free, or 0 if that is not known yet. It does not block.
func (e *Engine) FreeBytesMin(disk int) (bytes int64) {
	for _, s := range e.volumes[disk].shards {
		bytes = max(bytes, s.counters.space.min.Load())
	}
	return bytes
}

// reclaimMargin is what reclaim asks for beyond an append, so that the next ones find space too.
const reclaimMargin = 4 * plan.PrepareStepMin

// reclaim asks for the space of an append from all disks on the shard's file system, after even the smallest
// reservation has failed. It reports whether another attempt may succeed.
func (s *shard) reclaim(j *job, bytes int64) bool {
	r, volumes := s.reclaimable()
	if len(volumes) == 0 {
		return false
	}
	free := s.space.min + s.space.taken + s.reserve.want() + bytes + reclaimMargin
	err := j.offload(func() error {
		for _, v := range volumes {
			r.Reclaim(v.index, free)
		}
		return nil
	})
	return err == nil && s.noteFreed(j)
}

// noteFreed restores the emergency reserve and measures the free space again. It returns false if the shard has ended.
func (s *shard) noteFreed(j *job) bool {
	var err error
	if s.reserve.full { // no log gets space until it is back
		s.reserve.keep()
		err = j.until(func() bool { return !s.reserve.making })
	}
	return err == nil && (!s.space.enabled() || !isClosed(s.space.look(j)))
}

// reclaimable returns the disks on the shard's file system that have space to give up.
func (s *shard) reclaimable() (Reclaimer, []*volume) {
	r := s.engine.reclaimer.Load()
	if r == nil {
		return nil, nil
	}
	return *r, slices.DeleteFunc(slices.Clone(s.engine.volumes), func(v *volume) bool {
		return v.fileSystem.Load() != s.volume.fileSystem.Load() || v.err() != nil || !(*r).Reclaimable(v.index)
	})
}
