package stream

import "time"

// roomPauseMax is how often, at the least, a waiting connection asks Options.HasRoom.
const roomPauseMax = 100 * time.Millisecond

// AwaitRoom holds an accepted connection until HasRoom allows it. Later ones wait in the kernel's queue. Before each
// pause it calls evict, which reports whether it has closed a connection. It returns false if stop was closed first.
func (o *Options) AwaitRoom(stop <-chan struct{}, evict func() bool) bool {
	if o.HasRoom == nil || o.HasRoom() {
		return true
	}
	o.Metrics.ConnectionsQueued.Add(1)
	o.Metrics.ListenersWaiting.Add(1)
	defer o.Metrics.ListenersWaiting.Add(-1)
	for pause := time.Millisecond; ; pause = min(2*pause, roomPauseMax) {
		if evict() {
			pause = time.Millisecond
		}
		select {
		case <-stop:
			return false
		case <-time.After(pause):
		}
		if o.HasRoom() {
			return true
		}
	}
}
