package engine

import "ringlog/engine/disk"

// CanWatch reports whether Watch has an effect: the first shard's disk is a disk.Watcher, and the only disk in use. With
// several, one that blocks the thread would delay the others.
func (e *Engine) CanWatch() bool {
	_, ok := e.shards[0].disk.(disk.Watcher)
	return ok && e.usesOneDisk()
}

func (e *Engine) usesOneDisk() bool { return len(e.shards) == 1 || !e.several() }

// Watch calls ready on the first shard's thread whenever descriptor is readable, until ready returns false. Requests that
// ready submits reach that shard without a thread handoff. It must not block or wait for the engine.
//
// Any goroutine may call Watch. It is best effort, as disk.Watcher is.
func (e *Engine) Watch(descriptor int, ready func() (again bool)) {
	if !e.usesOneDisk() {
		return
	}
	e.shards[0].inbox.send(message{call: &call{ended: make(chan struct{}), run: func(j *job) error {
		if watcher, ok := j.shard.disk.(disk.Watcher); ok {
			s := j.shard
			watcher.Watch(descriptor, func() bool { // called inside the shard's wait
				began := s.options.Monotonic()
				s.thread.Host(began)
				defer s.meter.exclude(s, began)
				defer s.noteSleep()
				return ready()
			})
		}
		return nil
	}}})
}
