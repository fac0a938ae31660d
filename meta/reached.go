package meta

import "slices"

// RecordReached raises Partition.Reached, so that the offsets of a log are not used again after its loss. Partitions
// that no longer exist are ignored. Its result is an Applied.
type RecordReached struct {
	Partitions []PartitionOffset
}

// PartitionOffset is one item of RecordReached.
type PartitionOffset struct {
	Topic     TopicID
	Partition int32
	Offset    int64
}

const kindRecordReached commandKind = 116

func (RecordReached) kind() commandKind { return kindRecordReached }

func (command RecordReached) apply(c *change) (Result, error) {
	changed := make(map[TopicID]*Topic)
	for _, item := range command.Partitions {
		topic, exists := c.next.TopicByID(item.Topic)
		if !exists || item.Partition < 0 || int(item.Partition) >= len(topic.Partitions) {
			continue
		}
		if changed[topic.ID] == nil {
			next := *topic
			next.Partitions, changed[topic.ID] = slices.Clone(topic.Partitions), &next
		}
		p := &changed[topic.ID].Partitions[item.Partition]
		p.Reached = max(p.Reached, item.Offset)
	}
	topics := c.editTopics()
	for _, topic := range changed { // any order: topics.done sorts
		topics.put(topic)
	}
	topics.done()
	return c.applied(), nil
}

func (command RecordReached) encode(e *encoder) {
	encodeList(e, command.Partitions, func(p PartitionOffset) {
		e.id(p.Topic)
		e.signed(int64(p.Partition))
		e.signed(p.Offset)
	})
}

func decodeRecordReached(d *decoder) Command {
	return RecordReached{decodeList(d, func() PartitionOffset { return PartitionOffset{d.id(), d.int32(), d.signed()} })}
}
