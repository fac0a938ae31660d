package meta

import (
	"fmt"
	"slices"
)

// ReplaceLostLog gives a replica whose log is missing or corrupt a log that its broker has built from the remains, and
// makes it the leader as an unclean election would. The lost log gets no tombstone, so its files stay as an unlisted log.
// Its result is an Applied.
type ReplaceLostLog struct {
	Topic     TopicID
	Partition int32
	// LeaderEpoch is the one that the replacement was decided on.
	LeaderEpoch int32
	Broker      int32
	BrokerEpoch int64
	Lost, New   LogID
	// LastEpoch is at least the leader epoch of the new log's last batch.
	LastEpoch int32
	// NextOffset is the end of the new log.
	NextOffset int64
	// Unused counts the offsets just below NextOffset that are not known to have had records.
	Unused int64
}

// UnusedOffsets is a range of offsets, including Last, that is not known to have had records.
type UnusedOffsets struct{ First, Last int64 }

// unusedRangesMax bounds Partition.Unused.
const unusedRangesMax = 16

// unusedAfter returns Partition.Unused for the new log.
func (command ReplaceLostLog) unusedAfter(before []UnusedOffsets) []UnusedOffsets {
	first := command.NextOffset - command.Unused
	all := slices.DeleteFunc(slices.Clone(before), func(u UnusedOffsets) bool { return u.Last >= first })
	if command.Unused > 0 {
		all = append(all, UnusedOffsets{first, command.NextOffset - 1})
	}
	return all[max(len(all)-unusedRangesMax, 0):]
}

const kindReplaceLostLog commandKind = 115

func (ReplaceLostLog) kind() commandKind { return kindReplaceLostLog }

func (command ReplaceLostLog) apply(c *change) (Result, error) {
	topic, old, err := command.check(c.next)
	if err != nil {
		return nil, err
	}
	p := *old
	p.raiseEpoch(command.LastEpoch)
	p.Reached = max(p.Reached, command.NextOffset)
	if !c.next.Clustered() {
		p.lead(command.Broker)
		p.Unused = command.unusedAfter(old.Unused)
		p.LogID, p.PartitionEpoch = command.New, p.PartitionEpoch+1
		changed, topics := *topic, c.editTopics()
		changed.Partitions = slices.Clone(topic.Partitions)
		changed.Partitions[p.ID] = p
		topics.put(&changed)
		topics.done()
		return c.applied(), nil
	}
	log, _ := p.Log(command.Broker)
	log.ID, log.Made = command.New, true
	p.setLog(command.Broker, log)
	p.Leader = NoLeader // so that the election overrules all other replicas
	c.next.electUnclean(&p, command.Broker)
	p.Unused = command.unusedAfter(old.Unused)
	e := c.editPartitions()
	e.put(topic, &p, e.minISR(topic))
	e.tombstones = slices.DeleteFunc(e.tombstones, func(t *Tombstone) bool { return t.LogID == command.Lost })
	e.done()
	return c.applied(), nil
}

func (command ReplaceLostLog) check(image *Image) (*Topic, *Partition, error) {
	topic, ok := image.TopicByID(command.Topic)
	if !ok {
		return nil, nil, fmt.Errorf("%w: no topic has id %s", ErrUnknownTopic, command.Topic)
	}
	p, ok := topic.Partition(command.Partition)
	if !ok {
		return nil, nil, fmt.Errorf("%w: no partition %d in topic %s", ErrUnknownTopic, command.Partition, topic.Name)
	}
	b, registered := image.Broker(command.Broker)
	switch log, hosted := p.Log(command.Broker); {
	case !registered || b.Epoch != command.BrokerEpoch || b.Fenced:
		return nil, nil, fmt.Errorf("%w: broker %d has restarted or is fenced", ErrStaleBroker, command.Broker)
	case !hosted || log.ID != command.Lost || p.LeaderEpoch != command.LeaderEpoch:
		return nil, nil, ErrStalePartition
	case command.New == command.Lost || command.New == LogID{}:
		return nil, nil, fmt.Errorf("%w: the new log needs an id of its own", ErrInvalidRequest)
	case command.LastEpoch > epochMax:
		return nil, nil, fmt.Errorf("%w: log %s is at epoch %d", ErrEpochsExhausted, command.New, command.LastEpoch)
	}
	return topic, p, nil
}

func (command ReplaceLostLog) encode(e *encoder) {
	e.id(command.Topic)
	e.signed(int64(command.Partition))
	e.signed(int64(command.LeaderEpoch))
	e.signed(int64(command.Broker))
	e.signed(command.BrokerEpoch)
	e.id(command.Lost)
	e.id(command.New)
	e.signed(int64(command.LastEpoch))
	e.signed(command.NextOffset)
	e.signed(command.Unused)
}

func decodeReplaceLostLog(d *decoder) Command {
	return ReplaceLostLog{Topic: d.id(), Partition: d.int32(), LeaderEpoch: d.int32(), Broker: d.int32(), BrokerEpoch: d.signed(),
		Lost: d.id(), New: d.id(), LastEpoch: d.int32(), NextOffset: d.signed(), Unused: d.signed()}
}

func hasReachedOffsets(image *Image) bool {
	for _, p := range image.Partitions() {
		if p.Reached != 0 {
			return true
		}
	}
	return false
}

func encodeReachedOffsets(e *encoder, image *Image) {
	for _, p := range image.Partitions() {
		e.signed(p.Reached)
		encodeList(e, p.Unused, func(u UnusedOffsets) {
			e.signed(u.First)
			e.signed(u.Last)
		})
	}
}

func decodeReachedOffsets(d *decoder, image *Image) {
	for _, p := range image.Partitions() {
		p.Reached = d.signed()
		p.Unused = decodeList(d, func() UnusedOffsets { return UnusedOffsets{d.signed(), d.signed()} })
	}
}
