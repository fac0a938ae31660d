package group

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/group/census"
	"ringlog/group/coord"
	"ringlog/meta"
)

// Machine is the coordinator of the groups of one partition. See the package comment.
type Machine struct {
	config *Config
	image  *meta.Image
	// topicsIndex is that of the last image in which there were other topics than in the one before.
	topicsIndex uint64

	// groups has every group by id; order has the same groups sorted by id, for every walk.
	groups map[string]*group
	order  []*group

	// txns has the latest transaction of each producer; unstable has those with a pending offset for a partition, in log order.
	txns     map[int64]*txnOffsets
	unstable map[offsetName][]*txnOffsets

	// loadedMillis is when this machine took over.
	loadedMillis int64

	timers timers
	expiry timer // the next look for expired offsets
	// expiryFrom is the group id at which a sweep of several steps continues.
	expiryFrom string
	// expiryPaused keeps offsets and ended transactions, however old.
	expiryPaused bool
	// lost are offsets that nobody finds any more and whose tombstones are still to be written, by losing.
	lost   []lostOffsets
	losing timer
	first  firstOffsets // of new partitions
	// offsetCount is the number of committed offsets of all groups, offsetBytes about what they take.
	offsetCount, offsetBytes int
	// groupBytes is about what all groups take beside their offsets, as it was when each was last measured; touched are those
	// that are to be measured again.
	groupBytes int
	touched    []*group
	// overdueBytes is what removing all overdue offsets would free, as of the last check of each group.
	overdueBytes int
	// logs has the bounds of the partitions with overdue offsets, as far as they are known.
	logs map[TopicPartition]LogRange

	absentShares absentShares
}

// New returns a machine before its log was replayed.
func New(config *Config, image *meta.Image) *Machine {
	m := &Machine{config: config, image: image, topicsIndex: image.Index, groups: map[string]*group{}}
	m.txns, m.unstable = map[int64]*txnOffsets{}, map[offsetName][]*txnOffsets{}
	m.expiry.fire = m.expireOffsets
	m.losing.fire = m.tombstoneLost
	m.first.writing.fire = m.writeFirstOffsets
	return m
}

// call is the surroundings of one step: what a request's step method needs beside the machine.
type call struct {
	nowMillis int64
	// full says that nothing may come in that has to be held: see coord.Request.
	full bool
	// memory is zero outside Step.
	memory coord.Memory
	// token names who waits for the answer; keep it to answer in a later step.
	token   uint64
	effects *coord.Effects
}

// answer answers this step's request.
func (c call) answer(body any) { c.effects.Answer(c.token, body) }

// request is any of the package's request types: each file brings its own, with the step it
// causes. This stands where a type switch would: a new request touches one file.
type request interface {
	step(m *Machine, c call)
}

// Replay takes one record of the log while loading.
func (m *Machine) Replay(record coord.Record) error {
	defer m.measure()
	version, ok := keyVersion(record.Key)
	if !ok {
		return fmt.Errorf("%w: a key of %d bytes", errRecord, len(record.Key))
	}
	switch {
	case version <= keyOffsetCommitMax:
		return m.replayOffset(record)
	case version == keyGroupMetadata:
		return m.replayClassic(record)
	case version == keyPendingOffset, version == keyTransaction:
		return m.replayTransaction(version, record)
	case keyShareGroup <= version && version <= keyShareTopic, version == keyShareDead, version == keyShareWaiting:
		return m.replayShare(version, record)
	case keyStreamsGroup <= version && version <= keyStreamsMember:
		return m.replayStreams(version, record)
	case isConsumerKey(version):
		return m.replayConsumer(version, record)
	}
	return nil // a later version's record, as Kafka passes over them
}

// Loaded starts sessions anew and cleans what the log could not know.
func (m *Machine) Loaded(nowMillis int64, effects *coord.Effects) {
	c := call{nowMillis: nowMillis, effects: effects}
	m.loadedMillis = nowMillis
	m.forgetLostTopics(c)
	for _, g := range slices.Clone(m.order) { // a copy: loading may remove a group
		g.loaded(m, c)
	}
	for _, g := range m.order {
		m.measureOverdue(nowMillis, g)
	}
	m.startNewPartitions(c, m.image)
	m.maybeScheduleExpiry(nowMillis)
	m.measure()
}

// Step takes one request; its Body is one of this package's request types.
func (m *Machine) Step(nowMillis int64, r coord.Request, effects *coord.Effects) {
	c := call{nowMillis: nowMillis, full: r.Full, memory: r.Memory, token: r.Token, effects: effects}
	switch body := r.Body.(type) {
	case request:
		body.step(m, c)
	case *census.List:
		m.listUsage(c, body)
	case *census.PositionsOf:
		m.listPositions(c, body)
	default:
		panic(fmt.Sprintf("group: %T is no request", r.Body))
	}
	m.measure()
}

// Tick fires the timers whose time has come.
func (m *Machine) Tick(nowMillis int64, effects *coord.Effects) {
	m.timers.run(call{nowMillis: nowMillis, effects: effects})
	m.measure()
}

// NextMillis is when the next timer fires.
func (m *Machine) NextMillis() int64 { return m.timers.nextMillis() }

// group returns the group of that id, or nil.
func (m *Machine) group(id string) *group {
	g := m.groups[id]
	m.touch(g)
	return g
}

// makeGroup returns the group of that id and makes it when it is not there.
func (m *Machine) makeGroup(id string) *group {
	if g := m.group(id); g != nil {
		return g
	}
	g := &group{id: id}
	m.touch(g)
	at, _ := slices.BinarySearchFunc(m.order, id, compareGroupID)
	m.order = slices.Insert(m.order, at, g)
	m.groups[id] = g
	return g
}

// maybeRemove removes a group that has no offsets, committed or pending, and no membership.
func (m *Machine) maybeRemove(g *group) {
	if len(g.offsets.topics) > 0 || g.pending > 0 || g.membership() != nil || m.groups[g.id] != g {
		return
	}
	at, _ := slices.BinarySearchFunc(m.order, g.id, compareGroupID)
	m.order = slices.Delete(m.order, at, at+1)
	delete(m.groups, g.id)
	m.groupBytes -= g.heldBytes
	m.overdueBytes -= g.overdueBytes
	g.heldBytes, g.overdueBytes = 0, 0
}

func compareGroupID(g *group, id string) int { return strings.Compare(g.id, id) }
