package tier

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/internal/base/limits"
)

// ErrPending says that the data is being downloaded. Try again when Tier.Loaded fires.
var ErrPending = errors.New("tier: download in progress")

const (
	loadsMax      = 32 // concurrent downloads of one cache
	errorLifetime = time.Second
	entryOverhead = 400
)

// signal wakes all its waiters.
type signal struct {
	mu   sync.Mutex
	next chan struct{}
}

func (s *signal) channel() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

type cacheKey struct {
	object   string
	position int64
}

type cacheEntry[V any] struct {
	value   V
	err     error
	bytes   int64
	loaded  time.Time
	element *list.Element // nil while loading
}

// cache is an LRU cache that loads in the background. Loads count towards its limit and take at most half of it, except
// that one load is always allowed. They outlive their requests, so a consumer with short timeouts still makes progress.
type cache[V any] struct {
	ctx     context.Context
	limit   int64
	ended   func(error)
	evicted func(V) // optional

	mu                  sync.Mutex
	entries             map[cacheKey]*cacheEntry[V]
	order               list.List // of cacheKey, least recently used first
	bytes, loadingBytes int64
}

func (c *cache[V]) init(ctx context.Context, limit int64, ended func(error)) {
	c.ctx, c.limit, c.ended, c.entries = ctx, limit, ended, map[cacheKey]*cacheEntry[V]{}
}

type loader[V any] func(context.Context) (V, error)

// get returns the cached result of load, or ErrPending. It does not block.
func (c *cache[V]) get(key cacheKey, bytes int64, load loader[V]) (V, error) {
	return c.getOrdered(key, bytes, func() loader[V] { return load })
}

// getOrdered is get for loads whose order matters. It calls prepare, under the lock, if it starts a load.
func (c *cache[V]) getOrdered(key cacheKey, bytes int64, prepare func() loader[V]) (none V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e := c.entries[key]; {
	case e == nil:
	case e.element == nil:
		return none, ErrPending
	case e.err == nil || time.Since(e.loaded) < errorLifetime:
		c.order.MoveToBack(e.element)
		return e.value, e.err
	default:
		c.evict(key)
	}
	if loads := len(c.entries) - c.order.Len(); loads >= loadsMax || loads > 0 && c.loadingBytes+bytes > c.limit/2 {
		limits.TierDownloads.Count()
		return none, ErrPending
	}
	e, load := c.reserve(key, bytes), prepare()
	c.loadingBytes += bytes
	go func() {
		value, err := load(c.ctx)
		c.mu.Lock()
		e.value, e.err, e.loaded, e.element = value, err, time.Now(), c.order.PushBack(key)
		c.loadingBytes -= bytes
		c.mu.Unlock()
		c.ended(err)
	}()
	return none, ErrPending
}

func (c *cache[V]) reserve(key cacheKey, bytes int64) *cacheEntry[V] {
	e := &cacheEntry[V]{bytes: bytes + entryOverhead}
	for c.bytes += e.bytes; c.bytes > c.limit && c.order.Len() > 0; {
		c.evict(c.order.Front().Value.(cacheKey))
	}
	c.entries[key] = e
	return e
}

// put adds a value under a new key.
func (c *cache[V]) put(key cacheKey, bytes int64, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.reserve(key, bytes)
	e.value, e.element = value, c.order.PushBack(key)
}

func (c *cache[V]) remove(key cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(key)
}

// evictOldest reports whether there was an entry to evict.
func (c *cache[V]) evictOldest() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := c.order.Front()
	if oldest != nil {
		c.evict(oldest.Value.(cacheKey))
	}
	return oldest != nil
}

func (c *cache[V]) evict(key cacheKey) {
	if e := c.entries[key]; e != nil && e.element != nil {
		c.order.Remove(e.element)
		c.bytes -= e.bytes
		delete(c.entries, key)
		if c.evicted != nil && e.err == nil {
			c.evicted(e.value)
		}
	}
}
