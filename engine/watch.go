package engine

import "ringlog/engine/disk"

// CanWatch reports whether Watch has an effect: the engine has one shard, and its disk is a disk.Watcher.
func (e *Engine) CanWatch() bool {
	_, ok := e.shards[0].disk.(disk.Watcher)
	return ok && len(e.shards) == 1
}

// Watch calls ready on the shard's thread whenever descriptor is readable, until ready returns false. Requests that
// ready submits reach the shard without a thread handoff. It must not block or wait for the engine.
//
// Any goroutine may call Watch. It is best effort, as disk.Watcher is, and does nothing with several shards, where
// most requests would be for another thread anyway.
func (e *Engine) Watch(descriptor int, ready func() (again bool)) {
	if len(e.shards) > 1 {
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
