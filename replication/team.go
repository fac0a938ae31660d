package replication

import (
	"encoding/binary"
	"math/bits"
	"sync"
	"sync/atomic"

	"ringlog/meta"
)

// WorkersMax is the most Nodes that a broker runs. It bounds the connections between two brokers.
const WorkersMax = 32

// WorkerCount returns how many Nodes a broker runs.
func WorkerCount(shards int) int { return min(shards, WorkersMax) }

// WorkerOf returns which of a broker's Nodes owns a partition. It is part of the peer protocol.
//
// Partitions are points on a circle, a golden ratio apart, and each worker owns an equal arc. That spreads every n-th
// partition too, which is what one of n brokers leads. Brokers with a and b workers need fewer than a+b links.
func WorkerOf(topic meta.TopicID, partition int32, workers int) int {
	const goldenRatio = 0x9e3779b97f4a7c15
	worker, _ := bits.Mul64(binary.LittleEndian.Uint64(topic[8:])+uint64(partition)*goldenRatio, uint64(workers))
	return int(worker)
}

// team is what the Nodes of one broker share. A batch for a healthy, unthrottled replica takes none of its locks.
type team struct {
	size           int
	sent, received sharedRate
	compactions    compactionQueue

	mu      sync.Mutex
	doubted map[meta.LogID]bool // see Doubts
	stalls  map[int32]lastStall // by broker
	gaveWay map[int32]gaveWay   // by broker
	// stallCount is the serial number of the last stall. It is written under mu.
	stallCount atomic.Uint64

	// departing counts the leaders that are departing, and departed the departures that have ended.
	departing atomic.Int32
	departed  atomic.Uint64
}

// lastStall tells the other Nodes that a follower has stalled a partition.
type lastStall struct {
	serial      uint64
	brokerEpoch int64
}

func newTeam(doubted []meta.LogID) *team {
	t := &team{size: 1, doubted: make(map[meta.LogID]bool), stalls: make(map[int32]lastStall), gaveWay: make(map[int32]gaveWay)}
	for _, log := range doubted {
		t.doubted[log] = true
	}
	return t
}

// Divide makes new Nodes of one broker divide its partitions by WorkerOf. Each still gets every Update, and they may run
// in parallel, as may the functions in their Options.
func Divide(nodes []*Node) {
	t := nodes[0].team
	t.size = len(nodes)
	for i, n := range nodes {
		n.join(t, i)
	}
}

func (n *Node) join(t *team, index int) {
	n.team, n.index, n.cursors = t, index, uint64(index)
	n.sent.shared, n.received.shared = &t.sent, &t.received
}

// Owns reports whether a partition belongs to this Node. It treats any other as one that the broker does not host.
func (n *Node) Owns(topic meta.TopicID, partition int32) bool {
	return WorkerOf(topic, partition, n.team.size) == n.index
}

// announceStall extends a follower's probation on the other Nodes too.
func (n *Node) announceStall(broker int32) {
	if t := n.team; t.size > 1 {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.stalls[broker] = lastStall{t.stallCount.Add(1), n.probations[broker].brokerEpoch}
	}
}

// adoptStalls notes the stalls that were announced since the last call.
func (n *Node) adoptStalls() {
	t := n.team
	if t.stallCount.Load() == n.stallsSeen {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for broker, last := range t.stalls {
		if current, _ := n.probationOf(broker); last.serial > n.stallsSeen && last.brokerEpoch == current.brokerEpoch {
			n.noteStall(broker)
		}
	}
	n.stallsSeen = t.stallCount.Load()
}
