package meta

import (
	"fmt"
	"slices"
)

// PutMirror creates a mirror if its ID is 0, and otherwise replaces its settings. Its result is an Applied.
type PutMirror struct{ Mirror Mirror }

func (command PutMirror) apply(c *change) (Result, error) {
	next := command.Mirror
	old, exists := c.next.Mirror(next.Name)
	switch {
	case next.Name == "" || next.SourceClusterID == "":
		return nil, fmt.Errorf("%w: a mirror needs a name and the source's cluster id", ErrInvalidRequest)
	case next.SourceClusterID == c.next.ClusterID:
		return nil, fmt.Errorf("%w: the source is this cluster", ErrInvalidRequest)
	case next.ID == 0 && exists:
		return nil, fmt.Errorf("%w: mirror %s already exists", ErrInvalidRequest, next.Name)
	case next.ID == 0 && len(c.next.mirrors) >= mirrorsMax:
		return nil, fmt.Errorf("%w: a cluster has at most %d mirrors", ErrInvalidRequest, mirrorsMax)
	case next.ID == 0:
		next.ID, next.Paused, next.Stopped, next.Released = c.next.Index, false, false, nil
	case !exists || old.ID != next.ID || old.SourceClusterID != next.SourceClusterID:
		return nil, errStaleMirror
	default:
		next.Paused, next.Stopped, next.Released = old.Paused, old.Stopped, old.Released
	}
	c.next.mirrors = with(c.next.mirrors, next.Name, compareMirror, &next)
	return c.applied(), nil
}

// AddMirrorTopics creates read-only topics. Its result is an Applied with one error per topic.
type AddMirrorTopics struct {
	Mirror   string
	MirrorID uint64
	Create   CreateTopics
	// SourceIDs has the source's id of each topic.
	SourceIDs []TopicID
}

func (command AddMirrorTopics) apply(c *change) (Result, error) {
	m, ok := c.next.Mirror(command.Mirror)
	if !ok || m.ID != command.MirrorID || m.Stopped || m.Paused || len(command.SourceIDs) != len(command.Create.Topics) ||
		slices.ContainsFunc(command.Create.Topics, func(t NewTopic) bool { return m.Releases(t.Name) }) {
		return nil, errStaleMirror
	}
	result, err := c.createTopics(command.Create)
	if err != nil {
		return nil, err
	}
	applied := c.applied()
	for n, created := range result.(CreateTopicsResult).Topics {
		if applied.Errors = append(applied.Errors, created.Err); created.Err == nil { // no earlier image shares the topic
			created.Topic.Mirror = &TopicMirror{Name: m.Name, SourceID: command.SourceIDs[n]}
		}
	}
	return applied, nil
}

// GrowMirrorTopics adds partitions to topics that are being copied. Its result is an Applied with one error per topic.
type GrowMirrorTopics struct{ Grow CreatePartitions }

func (command GrowMirrorTopics) apply(c *change) (Result, error) {
	for _, more := range command.Grow.Topics {
		if topic, ok := c.next.TopicByID(more.Topic); !ok || topic.Mirror == nil || topic.Mirror.Phase != MirrorCopying {
			return nil, errStaleMirror
		}
	}
	c.byMirror = true
	result, err := c.createPartitions(command.Grow)
	if err != nil {
		return nil, err
	}
	applied := c.applied()
	for _, grown := range result.(CreatePartitionsResult).Topics {
		applied.Errors = append(applied.Errors, grown.Err)
	}
	return applied, nil
}

// MirrorOp is what a ChangeMirror does to its topics. The numbers are stored.
type MirrorOp uint8

// The operations of ChangeMirror.
const (
	MirrorPause  MirrorOp = iota
	MirrorResume          // undoes MirrorPause
	MirrorStop            // begins the promotion
	MirrorResync          // deletes the topics, which the mirror then creates again
	MirrorDrop            // deletes the topics for good
)

// ChangeMirror changes read-only topics of a mirror, all or none. Its result is an Applied.
type ChangeMirror struct {
	Mirror   string
	MirrorID uint64
	Op       MirrorOp
	Topics   []TopicID
	// Whole also pauses, resumes, stops or removes the mirror itself.
	Whole bool
}

func (command ChangeMirror) apply(c *change) (Result, error) {
	old, ok := c.next.Mirror(command.Mirror)
	if !ok || old.ID != command.MirrorID || command.Op == MirrorResync && (old.Stopped || old.Paused) {
		return nil, errStaleMirror
	}
	topics, seen := make([]*Topic, len(command.Topics)), make(map[TopicID]bool, len(command.Topics))
	for n, id := range command.Topics {
		topic, ok := c.next.TopicByID(id)
		if !ok || seen[id] || !topic.ReadOnly() || topic.Mirror.Name != old.Name || topic.Mirror.Phase != MirrorCopying && command.Op != MirrorDrop {
			return nil, errStaleMirror
		}
		topics[n], seen[id] = topic, true
	}
	m := *old
	switch command.Op {
	case MirrorPause, MirrorResume:
		c.editMirrorTopics(topics, func(t *Topic) { t.Mirror.Paused = command.Op == MirrorPause })
		if command.Whole {
			m.Paused = command.Op == MirrorPause
		}
	case MirrorStop:
		if slices.ContainsFunc(topics, func(t *Topic) bool { return t.leaderEpochMax() > epochMax }) {
			return nil, ErrEpochsExhausted
		}
		c.editMirrorTopics(topics, func(t *Topic) {
			t.Mirror.Phase = MirrorStopping
			c.raiseLeaderEpochs(t)
		})
		m.Stopped = m.Stopped || command.Whole
	case MirrorResync, MirrorDrop:
		if _, err := c.deleteTopics(DeleteTopics{IDs: command.Topics}); err != nil {
			return nil, err
		}
	}
	if command.Op == MirrorDrop && command.Whole {
		return c.removeMirror(m.Name)
	}
	if command.Op == MirrorStop || command.Op == MirrorDrop {
		m.Released = slices.Clone(m.Released)
		for _, topic := range topics {
			m.Released = append(m.Released, topic.Name)
		}
		slices.Sort(m.Released)
	}
	c.next.mirrors = with(c.next.mirrors, m.Name, compareMirror, &m)
	return c.applied(), nil
}

// removeMirror keeps the promotion epochs of its topics, which their replicas need for as long as they have mirrored batches.
func (c *change) removeMirror(name string) (Result, error) {
	topics := slices.Collect(c.next.MirrorTopics(name))
	if at := slices.IndexFunc(topics, (*Topic).ReadOnly); at >= 0 {
		return nil, fmt.Errorf("%w: topic %s is not promoted", ErrInvalidRequest, topics[at].Name)
	}
	c.editMirrorTopics(topics, func(t *Topic) { t.Mirror.Name, t.Mirror.Partitions = "", nil })
	if c.next.mirrors = without(c.next.mirrors, name, compareMirror); len(c.next.mirrors) == 0 {
		c.next.mirrors = nil
	}
	return c.applied(), nil
}

// editMirrorTopics calls edit with a copy of each topic and of its Mirror. Their slices are still shared.
func (c *change) editMirrorTopics(topics []*Topic, edit func(*Topic)) {
	e := c.editTopics()
	for _, old := range topics {
		topic := *old
		topic.Mirror = new(*old.Mirror)
		edit(&topic)
		e.put(&topic)
	}
	e.done()
}

func (t *Topic) leaderEpochMax() (epoch int32) {
	for n := range t.Partitions {
		epoch = max(epoch, t.Partitions[n].LeaderEpoch)
	}
	return epoch
}

// raiseLeaderEpochs gives all partitions of a copied topic the same new leader epoch, and returns it.
func (c *change) raiseLeaderEpochs(t *Topic) int32 {
	epoch := t.leaderEpochMax() + 1
	t.Partitions = slices.Clone(t.Partitions)
	for n := range t.Partitions {
		t.Partitions[n].LeaderEpoch = epoch
		if c.next.Clustered() { // on a standalone broker the partition epoch says that the log exists
			t.Partitions[n].PartitionEpoch++
		}
	}
	return epoch
}

// ReportMirror stores the state of mirrored partitions on behalf of their leaders. A stopping topic is promoted once
// all its partitions are sealed under their current leader epochs. Its result is an Applied with one error per report.
type ReportMirror struct{ Reports []MirrorReport }

// MirrorReport replaces the state of a partition. State.Version must be that of the state that it replaces.
type MirrorReport struct {
	Topic       TopicID
	Partition   int32
	LeaderEpoch int32
	State       MirrorPartition
}

func (command ReportMirror) apply(c *change) (Result, error) {
	applied := Applied{Index: c.next.Index, Errors: make([]error, len(command.Reports))}
	var topics []*Topic
	states := map[TopicID][]MirrorPartition{}
	for n, r := range command.Reports {
		topic, ok := c.next.TopicByID(r.Topic)
		if !ok || !r.isCurrent(topic) {
			applied.Errors[n] = ErrStalePartition
			continue
		}
		if states[r.Topic] == nil {
			states[r.Topic], topics = make([]MirrorPartition, len(topic.Partitions)), append(topics, topic)
			copy(states[r.Topic], topic.Mirror.Partitions)
		}
		r.State.Version++
		states[r.Topic][r.Partition] = r.State
	}
	c.editMirrorTopics(topics, func(t *Topic) {
		t.Mirror.Partitions = states[t.ID]
		unsealed := func(p Partition) bool { return t.Mirror.Partitions[p.ID].SealedEpoch != p.LeaderEpoch }
		if t.Mirror.Phase == MirrorStopping && !slices.ContainsFunc(t.Partitions, unsealed) {
			t.Mirror.Phase, t.Mirror.PromotionEpoch = MirrorPromoted, c.raiseLeaderEpochs(t)
		}
	})
	return applied, nil
}

func (r *MirrorReport) isCurrent(topic *Topic) bool {
	p, ok := topic.Partition(r.Partition)
	if !ok || !topic.ReadOnly() || p.LeaderEpoch != r.LeaderEpoch || len(r.State.Epochs) > SourceEpochsMax {
		return false
	}
	old := topic.Mirror.Partition(r.Partition)
	return r.State.Version == old.Version && (old.Fault == NoMirrorFault || r.State.Fault == old.Fault)
}
