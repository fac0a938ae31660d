package client

import "context"

// waitLock is a mutex that may be held across a wait for the network. It serves goroutines in the order of their
// arrival, and they can give up.
type waitLock chan struct{}

func newWaitLock() waitLock { return make(waitLock, 1) }

func (l waitLock) lock() { l <- struct{}{} }

func (l waitLock) release() { <-l }

func (l waitLock) tryAcquire() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

// acquire takes a free lock even if ctx has ended.
func (l waitLock) acquire(ctx context.Context) error {
	if l.tryAcquire() {
		return nil
	}
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// unlocked lets other goroutines use the consumer during a wait. REQUIRES: s.state.
func (s *Consumer) unlocked(wait func()) {
	s.state.release()
	defer s.state.lock()
	wait()
}
