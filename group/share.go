package group

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"ringlog/group/assign"
	"ringlog/meta"
)

// TypeShare is the type of share groups (KIP-932).
const TypeShare = "share"

// ShareConfig is what operators set for the membership of share groups (group.share.*).
type ShareConfig struct {
	SessionTimeoutMillis, HeartbeatIntervalMillis SettingMillis
	// MembersMax is group.share.max.size.
	MembersMax int
}

// shareGroup is a group whose members share partitions. Nothing is revoked, so the assignment is a function of the
// members and their topics, and is not stored. The group also keeps the state of its share-partitions.
type shareGroup struct {
	machine *Machine
	group   *group

	// epoch rises with every change of the members, of their topics, or of the leaders of those.
	epoch      int32
	topicsHash int64
	// leadersHash is not stored, because each member is told its assignment after a load. It is 0 until it is needed.
	leadersHash uint64
	// imageIndex is that of the image from which topicsHash was computed, or 0.
	imageIndex uint64
	members    map[string]*shareMember
	// subscribers lists the members of each topic, oldest first. It is nil after a change, until it is needed.
	subscribers map[string][]*shareMember

	defaults meta.QueueDefaults

	// states are sorted by topic id and partition.
	states []*shareState
	// dead and waiting have the pages of the states.
	dead, waiting sharePages
	// known has the topic names that the group uses or has used.
	known map[string]shareTopic
	// namesLostMillis is when the group found that known may be incomplete, or 0.
	namesLostMillis int64
	// heldBytes is about what members, states and names take.
	heldBytes int
}

type shareMember struct {
	id                         string
	rack, clientID, clientHost string
	names                      []string // sorted
	// joinedEpoch is the group's epoch when the member joined.
	joinedEpoch int32
	// epoch is the one that the member was told last, and previous the last one that it sent. They are not stored:
	// after a load they are 0 and every epoch since joinedEpoch is accepted.
	epoch, previous int32
	session         timer
	// allPartitions is that of its last heartbeat, and is not stored.
	allPartitions bool
}

func (member *shareMember) bytes() int {
	bytes := memberHeldBytes + len(member.id) + len(member.rack) + len(member.clientID)
	for _, name := range member.names {
		bytes += len(name) + 16
	}
	return bytes
}

// shareGroupOf returns the share group of that id.
func (m *Machine) shareGroupOf(id string) (*shareGroup, error) {
	switch g := m.group(id); {
	case id == "" || len(id) > storedTextBytesMax:
		return nil, ErrInvalidGroupID
	case g == nil:
		return nil, fmt.Errorf("%w: %q", ErrGroupNotFound, id)
	case g.share == nil:
		return nil, &TypeError{id, "is not a share group"}
	default:
		return g.share, nil
	}
}

func errShareGroup(id string) error {
	return &TypeError{id, "is a share group"}
}

func (m *Machine) makeShareGroup(id string) *shareGroup {
	g := m.makeGroup(id)
	if g.share == nil {
		g.streams = nil // a salvaged log may lack its tombstone
		g.share = &shareGroup{machine: m, group: g, members: map[string]*shareMember{}, known: map[string]shareTopic{}}
		g.share.dead, g.share.waiting = newSharePages(g.share, keyShareDead), newSharePages(g.share, keyShareWaiting)
	}
	return g.share
}

// put adds a member, or replaces the one of that id.
func (g *shareGroup) put(member *shareMember) {
	g.forget(member.id)
	member.session.fire = func(c call) {
		c.effects.Event("share group member timed out", "group", g.group.id, "member", member.id, "client_id", member.clientID)
		g.remove(c, member)
	}
	g.members[member.id] = member
	g.heldBytes += member.bytes()
}

func (g *shareGroup) forget(id string) {
	if member := g.members[id]; member != nil {
		g.machine.timers.disarm(&member.session)
		g.heldBytes -= member.bytes()
		delete(g.members, id)
	}
	g.machine.touch(g.group)
	g.subscribers, g.imageIndex = nil, 0
}

func (g *shareGroup) remove(c call, member *shareMember) {
	g.forget(member.id)
	c.store(shareMemberKey(g.group.id, member.id), nil)
	g.refresh(c, true)
}

// refresh raises the epoch if the members have changed, their topics, or the leaders of those.
func (g *shareGroup) refresh(c call, membersChanged bool) {
	image, hash, leadersChanged := g.machine.image, g.topicsHash, false
	if g.imageIndex != image.Index || membersChanged {
		h, leaders := fnv.New64a(), fnv.New64a()
		for _, name := range g.topics() {
			if topic, ok := image.Topic(name); ok {
				h.Write(binary.BigEndian.AppendUint32(slices.Clone(topic.ID[:]), uint32(len(topic.Partitions))))
				hashLeaders(leaders, topic)
			}
		}
		g.imageIndex, hash = image.Index, int64(h.Sum64())
		leadersChanged = g.leadersHash != 0 && g.leadersHash != leaders.Sum64()
		g.leadersHash = leaders.Sum64()
		g.trackTopics(c)
	}
	if membersChanged || leadersChanged || hash != g.topicsHash {
		g.epoch, g.topicsHash = g.epoch+1, hash
		c.store(shareGroupKey(g.group.id), g.encode())
	}
}

// ordered returns the members, oldest first.
func (g *shareGroup) ordered() []*shareMember {
	return slices.SortedFunc(maps.Values(g.members), compareShareMembers)
}

func compareShareMembers(a, b *shareMember) int {
	return cmp.Or(cmp.Compare(a.joinedEpoch, b.joinedEpoch), cmp.Compare(a.id, b.id))
}

func (g *shareGroup) subscriptions() map[string][]*shareMember {
	if g.subscribers == nil {
		g.subscribers = map[string][]*shareMember{}
		for _, member := range g.ordered() {
			for _, name := range member.names {
				g.subscribers[name] = append(g.subscribers[name], member)
			}
		}
	}
	return g.subscribers
}

func (g *shareGroup) topics() []string { return slices.Sorted(maps.Keys(g.subscriptions())) }

func unnamed(named []NamedPartitions) assign.Partitions {
	set := make([]assign.TopicPartitions, len(named))
	for i, of := range named {
		set[i] = assign.TopicPartitions{Topic: of.ID, Partitions: of.Partitions}
	}
	return assign.NewPartitions(set)
}

func (g *shareGroup) sessionTimeoutMillis() int64 {
	return g.machine.groupSetting(g.group.id, meta.ShareSessionTimeout, g.machine.config.Share.SessionTimeoutMillis)
}

func (g *shareGroup) heartbeatIntervalMillis() int64 {
	return g.machine.intervalWithin(g.sessionTimeoutMillis(), g.group.id, meta.ShareHeartbeatInterval, g.machine.config.Share.HeartbeatIntervalMillis)
}

func (g *shareGroup) state() string {
	if g.isEmpty() {
		return StateEmpty
	}
	return stateStable
}

// The methods of membership. A share group has no committed offsets.

func (g *shareGroup) checkCommit(*Machine, call, *OffsetCommit) error {
	return errShareGroup(g.group.id)
}
func (g *shareGroup) checkFetch(*OffsetFetchGroup) error { return nil }
func (g *shareGroup) checkOffsetDelete() error           { return errShareGroup(g.group.id) }
func (g *shareGroup) paceOf(string) (*pace, string)      { return nil, "" }
func (g *shareGroup) isEmpty() bool                      { return len(g.members) == 0 }
func (g *shareGroup) subscribes(topic string) bool       { return len(g.subscriptions()[topic]) > 0 }
func (g *shareGroup) emptySinceMillis() int64            { return 0 }

func (g *shareGroup) loaded(m *Machine, c call) {
	for _, member := range g.ordered() {
		m.timers.arm(&member.session, c.nowMillis+g.sessionTimeoutMillis())
		g.epoch = max(g.epoch, member.joinedEpoch) // a crash may have cut off the group's record
	}
	g.dropOrphanedPages(c)
	g.checkNames(c)
	g.dropDeletedTopics(c)
}

func (g *shareGroup) appendTombstones(m *Machine, c call) {
	m.absentShares.note(g.group.id, shareDeleted)
	g.dropStates(c, func(*shareState) bool { return true })
	for _, name := range g.knownNames() {
		g.forgetTopic(c, name)
	}
	c.store(shareGroupKey(g.group.id), nil)
}
