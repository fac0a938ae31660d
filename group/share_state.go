package group

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"ringlog/group/share"
	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// ShareState is the stored state of a share-partition.
type ShareState struct {
	// Topic is a meta.TopicID, as a type that JSON can decode.
	Topic     [16]byte
	Partition int32
	// Token identifies the leader that loaded the state last. After a reset it is 0.
	Token uint64
	// Sequence orders the stores of that leader.
	Sequence uint64
	// Snapshot is that of package share, and is never modified. It is empty until the initial offset is stored.
	Snapshot []byte
	// Marks are the re-drive marks of package share. A release that does not know them drops them with its next store.
	Marks []byte `json:",omitempty"`
	// Dead has the changed pages of dead jobs in a StoreShare, and all pages in the answer to ReadShareState.
	Dead []share.DeadPage `json:",omitempty"`
	// Waiting has the pages of waiting jobs in the same way.
	Waiting []share.WaitingPage `json:",omitempty"`
	// Written is set if the position lacks a leader epoch and does not follow a mirror. Only a standalone broker uses it.
	Written *share.Written `json:"-"`
}

// variableBytes is the memory that the state holds beyond shareStateHeldBytes.
func (s *ShareState) variableBytes() int { return len(s.Snapshot) + len(s.Marks) }

type shareState struct {
	ShareState
	// leaderEpoch is that of the last load, or -1.
	leaderEpoch int32
	// imageIndex is of metadata that has the topic. An older image that lacks it does not prove its deletion.
	imageIndex uint64
	// firstPartitions is how many partitions the topic had when the group began to use it, or beganAsCopy.
	firstPartitions int32
	// inherited is the copied snapshot that local workers began with. It is dropped after the topic's promotion.
	inherited []byte
}

func (s *shareState) variableBytes() int { return s.ShareState.variableBytes() + len(s.inherited) }

func (s *shareState) setWritten(coordinatorEpoch int32) {
	if s.Written = nil; s.isLocal() && share.LacksEpoch(s.Snapshot) {
		s.Written = &share.Written{CoordinatorEpoch: coordinatorEpoch}
	}
}

const shareStateHeldBytes = 128

func (g *shareGroup) findState(topic [16]byte, partition int32) (at int, found bool) {
	return slices.BinarySearchFunc(g.states, partition, func(s *shareState, partition int32) int {
		return cmp.Or(bytes.Compare(s.Topic[:], topic[:]), cmp.Compare(s.Partition, partition))
	})
}

// putState adds or replaces a state.
func (g *shareGroup) putState(s shareState) {
	at, found := g.findState(s.Topic, s.Partition)
	if !found {
		g.states = slices.Insert(g.states, at, new(shareState))
		g.heldBytes += shareStateHeldBytes
	}
	g.heldBytes += s.variableBytes() - g.states[at].variableBytes()
	*g.states[at] = s
}

func (g *shareGroup) storeState(c call, s shareState) {
	before := len(g.states)
	s.setWritten(math.MaxInt32)
	g.putState(s)
	c.store(shareStateKey(g.group.id, s.Topic, s.Partition), s.encode())
	if len(g.states) > before {
		g.rememberPosition(c, s.Topic) // afterwards: from now on only firstPartitions says that the topic is a successor
	}
}

// stateOf returns a copy of a partition's state, or a new one.
func (g *shareGroup) stateOf(topic *meta.Topic, partition int32) (s shareState, found bool) {
	at, found := g.findState(topic.ID, partition)
	if found {
		return *g.states[at], true
	}
	s = shareState{ShareState{Topic: topic.ID, Partition: partition}, -1, g.machine.image.Index, int32(len(topic.Partitions)), nil}
	if g.predates(topic) {
		s.firstPartitions = 0
	}
	for _, neighbour := range g.states[max(at-1, 0):min(at+1, len(g.states))] {
		if neighbour.Topic == s.Topic {
			s.firstPartitions = neighbour.firstPartitions
		}
	}
	return s, false
}

func (g *shareGroup) dropStates(c call, drop func(*shareState) bool) {
	g.machine.touch(g.group)
	g.states = slices.DeleteFunc(g.states, func(s *shareState) bool {
		if !drop(s) {
			return false
		}
		g.heldBytes -= shareStateHeldBytes + s.variableBytes()
		c.store(shareStateKey(g.group.id, s.Topic, s.Partition), nil) // first, since a load drops pages without a state
		g.dead.removeAll(c, s.id())
		g.waiting.removeAll(c, s.id())
		return true
	})
}

// dropDeletedTopics keeps one state of a topic whose name is not stored, for checkNames to find.
func (g *shareGroup) dropDeletedTopics(c call) {
	g.trackTopics(c)
	known := g.knownIDs()
	var previous meta.TopicID
	g.dropStates(c, func(s *shareState) bool {
		keep := s.Topic != previous && !known[s.Topic] && g.namesLostMillis != 0
		previous = s.Topic
		return !keep && g.topicDeleted(s)
	})
}

// LoadShare makes a partition leader the owner of a share-partition. Its answer is a *ShareLoaded.
type LoadShare struct {
	GroupID     string
	Topic       [16]byte
	Partition   int32
	LeaderEpoch int32
	// Token is random and not 0. It must be new for each request.
	Token uint64
}

// ShareLoaded answers LoadShare.
type ShareLoaded struct {
	// Err is ErrGroupNotFound, ErrShareOwner, or temporary.
	Err      error
	Snapshot []byte
	Marks    []byte
	Dead     []share.DeadPage
	Waiting  []share.WaitingPage
	Defaults meta.QueueDefaults
	// Added says that the partition was created after the group began to use its topic.
	Added bool
	// Written is as in ShareState.
	Written *share.Written
}

func (r *LoadShare) step(m *Machine, c call) {
	s, err := m.loadShare(c, r)
	if err != nil {
		c.answer(&ShareLoaded{Err: err})
		return
	}
	g := m.group(r.GroupID).share
	c.answer(&ShareLoaded{Snapshot: s.Snapshot, Marks: s.Marks, Dead: g.dead.list(s.id()), Waiting: g.waiting.list(s.id()), Defaults: g.defaults,
		Written: s.Written, Added: s.Partition >= s.firstPartitions})
}

func (m *Machine) loadShare(c call, r *LoadShare) (shareState, error) {
	g, err := m.shareGroupOf(r.GroupID)
	if err != nil {
		return shareState{}, err
	}
	topic, ok := m.image.TopicByID(r.Topic)
	if !ok || r.Partition < 0 || int(r.Partition) >= len(topic.Partitions) {
		return shareState{}, ErrUnknownTopic
	}
	s, found := g.stateOf(topic, r.Partition)
	switch {
	case !found && !g.subscribes(topic.Name): // or an idle leader could bring deleted state back
		return shareState{}, fmt.Errorf("%w: no member of %q is subscribed to %s", ErrGroupNotFound, r.GroupID, topic.Name)
	case !found && c.full:
		return shareState{}, c.refuseFull(r.GroupID, ErrOffsetsFull)
	case r.LeaderEpoch < s.leaderEpoch:
		return shareState{}, ErrShareOwner
	}
	s.inherit(m.image)
	s.Token, s.Sequence, s.leaderEpoch = r.Token, 0, r.LeaderEpoch
	if s.Written != nil && !m.image.Clustered() {
		// A new record would erase when the position was stored. The claim becomes durable with the leader's first
		// store. If the coordinator changes before that, the store is fenced and the leader loads again.
		g.putState(s)
	} else {
		g.storeState(c, s)
	}
	return s, nil
}

// StoreShare replaces the snapshots of share-partitions. Its answer is a *ShareStored.
type StoreShare struct {
	GroupID string
	States  []ShareState
}

// ShareStored answers StoreShare.
type ShareStored struct {
	// Fenced says for each state that its token is no longer the owner's, and that nothing was stored.
	Fenced []bool
	// DeadBytesMax has, by the index of a state, the size to which its dead jobs must shrink.
	DeadBytesMax map[int]int `json:",omitempty"`
	// WaitingFull says that the group's pages of waiting jobs must not grow.
	WaitingFull bool `json:",omitempty"`
}

func (r *StoreShare) step(m *Machine, c call) {
	answer := &ShareStored{Fenced: make([]bool, len(r.States))}
	g, err := m.shareGroupOf(r.GroupID)
	for i, s := range r.States {
		answer.Fenced[i] = err != nil || !g.storeShare(c, s)
		if answer.Fenced[i] || len(s.Dead) == 0 {
			continue
		}
		if bytes := g.deadBytesMax(c, s.id()); bytes > 0 {
			if answer.DeadBytesMax == nil {
				answer.DeadBytesMax = map[int]int{}
			}
			answer.DeadBytesMax[i] = bytes
		}
	}
	answer.WaitingFull = err == nil && g.waitingFull(c)
	c.answer(answer)
}

func (g *shareGroup) storeShare(c call, s ShareState) (owner bool) {
	at, found := g.findState(s.Topic, s.Partition)
	if !found || (s.Token == 0 || s.Token != g.states[at].Token) && !planted.IgnoreOwnerToken.On() {
		return false
	}
	if stored := *g.states[at]; s.Sequence >= stored.Sequence || planted.IgnoreStoreSequence.On() {
		stored.inherit(g.machine.image)
		stored.ShareState = s
		stored.Dead, stored.Waiting = nil, nil
		g.storeWithPages(c, stored, s.Dead, s.Waiting)
	}
	return true
}

// ListShareStates asks for the stored state of a share group. Its answer is a *ShareStates.
type ListShareStates struct{ GroupID string }

// ShareStates answers ListShareStates.
type ShareStates struct {
	Err      error `json:"-"`
	State    string
	Members  int
	Defaults meta.QueueDefaults `json:",omitempty"`
	// Topics are those that members are subscribed to.
	Topics []string
	States []ShareState
	// Unread are the initial states of partitions that were created after the group began to use their topic's name.
	Unread []ShareState `json:",omitempty"`
}

func (r *ListShareStates) step(m *Machine, c call) {
	g, err := m.shareGroupOf(r.GroupID)
	if err != nil {
		c.answer(&ShareStates{Err: err})
		return
	}
	answer := &ShareStates{State: g.state(), Members: len(g.members), Defaults: g.defaults, Topics: g.topics(), Unread: g.unread()}
	for _, s := range g.states {
		if !g.topicDeleted(s) {
			answer.States = append(answer.States, s.ShareState)
		}
	}
	c.answer(answer)
}

// ShareOffset is where a share-partition is to start.
type ShareOffset struct {
	Topic     meta.TopicID
	Partition int32
	Offset    int64
}

// AlterShareOffsets resets share-partitions of a group without members, which is created if necessary. It discards
// delivery counts, pending dead letters and the dead jobs from each offset on. Its answer is a *ShareOffsetsChanged.
type AlterShareOffsets struct {
	GroupID string
	Offsets []ShareOffset
	// Epochs has, for each offset, the leader epoch of the record before it, or -1. The broker sets it.
	Epochs []int32
}

// DeleteShareOffsets deletes what a group without members has stored for topics. Its answer is a *ShareOffsetsChanged.
type DeleteShareOffsets struct {
	GroupID string
	Topics  []meta.TopicID
}

// ShareOffsetsChanged answers AlterShareOffsets and DeleteShareOffsets.
type ShareOffsetsChanged struct {
	Err error
	// Deleted says for each topic of a DeleteShareOffsets that the group had state for it.
	Deleted []bool
}

func (m *Machine) emptyShareGroup(id string) (*shareGroup, error) {
	g, err := m.shareGroupOf(id)
	if err == nil && !g.isEmpty() {
		return nil, fmt.Errorf("%w: stop the workers of %q first", ErrNonEmptyGroup, id)
	}
	return g, err
}

func (r *AlterShareOffsets) step(m *Machine, c call) {
	c.answer(&ShareOffsetsChanged{Err: m.alterShareOffsets(c, r)})
}

// admitShareOffsets returns why a reset is rejected, and changes nothing.
func (m *Machine) admitShareOffsets(c call, r *AlterShareOffsets) error {
	g, err := m.emptyShareGroup(r.GroupID)
	if err == ErrInvalidGroupID || err != nil && m.group(r.GroupID) != nil {
		return err
	}
	for _, o := range r.Offsets {
		topic, ok := m.image.TopicByID(o.Topic)
		if !ok || o.Partition < 0 || int(o.Partition) >= len(topic.Partitions) {
			return ErrUnknownTopic
		}
		if o.Offset < 0 {
			return fmt.Errorf("%w: the start offset of %s-%d is negative", ErrInvalidRequest, topic.Name, o.Partition)
		}
		if c.full && !g.hasState(o.Topic, o.Partition) {
			return c.refuseFull(r.GroupID, ErrOffsetsFull)
		}
	}
	return nil
}

func (m *Machine) alterShareOffsets(c call, r *AlterShareOffsets) error {
	if err := m.admitShareOffsets(c, r); err != nil || len(r.Offsets) == 0 {
		return err
	}
	g, err := m.shareGroupOf(r.GroupID)
	if err != nil {
		g = m.makeShareGroup(r.GroupID)
		g.defaults = m.newQueueDefaults()
		g.refresh(c, true)
	}
	deadLetters := m.image.GroupConfigs(r.GroupID)[meta.ShareDeadLetterTopic.Name] != ""
	for i, o := range r.Offsets {
		epoch := int32(-1)
		if i < len(r.Epochs) {
			epoch = r.Epochs[i]
		}
		topic, _ := m.image.TopicByID(o.Topic)
		s, _ := g.stateOf(topic, o.Partition)
		reset := share.Reset(o.Offset, epoch, s.Marks, g.dead.list(s.id()))
		reset.MarkReset(s.Snapshot, s.Marks, g.dead.list(s.id()), deadLetters)
		s.Snapshot, _ = reset.Snapshot()
		s.Sequence = 0
		s.Token, s.leaderEpoch, s.Marks = 0, -1, reset.Marks()
		s.firstPartitions, s.inherited = max(s.firstPartitions, 0), nil // no longer a copy
		g.storeWithPages(c, s, g.dead.changesTo(s.id(), reset.DeadPages()), g.waiting.changesTo(s.id(), nil))
	}
	return nil
}

// hasState may be called on nil.
func (g *shareGroup) hasState(topic meta.TopicID, partition int32) (found bool) {
	if g != nil {
		_, found = g.findState(topic, partition)
	}
	return found
}

func (r *DeleteShareOffsets) step(m *Machine, c call) {
	g, err := m.emptyShareGroup(r.GroupID)
	answer := &ShareOffsetsChanged{Err: err, Deleted: make([]bool, len(r.Topics))}
	if err == nil {
		deleted := map[meta.TopicID]bool{}
		for _, topic := range r.Topics {
			deleted[topic] = false
		}
		g.dropStates(c, func(s *shareState) bool {
			_, named := deleted[s.Topic]
			if named {
				deleted[s.Topic] = true
			}
			return named
		})
		for i, topic := range r.Topics {
			if named, ok := m.image.TopicByID(topic); ok {
				deleted[topic] = deleted[topic] || g.predates(named)
				g.forgetTopic(c, named.Name)
			}
			answer.Deleted[i] = deleted[topic]
		}
		g.namesLostMillis = 0
		g.dropDeletedTopics(c)
	}
	c.answer(answer)
}
