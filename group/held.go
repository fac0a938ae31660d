package group

// What is held costs about this much beside the text that comes with it. It needs to be right within a factor of two: the bound
// is there so that no client can fill the broker's memory, and not to fill it to the last byte. Empty groups are the
// exception, see docs/internals/limits.md: counting more for them would make an upgrade reject clients under an unchanged limit.
const (
	groupHeldBytes  = 512
	memberHeldBytes = 768
	offsetHeldBytes = 64
)

// HeldBytes is about how much memory all groups take.
func (m *Machine) HeldBytes() int64 { return int64(m.offsetBytes + m.groupBytes) }

// countOffsets counts offsets that have come, or with -1 gone.
func (m *Machine) countOffsets(by int, offsets ...committed) {
	m.offsetCount += by * len(offsets)
	for i := range offsets {
		m.offsetBytes += by * (offsetHeldBytes + len(offsets[i].metadata))
	}
}

// touch has a group measured at the end of the step; nil is none.
func (m *Machine) touch(g *group) {
	if g != nil && (len(m.touched) == 0 || m.touched[len(m.touched)-1] != g) {
		m.touched = append(m.touched, g)
	}
}

// measure takes over what the groups touched have become.
func (m *Machine) measure() {
	for _, g := range m.touched {
		if m.groups[g.id] != g {
			continue // it is gone, and taken out of the sum
		}
		bytes := g.bytes()
		m.groupBytes += bytes - g.heldBytes
		g.heldBytes = bytes
	}
	clear(m.touched)
	m.touched = m.touched[:0]
}

// bytes is about what a group takes without its offsets.
func (g *group) bytes() int {
	bytes := groupHeldBytes + len(g.id)
	if g.classic != nil {
		bytes += g.classic.metadataBytes + memberHeldBytes*len(g.classic.members)
	}
	if g.consumer != nil {
		bytes += g.consumer.subscriptionBytes + memberHeldBytes*len(g.consumer.order)
	}
	if g.streams != nil {
		bytes += g.streams.bytes()
	}
	if g.share != nil {
		bytes += g.share.heldBytes
	}
	return bytes
}

// refuseFull tells operators that something was refused for want of room, and returns err.
func (c call) refuseFull(groupID string, err error) error {
	c.effects.Event("consumer group memory limit reached: new members and offsets are rejected", "group", groupID)
	return err
}

// hasMember says whether one of that id is in the group, or one of that instance, whose place it takes. The group may be nil.
func (g *group) hasMember(id, instance string) bool {
	switch {
	case g != nil && g.classic != nil:
		return g.classic.byID[id] != nil || g.classic.static[instance] != nil
	case g != nil && g.consumer != nil:
		return g.consumer.has(id, instance)
	}
	return false
}

// hasRoomFor says whether an offset can be committed when there is no room for new ones: one that is there can be, with as
// much metadata as it has, or a little.
func (o *offsets) hasRoomFor(topic string, p *OffsetCommitPartition) bool {
	had := o.topic(topic).get(p.Partition)
	return had != nil && len(p.Metadata) <= max(len(had.metadata), offsetHeldBytes)
}
