package group

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"ringlog/group/streams"
	"ringlog/meta"
)

// StreamsHeartbeat is how a stream thread joins a streams group, stays in it and leaves it. Nil fields and a negative
// timeout are unchanged since the last heartbeat.
type StreamsHeartbeat struct {
	GroupID, MemberID string
	// Epoch is that of the last response, JoinEpoch, LeaveEpoch or staticLeaveEpoch.
	Epoch                         int32
	EndpointsEpoch                int32
	InstanceID, RackID, ProcessID *string
	RebalanceTimeoutMillis        int32
	Topology                      *streams.Topology
	Owned                         *StreamsTasks
	Endpoint                      *StreamsEndpoint
	Tags                          []streams.KeyValue
	Offsets, EndOffsets           []StreamsTaskOffset
	// Shutdown asks all members to stop.
	Shutdown             bool
	ClientID, ClientHost string
}

// StreamsHeartbeatAnswer is the response to a StreamsHeartbeat. Its slices must not be modified.
type StreamsHeartbeatAnswer struct {
	Err                                               error
	Epoch, EndpointsEpoch                             int32
	HeartbeatIntervalMillis, TaskOffsetIntervalMillis int32
	RecoveryLag                                       int64
	Statuses                                          []streams.Status
	// Assignment and Endpoints are nil if the member has them already.
	Assignment *StreamsTasks
	Endpoints  []StreamsEndpointPartitions
	// Create lists the internal topics that the frontend should create with the client's rights.
	Create []streams.TopicInfo
}

func (r *StreamsHeartbeat) step(m *Machine, c call) {
	member, err := r.admit(m, c)
	if err != nil {
		c.answer(&StreamsHeartbeatAnswer{Err: err})
		return
	}
	if other := m.group(r.GroupID); other != nil && other.streams == nil {
		m.dropMembership(c, other)
	}
	g := m.makeStreamsGroup(r.GroupID)
	if r.Epoch == JoinEpoch {
		member = g.join(c, member, r)
	}
	if r.Shutdown && g.shutdownBy == "" {
		c.effects.Event("streams group member requested an application shutdown", "group", r.GroupID, "member", r.MemberID, "client_id", r.ClientID)
		g.shutdownBy = r.MemberID
		g.store(c)
	}
	if r.Epoch < JoinEpoch {
		g.leave(c, member, r.Epoch)
		c.answer(&StreamsHeartbeatAnswer{Epoch: r.Epoch, RecoveryLag: -1})
		return
	}
	c.answer(g.heartbeat(c, member, r))
}

// profile returns the sender's profile after the request.
func (r *StreamsHeartbeat) profile(member *streamsMember) (p StreamsProfile) {
	if r.Epoch == JoinEpoch {
		p.TopologyEpoch, p.InstanceID = r.Topology.Epoch, instanceOf(r.InstanceID)
	} else {
		p = member.StreamsProfile
	}
	p.RackID, p.ProcessID = *cmp.Or(r.RackID, &p.RackID), *cmp.Or(r.ProcessID, &p.ProcessID)
	p.ClientID, p.ClientHost, p.Endpoint = r.ClientID, r.ClientHost, cmp.Or(r.Endpoint, p.Endpoint)
	if r.RebalanceTimeoutMillis >= 0 {
		p.RebalanceTimeoutMillis = r.RebalanceTimeoutMillis
	}
	if r.Tags != nil {
		p.Tags = slices.SortedStableFunc(slices.Values(r.Tags), compareTags)
	}
	return p
}

// join adds a member without tasks. It inherits the target of its predecessor, which may be itself or nil.
func (g *streamsGroup) join(c call, predecessor *streamsMember, r *StreamsHeartbeat) *streamsMember {
	if g.isEmpty() {
		g.startedMillis = c.nowMillis
	}
	if g.shutdownBy != "" && !slices.ContainsFunc(g.order, func(m *streamsMember) bool { return !m.isReplaceable() }) {
		g.shutdownBy = "" // every member has stopped
		g.store(c)
	}
	if g.isNewTopology(r.Topology) {
		g.setTopology(r.Topology)
		g.storeTopology(c)
	}
	state := streamsMemberState{StreamsProfile: r.profile(nil)}
	if predecessor != nil {
		state.target = predecessor.target
		g.remove(c, predecessor)
	} else {
		g.inputsHash = 0 // it needs a target even if the stored hash still includes it
	}
	member := g.add(r.MemberID, state)
	g.refresh(c, member, CauseMemberJoined)
	return member
}

func (g *streamsGroup) leave(c call, member *streamsMember, epoch int32) {
	if epoch == LeaveEpoch {
		g.remove(c, member)
		g.refresh(c, member, CauseMemberLeft)
		return
	}
	to := member.streamsMemberState
	to.epoch, to.state, to.revoking = staticLeaveEpoch, memberStable, StreamsTasks{}
	g.update(c, member, to)
}

func (g *streamsGroup) heartbeat(c call, member *streamsMember, r *StreamsHeartbeat) *StreamsHeartbeatAnswer {
	before := member.streamsMemberState
	if before.StreamsProfile = r.profile(member); !reflect.DeepEqual(before.StreamsProfile, member.StreamsProfile) {
		g.update(c, member, before)
	}
	g.refresh(c, member, CauseMetadataChanged)
	g.takeOffsets(c, &member.offsets, r.Offsets)
	g.takeOffsets(c, &member.endOffsets, r.EndOffsets)
	delay := g.maybeAssign(c)
	g.reconcile(c, member, r.Owned)
	g.machine.timers.arm(&member.session, c.nowMillis+g.setting(meta.StreamsSessionTimeout))

	answer := &StreamsHeartbeatAnswer{Epoch: member.epoch, EndpointsEpoch: g.endpointsEpoch(),
		HeartbeatIntervalMillis: int32(g.heartbeatIntervalMillis()), TaskOffsetIntervalMillis: int32(g.setting(meta.StreamsTaskOffsetInterval)),
		RecoveryLag: g.setting(meta.StreamsRecoveryLag), Statuses: g.statuses(member, delay)}
	// A client reports its tasks again after a failed request, which reveals an assignment that it missed.
	if r.Epoch == JoinEpoch || !before.assigned.equal(member.assigned) || r.Owned != nil && !r.Owned.equal(member.assigned) {
		answer.Assignment = new(member.assigned)
	}
	if g.isStale(member) {
		return answer
	}
	answer.Create = g.topicsToCreate()
	if r.EndpointsEpoch != answer.EndpointsEpoch {
		answer.Endpoints = g.endpoints()
	}
	return answer
}

// isStale reports whether a member joined with an older topology. It was authorized for that one only, so it must
// neither see nor create the group's topics.
func (g *streamsGroup) isStale(member *streamsMember) bool {
	return member.TopologyEpoch < g.topology.Epoch
}

// topicsToCreate returns as many missing topics as one request can create, and at least one.
func (g *streamsGroup) topicsToCreate() []streams.TopicInfo {
	partitions := 0
	for i, topic := range g.resolved.Create {
		if partitions += int(topic.Partitions); i > 0 && partitions > meta.PartitionsPerRequestMax {
			return g.resolved.Create[:i]
		}
	}
	return g.resolved.Create
}

// takeOffsets keeps the reported offsets of tasks that exist. They are hints, and are dropped when memory is short.
func (g *streamsGroup) takeOffsets(c call, kept *[]StreamsTaskOffset, reported []StreamsTaskOffset) {
	if reported == nil {
		return
	}
	var offsets []StreamsTaskOffset
	for _, offset := range reported {
		if sub, _ := g.resolved.Find(offset.Task.Subtopology); !c.full && g.resolved.Has(offset.Task) && len(offsets) < g.taskCount {
			offset.Task.Subtopology = sub.ID // shares the string
			offsets = append(offsets, offset)
		}
	}
	g.memberBytes += entryHeldBytes * (len(offsets) - len(*kept))
	*kept = offsets
}

func (g *streamsGroup) statuses(member *streamsMember, delay string) (list []streams.Status) {
	add := func(code streams.StatusCode, detail string) {
		list = append(list, streams.Status{Code: code, Detail: detail})
	}
	if g.isStale(member) {
		add(streams.StaleTopology, fmt.Sprintf("the member has topology epoch %d and the group has %d", member.TopologyEpoch, g.topology.Epoch))
	}
	if delay != "" {
		add(streams.AssignmentDelayed, "the assignment waits for "+delay)
	}
	if !g.resolved.Ready() && !g.isStale(member) {
		list = append(list, *g.resolved.Status)
	}
	if g.shutdownBy != "" {
		add(streams.ShutdownApplication, fmt.Sprintf("member %.255s requested a shutdown of the application", g.shutdownBy))
	}
	if _, missing := member.zone(g.rackTags()); len(missing) > 0 {
		add(streams.MissingClientTags, fmt.Sprintf("rack-aware assignment needs the settings client.tag.%.1000s", strings.Join(missing, ", client.tag.")))
	}
	return list
}
