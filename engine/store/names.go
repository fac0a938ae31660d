package store

import (
	"context"
	"sync"
)

// nameLocks has a lock for each name.
type nameLocks struct {
	mutex sync.Mutex
	held  map[string]chan struct{} // closed by unlock
}

func (n *nameLocks) lock(ctx context.Context, name string) error {
	for {
		released := n.tryLock(name)
		if released == nil {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryLock takes the lock and returns nil, or returns a channel that is closed when its holder releases it.
func (n *nameLocks) tryLock(name string) <-chan struct{} {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if released, held := n.held[name]; held {
		return released
	}
	if n.held == nil {
		n.held = map[string]chan struct{}{}
	}
	n.held[name] = make(chan struct{})
	return nil
}

func (n *nameLocks) unlock(name string) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	close(n.held[name])
	delete(n.held, name)
}
