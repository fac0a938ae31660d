package server

import (
	"runtime"
	"strconv"

	"ringlog/engine"
)

const (
	// coresPerShard leaves cores for the network, batch validation and the kernel.
	coresPerShard = 4
	// shardTailBytesMin keeps small memory budgets from being divided too finely.
	shardTailBytesMin = 256 << 20
)

const (
	placementSetting = "ringlog.shard.placement"
	placeByLoad      = "load"
)

// placements has the values of Config.ShardPlacement.
var placements = map[string]engine.Placement{placeByLoad: engine.PlaceByLoad, "even": engine.PlaceEvenly, "random": engine.PlaceRandomly}

// allJournalBytes is what the commit journals of all shards take of the disks.
func (c *Config) allJournalBytes() int64 {
	each := max(c.JournalBytes, 0)
	return each*int64(c.Shards) + max(c.firstJournalBytes-each, 0)*int64(len(c.Directories()))
}

// availableCores respects CPU affinity and cgroup quotas. It is read before raiseProcs changes GOMAXPROCS.
var availableCores = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// linkedShards replaces the default number of shards. Only the linker sets it, for the binary that tests launch, so
// that a small machine tests the default of a large one.
var linkedShards string

// defaultShards is one shard per four cores, as far as the memory holds their tails
// and any configured journal size.
func (b budget) defaultShards(cores int, journalBytes int64) int {
	if shards, err := strconv.Atoi(linkedShards); err == nil {
		return shards
	}
	byMemory := b.TailBytes / max(shardTailBytesMin, 2*journalBytes)
	return max(1, min((cores+coresPerShard-1)/coresPerShard, int(byMemory), engine.ShardsMax))
}

// spreadShards rounds a valid number of shards up to a multiple of the number of disks, or down where that is too many.
func spreadShards(shards, disks int) int {
	if shards < 1 || shards > engine.ShardsMax || disks > engine.ShardsMax {
		return shards
	}
	return min((shards+disks-1)/disks, engine.ShardsMax/disks) * disks
}

// coordinatorWorkers follows the event loops, which bring the requests, and the shards, which store their records.
func (c *Config) coordinatorWorkers() int { return max(c.NetworkLoops, c.Shards) }
