package server

import (
	"slices"

	"ringlog/buffer"
	"ringlog/engine/readcache"
	"ringlog/internal/base/affinity"
)

// pools are the parts of the memory budget.
type pools struct {
	frames, cold *buffer.Pool
	tails        []*buffer.Pool   // one, or one for each of placement.tails
	spare        *readcache.Cache // outside of the budget; may be nil
}

// tailPart is a part of Budget.TailBytes that lives on the given NUMA nodes.
type tailPart struct {
	nodes affinity.Set
	bytes int64
}

// splitTail gives each node a part in proportion to its shards. If a part would be so small that it lowers the largest
// batch size, all nodes share one.
func (b budget) splitTail(shards []affinity.Shard) (parts []tailPart) {
	const hugePageBytes = 2 << 20
	var nodes affinity.Set
	counts := map[int]int64{}
	for _, shard := range shards {
		nodes = nodes.With(shard.Memory)
		counts[shard.Memory]++
	}
	for _, node := range nodes {
		bytes := b.TailBytes * counts[node] / int64(len(shards))
		if bytes < shardTailBytesMin {
			return []tailPart{{nodes, b.TailBytes}}
		}
		parts = append(parts, tailPart{affinity.Set{node}, bytes &^ (hugePageBytes - 1)})
	}
	return parts
}

// newPools reserves the budget. placed is nil without CPU affinity.
func newPools(b budget, placed *placement) pools {
	p := pools{frames: buffer.NewPool("frames", b.FrameBytes), cold: buffer.NewPool("cold", b.ColdBytes)}
	parts := []tailPart{{bytes: b.TailBytes}}
	if placed != nil {
		parts = placed.tails
	}
	for _, part := range parts {
		p.tails = append(p.tails, buffer.NewPool("tail", part.bytes))
	}
	return p
}

// byName groups the pools as metrics report them.
func (p pools) byName() [][]*buffer.Pool { return [][]*buffer.Pool{{p.frames}, p.tails, {p.cold}} }

func (p pools) all() []*buffer.Pool { return slices.Concat(p.byName()...) }

// trim returns the free memory to the system.
func (p pools) trim() {
	for _, pool := range p.all() {
		pool.Trim()
	}
}

// release is trim for a server that has stopped.
func (p pools) release() {
	if p.spare != nil {
		p.spare.Close()
	}
	p.trim()
}

func sumPools(pools []*buffer.Pool, bytes func(*buffer.Pool) int64) (sum int64) {
	for _, pool := range pools {
		sum += bytes(pool)
	}
	return sum
}
