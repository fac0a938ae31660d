package meta

import (
	"fmt"
	"maps"
	"slices"

	"ringlog/internal/base/planted"
)

// Applied is the result of the commands that manage a cluster.
type Applied struct {
	// Index is that of the image that has the change.
	Index uint64
	// Errors has one entry, nil on success, for each partition that the command names.
	Errors []error
}

func (Applied) result() {}

func (c *change) applied() Applied { return Applied{Index: c.next.Index} }

// partitionsEdit changes partitions of a cluster. Every change passes through put, which derives the leader, the
// ELR, the epochs and the tombstones. Slices of a partition are shared with older images: replace, never modify.
type partitionsEdit struct {
	*change
	topics            map[TopicID]*Topic // private copies of the changed topics
	tombstones        []*Tombstone
	coordinatorsMoved bool
	defaultMinISR     int32
}

func (c *change) editPartitions() *partitionsEdit {
	c.next.replicas = maps.Clone(c.next.replicas)
	return &partitionsEdit{change: c, topics: make(map[TopicID]*Topic), defaultMinISR: c.next.defaultMinISR()}
}

// minISR is Image.MinISR without a pass over the brokers.
func (e *partitionsEdit) minISR(topic *Topic) int32 {
	if n, ok := minISRIn(topic.Configs); ok {
		return n
	}
	return e.defaultMinISR
}

// updateAll calls update with a copy of every partition.
func (c *change) updateAll(update func(*Topic, *Partition)) { c.updateHosted(EveryBroker, update) }

// updateHosted calls update with a copy of every partition that has a replica on the broker.
func (c *change) updateHosted(broker int32, update func(*Topic, *Partition)) {
	e := c.editPartitions()
	var p Partition
	for _, topic := range c.next.topics {
		minISR := e.minISR(topic)
		for n := range topic.Partitions {
			if broker == EveryBroker || slices.Contains(topic.Partitions[n].Replicas, broker) {
				p = topic.Partitions[n]
				update(topic, &p)
				e.put(topic, &p, minISR)
			}
		}
	}
	e.done()
}

// partitionItem is the part of a command that concerns one partition.
type partitionItem interface{ partition() (TopicID, int32) }

// updateEach calls update with a copy of the partition of each item. An error discards that copy.
func updateEach[T partitionItem](c *change, items []T, update func(T, *Partition) error) (Result, error) {
	if !c.next.Clustered() {
		return nil, ErrNotClustered
	}
	e, errs, seen := c.editPartitions(), make([]error, len(items)), make(map[*Partition]bool, len(items))
	for n, item := range items {
		id, number := item.partition()
		switch topic, ok := c.next.TopicByID(id); {
		case !ok || number < 0 || int(number) >= len(topic.Partitions):
			errs[n] = fmt.Errorf("%w: no partition %d in topic %s", ErrUnknownTopic, number, id)
		case seen[&topic.Partitions[number]]:
			errs[n] = fmt.Errorf("%w: partition %s-%d is named twice", ErrInvalidRequest, topic.Name, number)
		default:
			p := topic.Partitions[number]
			if errs[n] = update(item, &p); errs[n] == nil {
				seen[&topic.Partitions[number]] = true
				e.put(topic, &p, e.minISR(topic))
			}
		}
	}
	e.done()
	return Applied{Index: c.next.Index, Errors: errs}, nil
}

// settle derives the rest of a partition from its replicas and its ISR.
func (i *Image) settle(p *Partition, minISR int32) {
	i.elect(p)
	if p.reassigned(minISR) {
		p.setReplicas(p.Target, i.Index)
		p.Original, p.Target = nil, nil
		i.elect(p)
	}
	p.MinISR = min(minISR, int32(len(p.Established())))
	if len(p.ISR) >= int(p.MinISR) {
		p.ELR = nil
	}
	if i.Finalized(FeatureComparedElections) {
		p.forgetSettled()
	}
	if i.Finalized(FeatureReviewedReplicas) {
		p.settleReviews()
	}
	for n, log := range p.Logs {
		if log.Previous != (LogID{}) && slices.Contains(p.ISR, p.Replicas[n]) {
			p.setLog(p.Replicas[n], ReplicaLog{ID: log.ID, Made: log.Made})
		}
	}
}

// put stores the new state of a partition, at most once per edit.
func (e *partitionsEdit) put(topic *Topic, p *Partition, minISR int32) {
	old := &topic.Partitions[p.ID]
	if e.next.settle(p, minISR); p.equal(old) {
		return
	}
	if planted.KeepLeaderEpoch.On() && old.Leader == NoLeader {
		p.LeaderEpoch = max(old.LeaderEpoch-1, 0)
	}
	p.PartitionEpoch = old.PartitionEpoch + 1
	e.tombstones = append(e.tombstones, droppedLogs(topic, old, p)...)
	e.coordinatorsMoved = e.coordinatorsMoved || topic.Name == OffsetsTopic && p.LeaderEpoch != old.LeaderEpoch
	for _, broker := range old.Replicas {
		e.next.replicas[broker]--
	}
	for _, broker := range p.Replicas {
		e.next.replicas[broker]++
	}
	if e.topics[topic.ID] == nil {
		changed := *topic
		changed.Partitions = slices.Clone(topic.Partitions)
		e.topics[topic.ID] = &changed
	}
	e.topics[topic.ID].Partitions[p.ID] = *p
}

func (e *partitionsEdit) done() {
	e.delta.TopicsChanged = slices.DeleteFunc(e.delta.TopicsChanged, func(t *Topic) bool { return e.topics[t.ID] != nil })
	topics := e.editTopics()
	for _, topic := range e.topics { // any order: topics.done sorts
		topics.put(topic)
	}
	topics.done()
	if len(e.tombstones) > 0 {
		e.next.tombstones = withAll(e.next.tombstones, e.tombstones, compareTombstones)
	}
	if e.coordinatorsMoved { // the new coordinators take over the unfinished growths
		for _, growth := range e.next.growths {
			e.grow(growth.Topic, growth.From)
		}
	}
}

// newPartition returns an empty partition. Replicas on fenced brokers, or that cannot reach the leader, start outside its ISR.
func (i *Image) newPartition(topic *Topic, id int, log LogID, replicas []int32) Partition {
	p := Partition{ID: int32(id), LogID: log, Leader: replicas[0], LeaderEpoch: topic.firstLocalEpoch(), Replicas: replicas, ISR: replicas}
	if !i.Clustered() {
		return p
	}
	for _, broker := range replicas {
		p.Logs = append(p.Logs, p.newLog(broker, i.Index))
		if !i.Alive(broker) {
			p.leaveISR(broker)
		}
	}
	if p.Logs[0].ID = log; len(p.ISR) > 0 && i.HasUnreachable() {
		p.Leader = i.mostReachableFirst(&p, p.ISR)[0]
		i.dropUnreachable(&p)
	}
	i.settle(&p, i.MinISR(topic))
	return p
}
