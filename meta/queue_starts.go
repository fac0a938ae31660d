package meta

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"
)

// queueStartsMax is the number of records plus pending partitions at which an image takes no new record.
const queueStartsMax = 200_000

// deletedStartsMax is the share of that for deleted topics.
const deletedStartsMax = 50_000

// ErrQueueStartsFull rejects a ChangeQueueStarts that adds a topic.
var ErrQueueStartsFull = errors.New("meta: too many queue starts are recorded; delete unused queues")

// QueueKey stands for the id of a share group, which may be long.
type QueueKey [16]byte

// KeyOfQueue returns the key of a share group.
func KeyOfQueue(groupID string) QueueKey {
	sum := sha256.Sum256([]byte(groupID))
	return QueueKey(sum[:16])
}

// DeletedTopicKey replaces the id of a deleted topic in queue starts, so that they apply to the next topic of that name.
func DeletedTopicKey(name string) TopicID { return TopicID(KeyOfQueue(name)) }

// QueueStart says that a share group has started in a topic, so that a missing position there is a lost one. It has no
// offsets, because the topic may lose records and use their offsets again.
type QueueStart struct {
	Topic TopicID
	// Pending are the partitions to which share.auto.offset.reset has yet to apply, ascending.
	Pending []int32
}

func (s QueueStart) covers(partition int32) bool {
	_, pending := slices.BinarySearch(s.Pending, partition)
	return !pending
}

type queueRecord struct {
	queue QueueKey
	QueueStart
}

// queueStarts has records in the order of queue and topic.
type queueStarts struct {
	records []*queueRecord
	size    int // as queueStartsMax counts it
}

func (q *queueStarts) find(queue QueueKey, topic TopicID) (at int, found bool) {
	return slices.BinarySearchFunc(q.records, topic, func(r *queueRecord, topic TopicID) int { return r.compare(queue, topic) })
}

func (r *queueRecord) compare(queue QueueKey, topic TopicID) int {
	return cmp.Or(bytes.Compare(r.queue[:], queue[:]), bytes.Compare(r.Topic[:], topic[:]))
}

// put adds a record, or keeps the partitions that are pending in both. REQUIRES: no other image shares records.
func (q *queueStarts) put(queue QueueKey, s QueueStart) {
	at, found := q.find(queue, s.Topic)
	pending := s.Pending
	if found {
		pending = slices.DeleteFunc(slices.Clone(pending), q.records[at].covers)
		q.size -= len(q.records[at].Pending)
	} else {
		q.records = slices.Insert(q.records, at, nil)
		q.size++
	}
	q.records[at] = &queueRecord{queue, QueueStart{s.Topic, slices.Sorted(slices.Values(pending))}}
	q.size += len(pending)
}

// without returns a copy.
func (q *queueStarts) without(drop func(*queueRecord) bool) (rest queueStarts) {
	for _, r := range q.records {
		if !drop(r) {
			rest.records, rest.size = append(rest.records, r), rest.size+1+len(r.Pending)
		}
	}
	return rest
}

// QueueStarted reports whether a queue has had a position in a partition, or is older than the partition.
func (i *Image) QueueStarted(queue QueueKey, topic TopicID, partition int32) bool {
	at, found := i.queueStarts.find(queue, topic)
	return found && i.queueStarts.records[at].covers(partition)
}

// QueuePredates reports whether a queue has had a position in an earlier topic of the same name, and none in this one.
func (i *Image) QueuePredates(queue QueueKey, id TopicID) bool {
	topic, exists := i.TopicByID(id)
	return exists && i.QueueStarted(queue, DeletedTopicKey(topic.Name), 0)
}

// QueueTopics returns the topics in which a queue has started, with a DeletedTopicKey for each deleted one.
func (i *Image) QueueTopics(queue QueueKey) (topics []TopicID) {
	records := i.queueStarts.records
	for at, _ := i.queueStarts.find(queue, TopicID{}); at < len(records) && records[at].queue == queue; at++ {
		topics = append(topics, records[at].Topic)
	}
	return topics
}

// HasRoomForQueueStart reports whether a start in that topic can be recorded.
func (i *Image) HasRoomForQueueStart(queue QueueKey, topic TopicID) bool {
	_, found := i.queueStarts.find(queue, topic)
	return found || i.queueStarts.size < queueStartsMax
}

// ChangeQueueStarts removes and then adds starts of one queue. Topics that no longer exist are ignored. Its result is
// an Applied.
type ChangeQueueStarts struct {
	Queue  QueueKey
	Forget []TopicID
	Starts []QueueStart
}

const kindChangeQueueStarts commandKind = 183

func (ChangeQueueStarts) kind() commandKind { return kindChangeQueueStarts }

func (command ChangeQueueStarts) apply(c *change) (Result, error) {
	forget, starts := slices.Clone(command.Forget), slices.Clone(command.Starts)
	for i, s := range starts {
		if topic, _ := c.next.TopicByID(s.Topic); c.next.QueuePredates(command.Queue, s.Topic) {
			forget, starts[i].Pending = append(forget, DeletedTopicKey(topic.Name)), nil
		}
	}
	c.next.queueStarts = c.next.queueStarts.without(func(r *queueRecord) bool {
		return r.queue == command.Queue && slices.Contains(forget, r.Topic)
	})
	full := c.next.queueStarts.size >= queueStartsMax // a command may cross the limit, or its broker would repeat it forever
	for _, s := range starts {
		if _, exists := c.next.TopicByID(s.Topic); !exists {
			continue
		}
		if full && !c.next.HasRoomForQueueStart(command.Queue, s.Topic) {
			return nil, ErrQueueStartsFull
		}
		c.next.queueStarts.put(command.Queue, s)
	}
	return c.applied(), nil
}

// keepQueueStartsByName runs after topics were deleted. At deletedStartsMax it drops the records of earlier deletions,
// which nothing else removes once their queue has expired.
func (c *change) keepQueueStartsByName() {
	keys := map[TopicID]TopicID{}
	for _, topic := range c.delta.TopicsDeleted {
		keys[topic.ID] = DeletedTopicKey(topic.Name)
	}
	before := c.next.queueStarts
	next := before.without(func(r *queueRecord) bool {
		_, exists := c.next.TopicByID(r.Topic)
		return !exists
	})
	if len(before.records)-len(next.records) <= deletedStartsMax {
		next = before.without(func(r *queueRecord) bool { return keys[r.Topic] != TopicID{} })
	}
	for _, r := range before.records {
		if key, deleted := keys[r.Topic]; deleted {
			next.records = append(next.records, &queueRecord{r.queue, QueueStart{Topic: key}})
		}
	}
	slices.SortFunc(next.records, func(a, b *queueRecord) int { return a.compare(b.queue, b.Topic) })
	c.next.queueStarts = queueStarts{}
	for _, r := range next.records {
		c.next.queueStarts.put(r.queue, r.QueueStart)
	}
}

func (e *encoder) queueStart(s QueueStart) {
	e.id(s.Topic)
	e.int32s(s.Pending)
}

func (d *decoder) queueStart() QueueStart { return QueueStart{d.id(), d.int32s()} }

func (command ChangeQueueStarts) encode(e *encoder) {
	e.id(command.Queue)
	encodeList(e, command.Forget, e.topicID)
	encodeList(e, command.Starts, e.queueStart)
}

func decodeChangeQueueStarts(d *decoder) Command {
	return ChangeQueueStarts{d.id(), decodeList(d, d.topicID), decodeList(d, d.queueStart)}
}

func hasQueueStarts(image *Image) bool { return image.queueStarts.size > 0 }

func encodeQueueStarts(e *encoder, image *Image) {
	encodeList(e, image.queueStarts.records, func(r *queueRecord) {
		e.id(r.queue)
		e.queueStart(r.QueueStart)
	})
}

func decodeQueueStarts(d *decoder, image *Image) {
	for n := d.count(1); n > 0 && d.err == nil; n-- {
		image.queueStarts.put(d.id(), d.queueStart())
	}
}
