package server

import (
	"ringlog/admin/doctor/gather"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/net/stream"
)

// budget is how Config.MemoryBytes is shared out. Each part is an address range that
// costs nothing until it is used.
type budget struct {
	// FrameBytes is for requests on their way: a quarter. A request larger than the largest
	// power of two in its half is received outside of the budget, one at a time.
	FrameBytes int64
	// TailBytes is for records that no segment has yet and, after that, for consumers at
	// the end of their logs: what the others leave, a half.
	TailBytes int64
	// ColdBytes is for what is read back from disk, for consumers that are
	// behind: Config.ColdBytes, a quarter, less IndexBytes.
	ColdBytes int64
	// IndexBytes is for segment indexes, which are on the Go heap: a sixteenth. If Config.ColdBytes is small, it
	// comes out of TailBytes instead.
	IndexBytes int64
}

// tailWarmBytes of the tail are touched before they are needed: enough for the first
// moments of a load, little for an idle broker.
const tailWarmBytes = 16 << 20

// keepWarm takes a tail pool's page faults off the shards until the server stops.
func (s *Server) keepWarm(tail *buffer.Pool) {
	ahead := int64(tailWarmBytes)
	if s.config.PrefaultTail {
		ahead = tail.LimitBytes()
	}
	tail.KeepWarmParallel(s.stopping, ahead, s.config.Shards/len(s.pools.tails))
}

// coldBytesMin is what one consumer behind the tail needs: the share of a read, and as much read ahead.
const coldBytesMin = 8 << 20

func newBudget(total, cold int64) budget {
	index := total / 16
	cold = min(cold, max(cold, total/4)-index) // a tail below half of the total would lower the largest batch
	return budget{FrameBytes: total / 4, TailBytes: total - total/4 - cold - index, ColdBytes: cold, IndexBytes: index}
}

// Bounds of the default of Config.JournalBytes.
const (
	journalDefaultMin = 32 << 20
	journalDefaultMax = 512 << 20
)

// journalBytes is the default size of the journal of each of so many shards.
func (b budget) journalBytes(shards int) int64 {
	tail := b.TailBytes / int64(max(shards, 1))
	bytes := min(max(tail/4, journalDefaultMin), journalDefaultMax, tail/2)
	return max(bytes&^(disk.BlockBytes-1), engine.JournalBytesMin)
}

// journalsFit says whether the journals leave as much of the memory for tails as they
// may fill with what the segments do not have yet.
func (b budget) journalsFit(journalBytes int64, shards int) bool {
	return 2*journalBytes*int64(shards) <= b.TailBytes
}

// batchBytesMax is the largest batch that the engine accepts: with one more block, it fits a power of two in half of the tail.
func (b budget) batchBytesMax() int64 {
	return int64(stream.FrameBytesMaxOf(b.TailBytes)) - disk.BlockBytes
}

// requestBytes is what large requests and their answers may hold on the Go heap, which comes on
// top of the budget: a quarter as much as frames may take, within bounds.
func (b budget) requestBytes() int64 { return min(max(b.FrameBytes/4, requestsMin), requestsMax) }

// producersMax is how many producers all partitions remember together. Each takes about 200 bytes of heap.
// Short-lived producers do not depend on the budget, so they may also take about a quarter of the RAM outside it.
func producersMax(memoryBytes, ramBytes int64) int {
	return int(max(memoryBytes/512, min((ramBytes-memoryBytes)/768, 4<<20)))
}

// defaultGroupsBytes likewise leaves room for abandoned groups. They can take four times the heap that is counted.
func defaultGroupsBytes(memoryBytes, ramBytes int64) int64 {
	return max(memoryBytes/4, min((ramBytes-memoryBytes)/8, 256<<20), 64<<20)
}

// Bounds of the default of transactionsBytesSetting. The upper one is the default in package meta.
const (
	transactionsBytesSetting = "ringlog.transactions.max.bytes"
	transactionsDefaultMin   = 128 << 20
	transactionsDefaultMax   = 256 << 20
)

// defaultTransactionsBytes is lower on a small machine, which would otherwise run out of RAM before the limit's warning.
func defaultTransactionsBytes(memoryBytes, ramBytes int64) int64 {
	if ramBytes == 0 {
		return transactionsDefaultMax
	}
	return min(max((ramBytes-memoryBytes)/4, transactionsDefaultMin), transactionsDefaultMax)
}

// totalRAM returns the memory of the cgroup or machine, or 0 if it is unknown.
func totalRAM() int64 {
	memory := gather.Memory()
	total, _ := memory.LimitBytes()
	return total
}

// codecWorkersMax keeps the heap of compressors and decompressors in proportion to the budget, whatever the cores.
func codecWorkersMax(memoryBytes int64) int { return int(max(memoryBytes/(128<<20), 4)) }

const (
	requestsMin = 32 << 20
	requestsMax = 256 << 20

	memoryDefaultMin = 256 << 20
	memoryDefaultMax = 4 << 30
)

// defaultMemoryBytes is a quarter of what there is, within bounds.
func defaultMemoryBytes() int64 {
	total := totalRAM()
	if total == 0 { // nobody tells: 1 GiB
		total = memoryDefaultMax
	}
	return min(max(total/4, memoryDefaultMin), memoryDefaultMax)
}
