package engine

import (
	"math"
	"sync/atomic"
	"time"

	"ringlog/buffer"
)

// Shards share the tail and cold pools, but each evicts only from its own caches. So that an idle shard does not keep
// old data while a busy one evicts recent data, each shard publishes the age of its next victim. A shard that allocates
// from a nearly full pool asks the shard with the oldest data to evict, and lives on the pool's headroom meanwhile.
//
// With one tail pool per NUMA node, this applies within each pool.

type cacheKind int

const (
	tailKind cacheKind = iota
	coldKind
	cacheKinds
)

const (
	// The headroom is a pool's size divided by headroomShare, up to headroomMax.
	headroomShare = 8
	headroomMax   = 32 << 20
	// evictionRequestMin keeps small allocations from costing a message each.
	evictionRequestMin = 256 << 10
	// ageTolerance saves messages between equally busy shards: another's data must be older by this fraction.
	ageTolerance = 8
)

// cacheBalance is what other shards see of a shard's caches.
type cacheBalance struct {
	_         [64]byte
	oldest    [cacheKinds]atomic.Int64 // one more than the time of the next victim; 0 for an empty cache
	requested [cacheKinds]atomic.Int64 // bytes to evict
	_         [64]byte
}

// evictor is a shard's cache.
type evictor interface {
	// victim describes the entry that evict removes. bytes is 0 if there is none.
	victim() (at time.Duration, bytes int64)
	evict() bool
}

func (s *shard) cache(kind cacheKind) (evictor, *buffer.Pool) {
	if kind == tailKind {
		return &s.tail, s.options.Tail
	}
	return &s.reads.cold.cache, s.options.Cold
}

func headroomOf(pool *buffer.Pool) int64 { return min(pool.LimitBytes()/headroomShare, headroomMax) }

// keepHeadroom is called when the shard allocates bytes. If the pool is nearly full, it evicts the engine's oldest data.
func (s *shard) keepHeadroom(kind cacheKind, bytes int64) {
	_, pool := s.cache(kind)
	free, headroom := pool.LimitBytes()-pool.InUseBytes()-bytes, headroomOf(pool)
	if s.share.engine == 1 || free >= headroom || kind == tailKind && s.share.tail == 1 {
		return
	}
	if free < headroom/2 {
		bytes *= 2
	}
	if !s.requestEviction(kind, bytes) {
		s.evictBytes(kind, bytes)
	}
}

// requestEviction asks the shard with the oldest data to evict bytes. It returns false if that is this shard.
// It skips a shard that owes a whole headroom: that one may be blocked in a system call.
func (s *shard) requestEviction(kind cacheKind, bytes int64) bool {
	var target *shard
	oldest := int64(math.MaxInt64)
	cache, pool := s.cache(kind)
	if at, size := cache.victim(); size > 0 {
		oldest = int64(at - s.since(at)/ageTolerance)
	}
	for _, other := range s.engine.shards {
		if _, its := other.cache(kind); other == s || its != pool {
			continue
		}
		b := &other.counters.balance
		if at := b.oldest[kind].Load() - 1; at >= 0 && at <= oldest && b.requested[kind].Load() < headroomOf(pool) {
			target, oldest = other, at
		}
	}
	if target != nil && target.counters.balance.requested[kind].Add(bytes) == bytes {
		target.inbox.send(message{})
	}
	return target != nil
}

// requestColdFromAll asks every shard with cached extents to evict, so that a job that is about to wait for memory
// depends on no single shard.
func (s *shard) requestColdFromAll(bytes int64) {
	for _, other := range s.engine.shards {
		b := &other.counters.balance
		if other != s && b.oldest[coldKind].Load() > 0 && b.requested[coldKind].CompareAndSwap(0, bytes) {
			other.inbox.send(message{})
		}
	}
}

func (s *shard) evictBytes(kind cacheKind, bytes int64) {
	cache, _ := s.cache(kind)
	for _, size := cache.victim(); bytes > 0 && cache.evict(); _, size = cache.victim() {
		bytes -= size
	}
}

// balanceCaches evicts what other shards have requested, and publishes the next victims.
func (s *shard) balanceCaches() {
	b := &s.counters.balance
	for kind := range cacheKinds {
		changed := b.requested[kind].Load() > 0
		if changed {
			s.evictBytes(kind, max(b.requested[kind].Swap(0), evictionRequestMin))
		}
		cache, _ := s.cache(kind)
		oldest := int64(0)
		if at, size := cache.victim(); size > 0 {
			oldest = int64(at) + 1
		}
		if before := b.oldest[kind].Load(); before != oldest {
			b.oldest[kind].Store(oldest)
			changed = changed || before == 0 || oldest == 0
		}
		// A read that waits for memory must ask again. The pool does not wake it if the victim was still in use, or if
		// the memory went from a finished read into a cache.
		if changed && kind == coldKind && s.engine.spare.hungry.Load() > 0 {
			for _, other := range s.engine.shards {
				other.tellAboutMemory(message{})
			}
		}
	}
}
