package group

import (
	"fmt"

	"ringlog/group/coord"
	"ringlog/group/streams"
)

// The records of a streams group are Ringlog's own; docs/internals/format/streams.md has their layout.
const (
	keyStreamsGroup    = 10_006
	keyStreamsTopology = 10_007
	keyStreamsMember   = 10_008

	valueStreams = 0
)

func streamsMemberKey(group, member string) []byte {
	return appendString(shareKey(keyStreamsMember, group), member)
}

func (c call) storeStreams(key []byte, fields func(*flexible)) {
	var v flexible
	v.int16(valueStreams)
	fields(&v)
	v.tags()
	c.store(key, v.bytes)
}

func (g *streamsGroup) store(c call) {
	c.storeStreams(shareKey(keyStreamsGroup, g.group.id), func(v *flexible) {
		v.int32(g.epoch)
		v.int32(g.assignmentEpoch)
		v.int64(int64(g.inputsHash))
		v.text(g.shutdownBy)
	})
}

func (g *streamsGroup) storeTopology(c call) {
	c.storeStreams(shareKey(keyStreamsTopology, g.group.id), func(v *flexible) {
		v.int32(g.topology.Epoch)
		writeList(v, g.topology.Subtopologies, v.subtopology)
	})
}

func (g *streamsGroup) storeMember(c call, m *streamsMember) {
	c.storeStreams(streamsMemberKey(g.group.id, m.id), func(v *flexible) {
		v.profile(m.StreamsProfile)
		v.int32(m.epoch)
		v.int32(m.previous)
		v.int8(int8(m.state))
		v.tasks(m.target.Active, m.target.Standby, m.assigned.Active, m.assigned.Standby, m.revoking.Active, m.revoking.Standby)
		for _, task := range m.held().Active {
			v.int32(m.since[task])
		}
	})
}

func (r *reader) streamsMember() streamsMemberState {
	roles := func() StreamsTasks { return StreamsTasks{r.tasks(), r.tasks()} }
	s := streamsMemberState{r.profile(), r.int32(), r.int32(), memberState(r.int8()), roles(), roles(), roles(), map[streams.Task]int32{}}
	for _, task := range s.held().Active {
		s.since[task] = r.int32()
	}
	return s
}

// replayStreams takes one record. After compaction the records of a group can come in any order.
func (m *Machine) replayStreams(version int16, record coord.Record) error {
	key, value := reader{rest: record.Key[2:]}, reader{rest: record.Value}
	id, memberID := key.shortText(), ""
	if version == keyStreamsMember {
		memberID = key.shortText()
	}
	if key.failed {
		return fmt.Errorf("%w: a key of a streams group", errRecord)
	}
	if g := m.group(id); g != nil && g.streams != nil {
		if member := g.streams.members[memberID]; member != nil {
			g.streams.drop(member)
		}
		if record.Value == nil && version == keyStreamsTopology {
			g.streams.topology = nil
		}
		if record.Value == nil && version == keyStreamsGroup {
			g.streams = nil
			m.maybeRemove(g)
		}
	}
	if record.Value == nil {
		return nil
	}
	if layout := value.int16(); layout != valueStreams {
		return fmt.Errorf("%w: a record of streams group %q has version %d, and only %d is known", errRecord, id, layout, valueStreams)
	}
	switch g := m.makeStreamsGroup(id); version {
	case keyStreamsGroup:
		g.epoch, g.assignmentEpoch, g.inputsHash, g.shutdownBy = value.int32(), value.int32(), uint64(value.int64()), value.text()
		g.epochMillis = record.TimestampMillis
	case keyStreamsTopology:
		g.setTopology(&streams.Topology{Epoch: value.int32(), Subtopologies: readList(&value, value.subtopology)})
	case keyStreamsMember:
		g.add(memberID, value.streamsMember())
	}
	if value.tags(nil); value.failed {
		return fmt.Errorf("%w: a record of streams group %q with key version %d", errRecord, id, version)
	}
	return nil
}
