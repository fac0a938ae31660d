package group

import "ringlog/group/streams"

// DescribeStreamsGroup requests a *StreamsGroupDescription.
type DescribeStreamsGroup struct{ GroupID string }

// StreamsGroupDescription describes a streams group. Its slices must not be modified.
type StreamsGroupDescription struct {
	Err                    error
	State, Assignor        string
	Epoch, AssignmentEpoch int32
	// Topology has the partition counts of internal topics once they can be derived.
	Topology streams.Topology
	// Status says why tasks cannot be assigned, or is nil.
	Status  *streams.Status
	Members []StreamsMemberDescription
}

// StreamsMemberDescription describes one stream thread.
type StreamsMemberDescription struct {
	MemberID string
	Epoch    int32
	StreamsProfile
	Assigned, Target    StreamsTasks
	Offsets, EndOffsets []StreamsTaskOffset
	// Partitions are the inputs of the assigned active tasks, without topic ids.
	Partitions []NamedPartitions
}

func (r *DescribeStreamsGroup) step(m *Machine, c call) {
	g, err := m.streamsGroupOf(r.GroupID)
	if r.GroupID == "" {
		err = ErrInvalidGroupID
	}
	if err != nil {
		c.answer(&StreamsGroupDescription{Err: err})
		return
	}
	g.resolve()
	d := &StreamsGroupDescription{State: g.state(), Assignor: "sticky", Epoch: g.epoch, AssignmentEpoch: g.assignmentEpoch, Status: g.resolved.Status}
	if g.topology != nil {
		d.Topology = *g.topology
	}
	if g.resolved.Subtopologies != nil {
		d.Topology.Subtopologies = nil
	}
	for _, sub := range g.resolved.Subtopologies {
		d.Topology.Subtopologies = append(d.Topology.Subtopologies, sub.Subtopology)
	}
	for _, member := range g.order {
		d.Members = append(d.Members, StreamsMemberDescription{member.id, member.epoch, member.StreamsProfile,
			member.assigned, member.target, member.offsets, member.endOffsets, g.inputsOf(member.assigned.Active)})
	}
	c.answer(d)
}
