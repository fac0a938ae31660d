package group

import (
	"slices"

	"ringlog/group/streams"
	"ringlog/meta"
)

// TypeStreams is the type of streams groups (KIP-1071).
const TypeStreams = "streams"

// StateNotReady is the state of a streams group whose topics are missing or partitioned incorrectly.
const StateNotReady = "NotReady"

// streamsGroup assigns the tasks of a Kafka Streams topology. Its epochs and member states are those of a consumerGroup.
//
// Invariant: counting tasks that are being revoked, a task is active on at most one member, and a process has at most
// one copy of it. Reconciliation enforces this whatever the targets are.
type streamsGroup struct {
	machine *Machine
	group   *group
	roster[*streamsMember]

	// epoch rises whenever the assignor's inputs no longer match inputsHash. A change whose records were only
	// partly stored is therefore noticed again after a failover.
	epoch, assignmentEpoch int32
	inputsHash             uint64
	// shutdownBy is the member that asked the application to stop, or "".
	shutdownBy string
	// The times of the last epoch, the last assignment and the first member's join.
	epochMillis, assignedMillis, startedMillis int64
	history                                    history

	topology      *streams.Topology // nil if its record is missing
	topologyBytes int
	topics        []string
	readers       map[string]string // the subtopology id by input topic
	// resolved and topicsHash are valid for the image with imageIndex; 0 is none.
	resolved               streams.Resolved
	topicsHash, imageIndex uint64
	taskCount              int
	// reservedTasks is the task count of the last assignment. It is 0 while the group is empty or not ready.
	reservedTasks int

	// Sums over the members, maintained by count. A compacted log can give a task two holders during replay.
	active                     map[streams.Task]int
	copies                     map[taskCopy]int
	membersHash, endpointsHash uint64
	memberBytes                int
}

type taskCopy struct {
	process string
	task    streams.Task
}

// Estimates for the memory limit.
const (
	taskHeldBytes      = 256
	topologyHeldFactor = 16
	entryHeldBytes     = 40
)

func (g *streamsGroup) bytes() int {
	return g.memberBytes + topologyHeldFactor*g.topologyBytes + taskHeldBytes*max(len(g.copies), g.reservedTasks)
}

func (g *group) hasStreamsMembers() bool { return g != nil && g.streams != nil && !g.streams.isEmpty() }

func (m *Machine) makeStreamsGroup(id string) *streamsGroup {
	g := m.makeGroup(id)
	if g.streams == nil {
		g.classic, g.consumer, g.share = nil, nil, nil // a salvaged log may lack their tombstones
		g.streams = &streamsGroup{machine: m, group: g, epoch: firstEpoch, assignmentEpoch: firstEpoch}
		g.streams.resetIndexes()
	}
	return g.streams
}

func (g *streamsGroup) resetIndexes() {
	g.roster, g.active, g.copies = newRoster[*streamsMember](), map[streams.Task]int{}, map[taskCopy]int{}
}

func (g *streamsGroup) add(id string, state streamsMemberState) *streamsMember {
	member := &streamsMember{id: id, streamsMemberState: state}
	member.session.fire = func(c call) { g.lose(c, member, CauseSessionTimeout) }
	member.revocation.fire = func(c call) { g.lose(c, member, CausePollOverrun) }
	g.remember(member)
	g.moveInstance(member, "", member.InstanceID)
	g.count(member, 1)
	return member
}

func (g *streamsGroup) drop(member *streamsMember) {
	g.machine.touch(g.group)
	g.machine.timers.disarm(&member.session)
	g.machine.timers.disarm(&member.revocation)
	g.count(member, -1)
	g.moveInstance(member, member.InstanceID, "")
	if g.unlist(member); g.isEmpty() {
		g.resetIndexes() // maps do not shrink
	}
}

// update replaces and stores a member's state.
func (g *streamsGroup) update(c call, member *streamsMember, to streamsMemberState) {
	g.count(member, -1)
	g.moveInstance(member, member.InstanceID, to.InstanceID)
	member.streamsMemberState = to
	g.count(member, 1)
	g.storeMember(c, member)
	g.watchRevocation(c, member)
}

func (g *streamsGroup) watchRevocation(c call, member *streamsMember) {
	if member.state != memberUnrevoked {
		g.machine.timers.disarm(&member.revocation)
	} else if !member.revocation.isSet() {
		g.machine.timers.arm(&member.revocation, c.nowMillis+int64(member.RebalanceTimeoutMillis))
	}
}

// count adds a member to the group's sums, or with -1 removes it.
func (g *streamsGroup) count(member *streamsMember, by int) {
	held := member.held()
	for _, task := range held.Active {
		addCount(g.active, task, by)
	}
	for _, task := range held.all() {
		addCount(g.copies, taskCopy{member.ProcessID, task}, by)
	}
	g.membersHash += uint64(by) * member.placementHash()
	g.endpointsHash += uint64(by) * member.endpointHash()
	g.memberBytes += by * member.bytes()
}

func addCount[K comparable](counts map[K]int, key K, by int) {
	if counts[key] += by; counts[key] == 0 {
		delete(counts, key)
	}
}

func (g *streamsGroup) lose(c call, member *streamsMember, why Cause) {
	g.group.noteLoss(c, why, LostMember{c.nowMillis, member.id, member.ClientID, int64(member.RebalanceTimeoutMillis)})
	g.remove(c, member)
	g.refresh(c, member, why)
}

func (g *streamsGroup) remove(c call, member *streamsMember) {
	if len(g.order) == 1 { // offsets expire by the time of this record, so it precedes the tombstone
		g.epochMillis = c.nowMillis
		g.store(c)
	}
	c.store(streamsMemberKey(g.group.id, member.id), nil)
	g.drop(member)
}

func (g *streamsGroup) state() string {
	if g.isEmpty() {
		return StateEmpty
	}
	switch g.resolve(); {
	case !g.resolved.Ready():
		return StateNotReady
	case g.epoch > g.assignmentEpoch:
		return stateAssigning
	case slices.ContainsFunc(g.order, func(member *streamsMember) bool { return !g.isReconciled(member) }):
		return stateReconciling
	}
	return stateStable
}

func (g *streamsGroup) isEmpty() bool { return len(g.order) == 0 }

func (g *streamsGroup) loaded(m *Machine, c call) {
	m.touch(g.group)
	for _, member := range slices.Clone(g.order) {
		g.epoch = max(g.epoch, member.epoch) // the group's record may be lost
		if g.topology == nil {               // the member sends it again when it rejoins
			g.remove(c, member)
			continue
		}
		g.reservedTasks += member.target.count()
		m.timers.arm(&member.session, c.nowMillis+g.setting(meta.StreamsSessionTimeout))
		g.watchRevocation(c, member)
	}
	g.resolve()
}

func (g *streamsGroup) appendTombstones(_ *Machine, c call) {
	c.store(shareKey(keyStreamsTopology, g.group.id), nil)
	c.store(shareKey(keyStreamsGroup, g.group.id), nil)
}
