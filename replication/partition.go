package replication

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

type partitionKey struct {
	topic meta.TopicID
	id    int32
}

// partition is the local replica of one partition. Whatever affects it calls touch, and step derives all consequences
// from the current state. A partition that is idle and in sync is never stepped.
type partition struct {
	node      *Node
	key       partitionKey
	topic     string
	meta      *meta.Partition
	replica   meta.ReplicaLog
	relaxed   bool
	compact   bool
	internal  bool
	remoteEnd int64 // of tiered storage, as of the last assignment
	throttled throttledReplicas
	log       *engine.Log // nil if openErr says why
	openErr   error
	outdated  error // why the log cannot catch up with the current leader, or nil

	state     engine.LogState
	role      engine.Role // the last one sent to the shard
	leader    *leader     // nil unless this broker leads
	follower  *follower   // nil unless it copies from a leader
	waits     []Wait
	health    health
	unfitness unfitness
	departure *departure
	// departurePublished says that team.departing counts this partition.
	departurePublished bool
	// knownEpoch is at least the last leader epoch in which this log followed, or led and could commit.
	knownEpoch int32
	ledEpoch   int32 // the last one in which this process led, or 0
	// inherited is what the log had stored when this broker was elected, until another leads. Earlier leaders may have
	// committed all of it.
	inherited int64
	// closed is the last state of a log that was open in this process, while log is nil.
	closed *engine.LogState
	// activeUnder is the partition as it was when this log could last receive records, or nil if that is unknown.
	activeUnder *meta.Partition
	aloneSince  int32 // see LogSummary.AloneSince
	// leaderBrokerEpoch is that of the leader's process, as of the last assignment.
	leaderBrokerEpoch int64
	// leftAsSlow says that this replica has left the ISR as a slow leader, and has not returned.
	leftAsSlow bool

	rewinding  bool // a truncation or reset is running; the replica neither leads nor copies
	advancing  bool // the start offset is being raised
	retryAt    time.Duration
	backoff    time.Duration
	complainAt time.Duration // when a dispute may be logged again
	insistAt   time.Duration // when an unanswered request for a comparison becomes a dispute, or 0

	// unmatched is the replica's last review since its log matched a leader's, or nil. An uncompared replica has an empty one.
	unmatched *meta.Review
	// shown says that this process has summarized the log for a comparison, or has matched it with a leader's.
	shown bool
	// leaderOnlyEnd is engine.LogState.LeaderOnlyEnd from before the log was last reopened.
	leaderOnlyEnd int64
	// unreplicatedFailures counts the failures of keepUnreplicated since the log last led or matched a leader's.
	unreplicatedFailures int

	dirty, timed, confirming bool // membership in the Node's lists
	ticked                   bool // this step follows a tick
	removed                  bool
}

// assign brings one partition in line with the image.
func (n *Node) assign(topic Topic, m *meta.Partition, throttled throttledReplicas) {
	key := partitionKey{topic.ID, m.ID}
	p := n.byKey[key]
	replica, hosted := m.Log(n.options.NodeID)
	if !hosted {
		p.remove()
		return
	}
	log, err := topic.Log(m.ID)
	if errors.Is(err, ErrDeferred) {
		p.remove()
		return
	}
	if p == nil || p.log != log || p.replica.ID != replica.ID {
		old := p
		p.remove()
		p = &partition{node: n, key: key, topic: topic.Name, internal: topic.Internal, meta: m, replica: replica, log: log, health: health{since: n.now}, knownEpoch: m.LeaderEpoch}
		p.departure = new(departure)
		if old != nil && old.replica.ID == replica.ID {
			p.continueFrom(old)
		}
		p.recall(n.options.Stored)
		n.byKey[key], n.partitions = p, append(n.partitions, p)
		if log != nil {
			log.Watch(func() { n.postFromShard(p, 1<<log.Shard()) })
		}
	}
	p.noteGivingWay(m)
	if m.LeaderEpoch != p.meta.LeaderEpoch {
		if m.Leader != meta.NoLeader {
			p.inherited = 0
		}
		if p.leader != nil {
			p.unreplicatedFailures = 0
		}
		p.resign()
		p.retryAt, p.backoff, p.insistAt, p.outdated = 0, 0, 0, nil
	} else if p.leader != nil {
		p.noteISR(m)
	}
	p.meta, p.replica, p.relaxed, p.throttled, p.openErr = m, replica, topic.Relaxed, throttled, err
	p.compact = topic.Compact
	p.trackAlone(m)
	if slices.Contains(m.ISR, n.options.NodeID) {
		p.activeUnder = m
		if m.Leader != n.options.NodeID || len(m.ISR) == len(m.Replicas) {
			n.setDoubt(replica.ID, false)
		}
	}
	p.remoteEnd = n.image.RemoteEnd(topic.Topic, m.ID)
	p.noteReview()
	if p.leader != nil {
		p.leader.reconcile()
	}
	p.touch()
}

// continueFrom keeps what must outlast the closing and reopening of a log. A closed one still testifies.
func (p *partition) continueFrom(old *partition) {
	p.departure = old.departure
	if p.leaderOnlyEnd = old.leaderOnlyEnd; old.log != nil {
		p.leaderOnlyEnd = max(p.leaderOnlyEnd, old.log.State().LeaderOnlyEnd)
	}
	if p.log != nil {
		return
	}
	p.closed, p.ledEpoch = old.lastState(), old.ledEpoch
	if p.meta.Leader == meta.NoLeader || p.meta.LeaderEpoch == old.meta.LeaderEpoch {
		p.inherited = old.inherited
	}
}

// remove ends the replication of a partition, which may be nil.
func (p *partition) remove() {
	if p == nil {
		return
	}
	p.resign()
	p.publishDeparture()
	p.removed = true
	delete(p.node.byKey, p.key)
	delete(p.node.withdrawn, p)
	if p.log != nil {
		p.log.Watch(nil)
		p.standBy()
	}
}

// resign ends the current role.
func (p *partition) resign() {
	p.stopLeading()
	p.stopFollowing()
	p.failWaits()
}

func (p *partition) handle() { p.touch() }

func (p *partition) touch() {
	if !p.dirty {
		p.dirty = true
		p.node.dirty = append(p.node.dirty, p)
	}
}

// later asks for another step at the next tick.
func (p *partition) later() {
	if !p.timed {
		p.timed = true
		p.node.timed = append(p.node.timed, p)
	}
}

func (p *partition) step() {
	if p.removed {
		return
	}
	if p.log != nil {
		p.state = p.log.State()
		p.leaderOnlyEnd = min(p.leaderOnlyEnd, p.state.Next)
	}
	p.checkHealth()
	switch leads := p.meta.Leader == p.node.options.NodeID; {
	case p.log == nil:
		p.resign()
	case p.rewinding:
		p.standBy()
	case leads && p.state.Next < p.remoteEnd:
		p.skipToRemoteEnd()
	case leads && len(p.meta.Replicas) == 1 && p.replica.Made:
		p.stopLeading()
		p.setRole(engine.Role{Kind: engine.RoleSole})
	case leads:
		p.lead()
	default:
		p.follow()
	}
	p.checkFitness()
	p.publishDeparture()
	p.checkWaits()
	p.ticked = false
}

// skipToRemoteEnd keeps a replica that won an unclean election from reusing the offsets of records in tiered storage.
// It first sets aside what may differ from them.
func (p *partition) skipToRemoteEnd() {
	if p.state.Err != nil || p.node.now < p.retryAt {
		p.standBy()
		p.later()
		return
	}
	p.stopLeading()
	switch from, unclean := p.unmatchedFrom(), p.meta.UncleanEpoch == p.meta.LeaderEpoch; {
	case from >= p.state.Next:
		p.reset(p.remoteEnd)
	case unclean:
		p.setAsideAndRewind(from, salvage.ReasonUncleanElection, true, func(error) {})
	default:
		p.setAsideAndRewind(from, salvage.ReasonDivergence, false, func(error) {})
	}
}

// setRole sends a role to the shard, under the current leader epoch, unless it has it already.
func (p *partition) setRole(role engine.Role) {
	if role.Epoch = p.meta.LeaderEpoch; role.Kind != engine.RoleFollower && p.meta.UncommittedEpoch == 0 {
		p.knownEpoch = role.Epoch
	}
	if role != p.role || p.state.Role.Epoch < 0 {
		p.role = role
		p.node.options.Engine.SetRole(p.log, role)
	}
}

// standBy makes the log reject both produced and copied batches.
func (p *partition) standBy() { p.setRole(engine.Role{Kind: engine.RoleFollower}) }

// newCursor returns a number that identifies one spell as leader or follower. When the log's state shows it,
// everything submitted under earlier roles has been appended or will be rejected.
func (n *Node) newCursor() uint64 {
	n.cursors += uint64(n.team.size)
	return n.cursors
}
