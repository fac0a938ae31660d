package group

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"ringlog/group/share"
	"ringlog/meta"
)

// beganAsCopy is the firstPartitions of a state that continues the source's progress. As with 0, partitions without a
// state start at their beginning.
const beganAsCopy = -1

// MirrorShare stores the progress that a share group has in the source of a mirror. A share-partition takes it until
// a leader loads it or an operator resets it. Its answer is a *ShareMirrored.
type MirrorShare struct {
	GroupID string
	// Final is as in MirrorOffsets.
	Final      bool
	Partitions []MirroredShare
	// Undecided says that the source's queue has had no worker, so that the first one here decides its defaults.
	// Otherwise the queue has Kafka's, and the mirror sets the values that differ on the group.
	Undecided bool `json:",omitempty"`
}

// MirroredShare is the progress in one partition of a local topic.
type MirroredShare struct {
	Topic     [16]byte
	Partition int32
	Progress  share.Progress
	// Epoch is as in AlterShareOffsets.Epochs.
	Epoch int32
}

// ShareMirrored answers MirrorShare.
type ShareMirrored struct {
	// InUse says that the group has members or progress of its own in this cluster, in any topic.
	InUse bool
	// Local and Changed are as in OffsetsMirrored.
	Local, Changed bool
	// Passed counts the source's unfinished offsets that are finished here although they may never have run.
	Passed int64
	Err    error `json:"-"`
}

func (r *MirrorShare) step(m *Machine, c call) {
	result := &ShareMirrored{}
	if g, err := m.shareGroupOf(r.GroupID); err == nil {
		result.InUse = !g.isEmpty() || slices.ContainsFunc(g.states, (*shareState).isLocal)
	}
	for i := range r.Partitions {
		result.Err = cmp.Or(result.Err, r.store(m, c, &r.Partitions[i], result))
	}
	if g, err := m.shareGroupOf(r.GroupID); err == nil && len(r.Partitions) > 0 && !result.InUse {
		r.followDefaults(m, c, g)
	}
	c.answer(result)
}

func (r *MirrorShare) followDefaults(m *Machine, c call, g *shareGroup) {
	defaults := meta.QueueDefaultsKafka
	if r.Undecided {
		defaults = m.newQueueDefaults()
	}
	if g.defaults != defaults && !g.defaults.IsRinglog() {
		g.defaults = defaults
		g.refresh(c, true)
	}
}

func (s *shareState) isLocal() bool { return s.leaderEpoch != mirroredEpoch && len(s.Snapshot) > 0 }

// inherit updates inherited before a leader loads or replaces the state.
func (s *shareState) inherit(image *meta.Image) {
	if s.firstPartitions != beganAsCopy {
		return
	}
	switch topic, ok := image.TopicByID(s.Topic); {
	case ok && !topic.ReadOnly():
		s.inherited = nil
	case s.leaderEpoch == mirroredEpoch:
		s.inherited = s.Snapshot
	case len(s.Snapshot) == 0: // the partition starts at its beginning
		s.inherited, _ = share.New(0, -1).Snapshot()
	}
}

// passed returns a local state's part of ShareMirrored.Passed. Without inherited, no job is known to have run here.
func (s *shareState) passed(own, source share.Progress, topic *meta.Topic) int64 {
	if s.firstPartitions == beganAsCopy && !topic.ReadOnly() {
		return own.MissedRedrives(source)
	}
	inherited, err := share.Restore(s.inherited)
	if err != nil {
		return own.Passed(source)
	}
	return max(own.MissedRedrives(source), own.MissedReset(inherited.Progress(), source))
}

func (r *MirrorShare) store(m *Machine, c call, p *MirroredShare, result *ShareMirrored) error {
	topic, ok := m.image.TopicByID(p.Topic)
	progress := p.Progress
	if !m.image.Finalized(meta.FeatureDeadList) {
		progress.DeadList = nil
	}
	if !m.image.Finalized(meta.FeatureWaitingJobs) { // without pages, all jobs are in one record of the offsets topic
		progress.Unfinished = progress.Unfinished.Bounded()
	}
	copied, invalid := progress.Partition(p.Epoch)
	g, err := m.shareGroupOf(r.GroupID)
	switch {
	case !ok || topic.Mirror == nil || p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
		return ErrUnknownTopic
	case topic.Mirror.Phase != meta.MirrorCopying && !r.Final:
		return nil
	case invalid != nil || err == ErrInvalidGroupID:
		return cmp.Or(invalid, err)
	case err != nil && m.group(r.GroupID) != nil:
		return fmt.Errorf("%w: a consumer group has its id in this cluster; delete that group", ErrInvalidRequest)
	case c.full && !g.hasState(topic.ID, p.Partition):
		return c.refuseFull(r.GroupID, ErrOffsetsFull)
	case err != nil:
		g = m.makeShareGroup(r.GroupID)
		g.refresh(c, true)
	}
	s, _ := g.stateOf(topic, p.Partition)
	stored, err := share.Restore(s.Snapshot)
	if err == nil {
		stored.RestoreWaiting(g.waiting.list(s.id()))
	}
	if s.isLocal() {
		if result.Local = true; err != nil {
			return err
		}
		stored.RestoreMarks(s.Marks)
		result.Passed += s.passed(stored.Progress(), p.Progress, topic)
		return nil
	}
	changed := err != nil || !stored.Progress().SameJobs(progress)
	if m.image.Finalized(meta.FeatureWaitingJobs) {
		copied.ParkImported()
	}
	waiting := copied.WaitingPages()
	next := ShareState{Topic: s.Topic, Partition: s.Partition}
	next.Snapshot, _ = copied.Snapshot()
	next.Marks = copied.Marks()
	var dead []share.DeadPage
	if m.image.Finalized(meta.FeatureDeadJobs) {
		dead = g.dead.changesTo(s.id(), copied.DeadPages())
		changed = changed || stored.Status(0, 0).Dead != copied.Status(0, 0).Dead
	}
	// After the promotion, a newer epoch could hide that the log has lost records.
	if changed || topic.ReadOnly() && (!bytes.Equal(next.Snapshot, s.Snapshot) || !bytes.Equal(next.Marks, s.Marks) || !g.waiting.equal(s.id(), waiting)) {
		s.ShareState, s.leaderEpoch, s.firstPartitions = next, mirroredEpoch, beganAsCopy
		g.storeWithPages(c, s, dead, g.waiting.changesTo(s.id(), waiting))
	} else {
		g.dead.storeAround(c, s.id(), dead, 0, func() {})
	}
	result.Changed = result.Changed || changed
	return nil
}
