// Package replication copies partitions from leaders to followers and maintains their in-sync replica sets.
//
// A Node makes all decisions for its share of a broker's partitions. It has no goroutine, socket or clock: its owner passes in images, frames
// and the time, and it drives the engine through non-blocking calls, so a simulation can run it on an engine.Stepper.
// A Service runs one Node per shard over real connections. See docs/internals/replication.md.
//
// This package is implementation, and can change in any release.
package replication

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// TickInterval is how often Step must be called when nothing else happens, unless Node.Pause allows more.
const TickInterval = 50 * time.Millisecond

// timedPerTick and timedShare bound the partitions that one tick steps, to this number plus this fraction of those
// that wait. The others keep their place in the queue, so each is stepped at least every timedShare ticks.
const timedPerTick, timedShare = 1024, 16

// relayEventsMax bounds the work of Relay.
const relayEventsMax = 32

// ErrDeferred is returned by Topic.Log for a log that the broker will create later. A later Update must repeat the topic.
var ErrDeferred = errors.New("replication: the log is not created yet")

// Options configures a Node. All fields are required, and no function may block or call back into the Node.
type Options struct {
	NodeID      int32
	BrokerEpoch int64
	Engine      *engine.Engine
	// Dial starts connecting to link.Broker. Frames sent before the connection is established are queued.
	Dial func(link *Link) Conn
	// Propose submits a command to the metadata quorum. done may be called from any goroutine.
	Propose func(command meta.Command, done func(meta.Result, error))
	// LeaseValid reports whether the quorum has recently confirmed that this broker is not fenced.
	LeaseValid func() bool
	// Disk reports the condition of the data directory.
	Disk func() DiskHealth
	// Disks, if set, replaces Disk for an engine with several disks. It reports them in the order of Engine.Disks.
	Disks func() []DiskHealth
	// ResetState, if set, finds the state with which a follower restarts at offset. done may be called from any goroutine.
	ResetState func(topic meta.TopicID, partition int32, offset int64, done func(engine.Reset))
	// Deletable, if set, returns the offset below which a follower may lose its records, if no recorded deletion covers
	// them. It must not block. The follower asks again at every tick.
	Deletable func(*engine.Log, LeaderStart) int64
	// DeleteLimit, if set, returns how far a follower may now delete the offsets [from, to) that its leader has deleted.
	// It must not block. The follower asks again at every tick.
	DeleteLimit func(topic meta.TopicID, partition int32, from, to int64) int64
	// SetAside, if set, stores records before a follower truncates them.
	SetAside SetAside
	// Repairable, if set, reports whether an intact replica can refill a log that works but has damaged ranges. If not,
	// the log is kept. It must not block, and is asked again at every tick.
	Repairable func(*engine.Log) bool
	// Stored, if set, is the metadata that was on this broker's disk at startup, including uncommitted entries.
	Stored *meta.Image
	// Doubted, if set, lists the logs for which Doubts holds at first.
	Doubted []meta.LogID
	// DoubtChanged, if set, is called when the result of Doubts changes.
	DoubtChanged func(log meta.LogID, doubted bool)
	// Wake asks for a call of Step. It is called from any goroutine.
	Wake func()
	// WakeFromShard, if set, replaces Wake in the engine's callbacks. It asks for a call of Relay or Step.
	// The callback runs on one of the shards whose bits are set.
	WakeFromShard func(shards uint64)
	Logger        *slog.Logger
}

// Settings are the broker configurations that concern replication.
type Settings struct {
	// LagMax is replica.lag.time.max.ms.
	LagMax time.Duration
	// StallMax is how long commits may wait only for a follower that makes no progress; 0 leaves that to LagMax.
	StallMax time.Duration
	// LeaderRate and FollowerRate limit throttled replicas, in bytes per second; 0 is no limit.
	LeaderRate, FollowerRate int64
}

// Topic is a topic with the logs that this broker has opened for it.
type Topic struct {
	*meta.Topic
	// Relaxed says that flush.messages is above 1, so a power loss can remove committed records.
	Relaxed bool
	// Compact says that cleanup.policy includes compact.
	Compact bool
	// Log returns the local log of a hosted partition, opened with LogSpec.Replicated, or why it cannot be opened.
	Log func(partition int32) (*engine.Log, error)

	throttled *throttledReplicas // parsed by the first Node that applies the Update
}

// Update is a new metadata image and the topics that it created, changed or deleted.
type Update struct {
	Image    *meta.Image
	Settings Settings
	Topics   []Topic
	Deleted  []*meta.Topic
}

// Node is the replication state of one broker, or of one of its workers after Divide. Its methods are not safe for concurrent use. Call Step after any of them.
type Node struct {
	options   Options
	team      *team
	index     int // in team
	image     *meta.Image
	settings  Settings
	now       time.Duration
	running   time.Duration // now without the long gaps between steps, so that a pause of this process blames no follower
	steppedAt time.Duration
	tickAt    time.Duration
	sweepAt   time.Duration
	disks     []DiskHealth

	latencies []diskLatency // by disk, or nil until they are first judged

	byKey       map[partitionKey]*partition
	partitions  []*partition
	dirty       []*partition // to be stepped now
	timed       []*partition // to be stepped at the next tick
	confirming  []*partition // to be stepped when a follower echoes a ticket
	links       []*Link
	peerWorkers map[int32]int       // see workersOf
	stallsSeen  uint64              // see adoptStalls
	withdrawn   map[*partition]bool // see Withdrawn
	probations  map[int32]probation // by broker
	unreachable bool                // the image has a broker that another cannot connect to

	cursors        uint64 // the last cursor issued
	ticket         uint64 // the last ticket issued
	sent, received bucket // throttled bytes
	proposals      []*proposal
	proposing      bool // an AlterPartitions command is in flight
	proposedAt     time.Duration
	successions    []*succession
	succeeding     bool // a StepDown command is in flight
	reports        []*partition
	reporting      bool // a ReportLogs command is in flight
	disputes       []meta.DisputeReport
	disputing      bool // a ReportDisputes command is in flight
	compacted      bool // team.compactions may have offsets of this Node
	batchReads     []batchRead
	batchesReading int
	leaving        bool // the broker is shutting down
	metrics        Metrics

	lostPeer, followed atomic.Bool // see checkCutOff

	mu             sync.Mutex // guards the next fields
	events, spares []event
	woken          bool // Wake was called for events
}

// event is a completion that arrived from another thread.
type event interface{ handle() }

type eventFunc func()

func (f eventFunc) handle() { f() }

// NewNode returns a Node without partitions.
func NewNode(options Options) *Node {
	n := &Node{options: options, image: meta.NewImage(), byKey: make(map[partitionKey]*partition), peerWorkers: make(map[int32]int)}
	n.withdrawn, n.probations = make(map[*partition]bool), make(map[int32]probation)
	n.join(newTeam(options.Doubted), 0)
	return n
}

// post queues an event for Step. It is safe for concurrent use.
func (n *Node) post(e event) {
	n.mu.Lock()
	n.events = append(n.events, e)
	first := !n.woken
	n.woken = true
	n.mu.Unlock()
	if first {
		n.options.Wake()
	}
}

// postFromShard is post for the events that each batch causes.
func (n *Node) postFromShard(e event, shards uint64) {
	if n.options.WakeFromShard == nil {
		n.post(e)
		return
	}
	n.mu.Lock()
	n.events = append(n.events, e)
	n.mu.Unlock()
	n.options.WakeFromShard(shards)
}

// Apply takes the next image. The following Step sends the new roles to the shards. Nodes must not apply one Update concurrently.
func (n *Node) Apply(u Update) {
	n.image, n.settings, n.tickAt = u.Image, u.Settings, 0
	for _, topic := range u.Deleted {
		for i := range topic.Partitions {
			n.byKey[partitionKey{topic.ID, int32(i)}].remove()
		}
	}
	for t := range u.Topics {
		topic := &u.Topics[t]
		if topic.throttled == nil {
			topic.throttled = new(throttledReplicasOf(topic.Topic))
		}
		for i := range topic.Partitions {
			if m := &topic.Partitions[i]; n.Owns(topic.ID, m.ID) {
				n.assign(*topic, m, *topic.throttled)
			}
		}
	}
	if len(n.partitions) > len(n.byKey) {
		n.partitions = slices.DeleteFunc(n.partitions, func(p *partition) bool { return p.removed })
	}
	n.noteReachability()
	n.options.Stored = nil // it says nothing about logs that are opened later
}

// Step handles everything that has happened, at the monotonic time now.
func (n *Node) Step(now time.Duration) { n.step(now, true) }

// Relay is a Step that is short enough for a shard's thread: it handles a few of the engine's events and no timeouts.
// If there is more to do, it does nothing and returns false.
func (n *Node) Relay(now time.Duration) bool { return n.step(now, false) }

func (n *Node) step(now time.Duration, full bool) bool {
	n.mu.Lock()
	events := n.events
	if !full && (n.woken || len(events)+len(n.dirty) > relayEventsMax) {
		n.mu.Unlock()
		return false
	}
	n.events, n.woken = n.spares[:0], false
	n.mu.Unlock()
	n.now, n.running, n.steppedAt = now, n.running+min(now-n.steppedAt, 2*TickInterval), now
	for _, e := range events {
		e.handle()
	}
	clear(events)
	n.spares = events
	if full && now >= n.tickAt {
		n.tick()
	}
	for i := 0; i < len(n.dirty); i++ {
		p := n.dirty[i]
		n.dirty[i], p.dirty = nil, false
		p.step()
	}
	n.dirty = n.dirty[:0]
	n.links = slices.DeleteFunc(n.links, func(l *Link) bool { return l.closed })
	for _, l := range n.links {
		l.flush()
	}
	n.startBatchReads()
	n.proposeISRs()
	n.proposeSuccessions()
	n.reportLogs()
	n.reportDisputes()
	return true
}

func (n *Node) tick() {
	n.tickAt = n.now + TickInterval/2 // ticks do not arrive exactly on time
	n.sent.refill(n.now, n.settings.LeaderRate)
	n.received.refill(n.now, n.settings.FollowerRate)
	n.adoptStalls()
	n.reportCompactions()
	due := min(len(n.timed), timedPerTick+len(n.timed)/timedShare)
	for _, p := range n.timed[:due] {
		p.timed, p.ticked = false, true
		p.touch()
	}
	n.timed = slices.Delete(n.timed, 0, due)
	for _, l := range n.links {
		l.tick()
	}
	if n.now >= n.sweepAt {
		n.sweep()
		n.measureDisks()
		n.checkCutOff()
	}
}

// Close ends all links and fails all waits.
func (n *Node) Close() {
	for _, l := range n.links {
		l.Close()
	}
	for _, p := range n.partitions {
		p.remove()
	}
	n.partitions = nil
}
