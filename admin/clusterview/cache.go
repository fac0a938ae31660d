package clusterview

import (
	"context"
	"sync"
	"time"
)

// cacheEntriesMax bounds the results that are kept. Beyond it, only concurrent callers share one.
const cacheEntriesMax = 64

// cache lets callers share results, so that the load on the cluster does not grow with the number of open pages.
type cache struct {
	mu      sync.Mutex
	entries map[string]func() (any, []Missing)
}

// cached returns the result for a key. If there is none, it calls load, which also returns how long its result is valid.
// load must bound its own time: it outlives a canceled ctx, because other callers may wait for it.
func cached[T any](ctx context.Context, c *cache, key string, load func(context.Context) (T, []Missing, time.Duration)) (T, []Missing) {
	c.mu.Lock()
	if c.entries == nil {
		c.entries = map[string]func() (any, []Missing){}
	}
	entry := c.entries[key]
	if entry == nil {
		entry = sync.OnceValues(func() (value any, missing []Missing) {
			var lifetime time.Duration
			defer func() { c.expire(key, lifetime) }()
			value, missing, lifetime = load(context.WithoutCancel(ctx))
			return value, missing
		})
		c.entries[key] = entry
	}
	c.mu.Unlock()
	value, missing := entry()
	return value.(T), missing
}

func (c *cache) expire(key string, after time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after <= 0 || len(c.entries) > cacheEntriesMax {
		delete(c.entries, key)
		return
	}
	time.AfterFunc(after, func() { c.expire(key, 0) })
}
