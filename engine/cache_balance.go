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

// keepHeadroom is called when the shard allocates bytes. If the pool is nearly full, it evicts the engine's oldest data.
func (s *shard) keepHeadroom(kind cacheKind, bytes int64) {
	_, pool := s.cache(kind)
	free, headroom := pool.LimitBytes()-pool.InUseBytes()-bytes, min(pool.LimitBytes()/headroomShare, headroomMax)
	if len(s.engine.shards) == 1 || free >= headroom {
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
func (s *shard) requestEviction(kind cacheKind, bytes int64) bool {
	var target *shard
	oldest := int64(math.MaxInt64)
	cache, _ := s.cache(kind)
	if at, size := cache.victim(); size > 0 {
		oldest = int64(at - s.since(at)/ageTolerance)
	}
	for _, other := range s.engine.shards {
		if at := other.counters.balance.oldest[kind].Load() - 1; other != s && at >= 0 && at <= oldest {
			target, oldest = other, at
		}
	}
	if target != nil && target.counters.balance.requested[kind].Add(bytes) == bytes {
		target.inbox.send(message{})
	}
	return target != nil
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
				other.inbox.send(message{})
			}
		}
	}
}
