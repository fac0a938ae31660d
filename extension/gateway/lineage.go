package gateway

// An offset alone does not identify a place in a log, because offsets are used again after a topic is recreated or a
// log is truncated. A reader therefore carries the topic's id, which this node compares, and the leader epoch of its
// last batch, which the leader compares with its log (KIP-595).

import (
	"context"
	"fmt"
	"slices"

	"ringlog/broker"
	"ringlog/extension"
)

// afterOutage stands for Latest in a partition that had no leader to ask. Its position has the epoch of that time, and
// the next leader resolves it to what Latest was when that epoch ended, however much has been appended since.
const afterOutage int64 = -3

// position is an offset, which may be Earliest, Latest or afterOutage, with its extension.Lineage.Epoch.
type position struct {
	offset int64
	epoch  int32
}

// startOf ignores the epoch of a cursor without an offset of its own.
func startOf(c extension.Cursor) position {
	if c.Offset < 0 && c.Offset != afterOutage {
		return position{offset: c.Offset}
	}
	return position{c.Offset, max(c.Lineage.Epoch, 0)}
}

// checkTopicID fails if a cursor comes from an earlier topic of the same name.
func checkTopicID(topic *broker.Topic, c extension.Cursor) error {
	if c.Lineage.TopicID == "" || c.Lineage.TopicID == topic.ID.String() {
		return nil
	}
	return errRecreated(topic, c.Partition)
}

func errRecreated(topic *broker.Topic, partition int32) error {
	err := fail(extension.ErrOutOfRange, "topic %s was deleted and created again, so its offsets have started over", topic.Name)
	err.Resume = &extension.Cursor{Topic: topic.Name, Partition: partition, Offset: extension.Earliest, Lineage: extension.Lineage{TopicID: topic.ID.String()}}
	return inPartition(err, topic.Name, partition)
}

// errDiverged describes a part that diverges. The leader cannot tell a truncation from a cursor that was never valid.
func errDiverged(part *broker.FetchPart) error {
	finding := "does not match the log: either the log was truncated and records were lost or replaced, or the cursor is wrong"
	if current := part.Topic.Partitions[part.Partition].LeaderEpoch; part.LastFetchedEpoch == current && part.DivergingEpoch == current {
		finding = fmt.Sprintf("is past the end of the log, which is at offset %d", part.DivergingEnd)
	}
	err := fail(extension.ErrOutOfRange, "offset %d of %s-%d %s", part.Offset, part.Topic.Name, part.Partition, finding)
	err.Resume = &extension.Cursor{Topic: part.Topic.Name, Partition: part.Partition, Offset: extension.Earliest, Lineage: extension.Lineage{TopicID: part.Topic.ID.String()}}
	// If the leader lacks the reader's epoch, the logs differ from where that epoch began, which neither knows.
	if part.DivergingEpoch == part.LastFetchedEpoch {
		err.Resume.Offset, err.Resume.Lineage.Epoch = part.DivergingEnd, part.DivergingEpoch+1
	}
	return err
}

// epochBefore returns the extension.Lineage.Epoch of a part's offset on its leader.
func (g *Gateway) epochBefore(ctx context.Context, part *broker.FetchPart) int32 {
	if part.Offset <= part.Start {
		return 0
	}
	epoch := part.Topic.Partitions[part.Partition].LeaderEpoch
	for epoch > 0 {
		earlier, end, err := g.Broker.EpochEnd(ctx, part.Topic, part.Partition, broker.LeaderEpochAny, epoch-1)
		if err != nil { // for example, the node has been elected, but its log has not taken the role yet
			return g.replicaEpochBefore(part.Topic, part.Partition, part.Offset)
		}
		if end < part.Offset {
			break
		}
		epoch = earlier
	}
	return epoch + 1
}

// replicaEpochBefore returns the extension.Lineage.Epoch of an offset in this node's replica, whatever its role. It
// returns 0 if the replica lacks the record before the offset, and on a standalone broker, whose logs publish no state.
func (g *Gateway) replicaEpochBefore(topic *broker.Topic, partition int32, offset int64) int32 {
	log := topic.LocalLog(partition)
	if log == nil || !g.Broker.Image().Clustered() {
		return 0
	}
	state := log.State()
	for _, epoch := range slices.Backward(state.Epochs) {
		if epoch.Start < offset && offset <= state.Next {
			return epoch.Epoch + 1
		}
	}
	return 0
}
