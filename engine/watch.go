package engine

import "ringlog/engine/disk"

// CanWatch reports whether Watch has an effect: the first shard has all logs under light load, and its disk is a disk.Watcher.
// That is not so with several disks, where one that blocks the thread would delay the others, or with several pinned shards.
func (e *Engine) CanWatch() bool {
	_, ok := e.shards[0].disk.(disk.Watcher)
	return ok && e.fitsOneThread()
}

func (e *Engine) fitsOneThread() bool {
	return len(e.shards) == 1 || !e.several() && len(e.volumes[0].options.Affinity) == 0
}

// Watch calls ready on the first shard's thread whenever descriptor is readable, until ready returns false. Requests that
// ready submits reach their shards without a thread handoff. It must not block or wait for the engine.
//
// Any goroutine may call Watch. It is best effort, as disk.Watcher is.
func (e *Engine) Watch(descriptor int, ready func() (again bool)) {
	if !e.fitsOneThread() {
		return
	}
	e.shards[0].inbox.send(message{call: &call{ended: make(chan struct{}), run: func(j *job) error {
		if watcher, ok := j.shard.disk.(disk.Watcher); ok {
			s := j.shard
			watcher.Watch(descriptor, func() bool { // called inside the shard's wait
				s.thread.Host(s.options.Monotonic())
				defer s.noteSleep()
				return ready()
			})
		}
		return nil
	}}})
}
