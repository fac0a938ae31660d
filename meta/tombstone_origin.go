package meta

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// deletedTopicsMax is how many deleted topics an image remembers.
const deletedTopicsMax = 16384

// LogOrigin says where a log with a tombstone came from, so that its broker can tell whether it may hold records that
// exist nowhere else. The zero value is unknown.
type LogOrigin struct {
	Topic    TopicID
	Standing Standing
	// Since is that of the replica's Review, or 0.
	Since int32
}

// Standing is what a log was to its partition when it got its tombstone. The numbers are stored.
type Standing uint8

// The standings of a LogOrigin.
const (
	StandingInSync   Standing = iota
	StandingBehind            // outside the ISR
	StandingDisputed          // outside the ISR, and in a dispute or not compared with the leader
	StandingReplaced          // the ReplicaLog.Previous of a refill
)

// Partition returns the name of the log's topic and its partition, or -1 if the label is malformed.
func (t *Tombstone) Partition() (topic string, partition int32) {
	at := strings.LastIndexByte(t.Label, '-')
	number, err := strconv.ParseInt(t.Label[at+1:], 10, 32)
	if at < 0 || err != nil {
		return t.Label, -1
	}
	return t.Label[:at], int32(number)
}

// DeletionID names the deletion that made the tombstone, if it was one: it is the id of the topic if that is known, and
// otherwise that of the log.
func (t *Tombstone) DeletionID() LogID {
	if t.Origin.Topic != (TopicID{}) {
		return LogID(t.Origin.Topic)
	}
	return t.LogID
}

// MayHaveTopicOf reports whether the topic of a log with a tombstone may still exist.
func (i *Image) MayHaveTopicOf(t *Tombstone) bool {
	name, _ := t.Partition()
	topic, exists := i.Topic(name)
	return exists && (t.Origin.Topic == topic.ID || t.Origin == LogOrigin{})
}

// OriginOf finds the log of a later image's tombstone in this image.
func (i *Image) OriginOf(t *Tombstone) (origin LogOrigin, found bool) {
	name, number := t.Partition()
	topic, ok := i.Topic(name)
	if !ok {
		return origin, false
	}
	p, ok := topic.Partition(number)
	if !ok {
		return origin, false
	}
	broker := t.Brokers[0] // in a cluster, each replica has a log id of its own
	review, reviewed := p.Review(broker)
	switch log, _ := p.Log(broker); {
	case log.Previous == t.LogID:
		origin.Standing, origin.Since = StandingReplaced, log.PreviousSince
	case log.ID != t.LogID:
		return origin, false
	case slices.Contains(p.ISR, broker):
		origin.Standing = StandingInSync
	case reviewed || slices.Contains(p.Uncompared, broker) || slices.ContainsFunc(p.Disputes, func(d Dispute) bool { return d.Broker == broker }):
		origin.Standing, origin.Since = StandingDisputed, review.Since
	default:
		origin.Standing = StandingBehind
	}
	origin.Topic = topic.ID
	return origin, true
}

// DeletedTopics returns the topics that were deleted last, oldest first. Unlike a topic's absence, this proves a
// deletion: restored metadata also lacks topics. It is empty below FeatureSalvage. The slice must not be changed.
func (i *Image) DeletedTopics() []TopicID { return i.deletedTopics }

// recordOrigins completes the tombstones that the command has added, and remembers the topics that it has deleted.
func (c *change) recordOrigins(before *Image) {
	if len(c.next.tombstones) <= len(before.tombstones) || !before.Clustered() || !before.Finalized(FeatureSalvage) {
		return
	}
	for _, t := range c.next.tombstones {
		if t.Origin == (LogOrigin{}) && !before.Tombstoned(t.LogID) { // so no other image has t
			t.Origin, _ = before.OriginOf(t)
		}
	}
	if len(c.delta.TopicsDeleted) > 0 {
		deleted := slices.Clone(before.deletedTopics)
		for _, topic := range c.delta.TopicsDeleted {
			deleted = append(deleted, topic.ID)
		}
		c.next.deletedTopics = deleted[max(len(deleted)-deletedTopicsMax, 0):]
	}
}

// replacingLogs yields the logs that have a Previous.
func replacingLogs(image *Image) iter.Seq[*ReplicaLog] {
	return func(yield func(*ReplicaLog) bool) {
		for _, p := range image.Partitions() {
			for n := range p.Logs {
				if p.Logs[n].Previous != (LogID{}) && !yield(&p.Logs[n]) {
					return
				}
			}
		}
	}
}

func hasOrigins(image *Image) bool {
	for log := range replacingLogs(image) {
		if log.PreviousSince != 0 {
			return true
		}
	}
	return len(image.deletedTopics) > 0 || slices.ContainsFunc(image.tombstones, func(t *Tombstone) bool { return t.Origin != LogOrigin{} })
}

func encodeOrigins(e *encoder, image *Image) {
	encodeList(e, image.deletedTopics, e.topicID)
	for _, t := range image.tombstones {
		e.topicID(t.Origin.Topic)
		e.unsigned(uint64(t.Origin.Standing))
		e.signed(int64(t.Origin.Since))
	}
	for log := range replacingLogs(image) {
		e.signed(int64(log.PreviousSince))
	}
}

func decodeOrigins(d *decoder, image *Image) {
	image.deletedTopics = decodeList(d, d.topicID)
	for _, t := range image.tombstones {
		t.Origin = LogOrigin{Topic: d.topicID(), Standing: Standing(d.enum("standing", uint64(StandingReplaced))), Since: d.int32()}
	}
	for log := range replacingLogs(image) {
		log.PreviousSince = d.int32()
	}
}
