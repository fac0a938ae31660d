package engine

import "slices"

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

// reclaim asks for bytes above the free-space minimum, from all disks on the shard's file system. It reports whether
// another attempt may succeed.
func (w *watermark) reclaim(j *job, bytes int64) bool {
	e, own := w.shard.engine, w.shard.volume
	r := e.reclaimer.Load()
	if r == nil {
		return false
	}
	volumes := slices.DeleteFunc(slices.Clone(e.volumes), func(v *volume) bool {
		return v.syncFailed != own.syncFailed || v.err() != nil || !(*r).Reclaimable(v.index)
	})
	if len(volumes) == 0 {
		return false
	}
	free := w.min + w.taken + bytes
	err := j.offload(func() error {
		for _, v := range volumes {
			(*r).Reclaim(v.index, free)
		}
		return nil
	})
	return err == nil && (!w.enabled() || !isClosed(w.look(j)))
}
