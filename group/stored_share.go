package group

import (
	"encoding/binary"
	"fmt"
	"slices"

	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

// The records of a share group are Ringlog's own; docs/internals/format/share.md has their layout.
const (
	keyShareGroup   = 10_002
	keyShareMember  = 10_003
	keyShareState   = 10_004
	keyShareTopic   = 10_005
	keyShareDead    = 10_009
	keyShareWaiting = 10_010

	valueShare = 0
)

// store appends a record; a nil value is a tombstone.
func (c call) store(key, value []byte) {
	c.effects.Append(coord.Record{Key: key, Value: value, TimestampMillis: c.nowMillis})
}

func shareKey(version uint16, group string) []byte {
	return appendString(binary.BigEndian.AppendUint16(make([]byte, 0, 2+2+len(group)+16+4), version), group)
}

func shareGroupKey(group string) []byte { return shareKey(keyShareGroup, group) }

func shareMemberKey(group, member string) []byte {
	return appendString(shareKey(keyShareMember, group), member)
}

func shareStateKey(group string, topic [16]byte, partition int32) []byte {
	return binary.BigEndian.AppendUint32(append(shareKey(keyShareState, group), topic[:]...), uint32(partition))
}

func shareTopicKey(group, name string) []byte {
	return appendString(shareKey(keyShareTopic, group), name)
}

func sharePageKey(keyType uint16, group string, id sharePartitionID, page int64) []byte {
	key := append(shareKey(keyType, group), id.topic[:]...)
	key = binary.BigEndian.AppendUint32(key, uint32(id.partition))
	return binary.BigEndian.AppendUint64(key, uint64(page))
}

// encodeDeadPage returns a tombstone for a page without data.
func encodeDeadPage(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	var v flexible
	v.int16(valueShare)
	v.count(len(data))
	v.bytes = append(v.bytes, data...)
	v.tags()
	return v.bytes
}

func encodeShareTopic(id [16]byte) []byte {
	var v flexible
	v.int16(valueShare)
	v.bytes = append(v.bytes, id[:]...)
	v.tags()
	return v.bytes
}

// tagShareDefaults is the tagged field of a group that holds its meta.QueueDefaults, unless those are Kafka's.
const tagShareDefaults = 0

func (g *shareGroup) encode() []byte {
	var v flexible
	v.int16(valueShare)
	v.int32(g.epoch)
	v.int64(g.topicsHash)
	if g.defaults == meta.QueueDefaultsKafka {
		v.tags()
	} else {
		v.tags(tag{tagShareDefaults, func(v *flexible) { v.bytes = append(v.bytes, byte(g.defaults)) }})
	}
	return v.bytes
}

func (member *shareMember) encode() []byte {
	var v flexible
	v.int16(valueShare)
	v.int32(member.joinedEpoch)
	v.nullable(member.rack)
	v.text(member.clientID)
	v.text(member.clientHost)
	v.texts(member.names)
	v.tags()
	return v.bytes
}

// The tagged fields that hold ShareState.Marks and shareState.inherited.
const tagShareMarks, tagShareInherited = 0, 1

func (s *shareState) encode() []byte {
	v := flexible{make([]byte, 0, 48+s.variableBytes())}
	v.int16(valueShare)
	v.int64(int64(s.Token))
	v.int64(int64(s.Sequence))
	v.int32(s.leaderEpoch)
	v.int64(int64(s.imageIndex))
	v.int32(s.firstPartitions)
	v.count(len(s.Snapshot))
	v.bytes = append(v.bytes, s.Snapshot...)
	tags := make([]tag, 0, 2)
	if len(s.Marks) > 0 {
		tags = append(tags, tag{tagShareMarks, func(v *flexible) { v.bytes = append(v.bytes, s.Marks...) }})
	}
	if len(s.inherited) > 0 {
		tags = append(tags, tag{tagShareInherited, func(v *flexible) { v.bytes = append(v.bytes, s.inherited...) }})
	}
	v.tags(tags...)
	return v.bytes
}

// replayShare takes one record. After compaction the group's own record may follow its other ones.
func (m *Machine) replayShare(version int16, record coord.Record) error {
	key, value := reader{rest: record.Key[2:]}, reader{rest: record.Value}
	id := key.shortText()
	var name string // of a member or topic
	var s shareState
	var page share.DeadPage
	switch version {
	case keyShareMember, keyShareTopic:
		name = key.shortText()
	case keyShareState:
		s.Topic, s.Partition = [16]byte(key.take(16)), key.int32()
	case keyShareDead, keyShareWaiting:
		s.Topic, s.Partition, page.ID = [16]byte(key.take(16)), key.int32(), key.int64()
	}
	if key.failed {
		return fmt.Errorf("%w: a key of a share group", errRecord)
	}
	if record.Value == nil {
		m.replayShareTombstone(version, id, name, &s, page)
		return nil
	}
	if layout := value.int16(); layout != valueShare {
		return fmt.Errorf("%w: a record of share group %q has version %d, and only %d is known", errRecord, id, layout, valueShare)
	}
	g := m.makeShareGroup(id)
	switch version {
	case keyShareGroup:
		g.epoch, g.topicsHash = value.int32(), value.int64()
		g.defaults = meta.QueueDefaultsKafka
	case keyShareDead, keyShareWaiting:
		page.Data = slices.Clone(value.take(value.count(1)))
		g.pagesOf(version).put(s.id(), page)
	case keyShareMember:
		g.put(&shareMember{id: name, joinedEpoch: value.int32(), rack: value.text(), clientID: value.text(), clientHost: value.text(), names: sortedNames(value.texts())})
	case keyShareTopic:
		g.putTopic(name, shareTopic{id: [16]byte(value.take(16))})
	case keyShareState:
		s.Token, s.Sequence, s.leaderEpoch = uint64(value.int64()), uint64(value.int64()), value.int32()
		s.imageIndex, s.firstPartitions, s.Snapshot = uint64(value.int64()), value.int32(), slices.Clone(value.take(value.count(1)))
	}
	value.tags(func(tag uint64, field *reader) {
		switch {
		case version == keyShareGroup && tag == tagShareDefaults:
			g.defaults = meta.QueueDefaults(field.take(1)[0])
		case version == keyShareState && tag == tagShareMarks:
			s.Marks = slices.Clone(field.rest)
		case version == keyShareState && tag == tagShareInherited:
			s.inherited = slices.Clone(field.rest)
		}
	})
	if version == keyShareState {
		s.setWritten(record.LeaderEpoch)
		g.putState(s)
	}
	if value.failed {
		return fmt.Errorf("%w: a record of share group %q with key version %d", errRecord, id, version)
	}
	return nil
}

func (m *Machine) replayShareTombstone(version int16, id, name string, s *shareState, page share.DeadPage) {
	if version == keyShareGroup { // compaction may have removed the group's other records
		m.absentShares.note(id, shareDeleted)
	}
	g, err := m.shareGroupOf(id)
	if err != nil {
		return
	}
	switch version {
	case keyShareGroup:
		g.group.share = nil
		m.maybeRemove(g.group)
	case keyShareMember:
		g.forget(name)
	case keyShareTopic:
		g.removeTopic(name)
	case keyShareDead, keyShareWaiting:
		g.pagesOf(version).put(s.id(), page)
	case keyShareState:
		if at, found := g.findState(s.Topic, s.Partition); found {
			g.heldBytes -= shareStateHeldBytes + g.states[at].variableBytes()
			g.states = slices.Delete(g.states, at, at+1)
		}
	}
}
