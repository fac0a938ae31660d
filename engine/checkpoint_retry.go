package engine

import "time"

const checkpointRetryMin = 100 * time.Millisecond

// checkpointRetry repeats a checkpoint that writes wait for after a shortage. The pause doubles until the periodic
// checkpoint comes sooner.
type checkpointRetry struct {
	pause time.Duration // 0 after a success
	timer timer
}

func (r *checkpointRetry) expire(s *shard) {
	if r.pause > 0 {
		r.pause *= 2
		s.checkpointer.wantCheckpoint(s)
	}
}

func (r *checkpointRetry) schedule(s *shard) {
	if r.pause = max(r.pause, checkpointRetryMin); r.pause < s.options.CheckpointInterval {
		s.timers.set(&r.timer, s.now+r.pause, r)
	}
}
