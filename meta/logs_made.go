package meta

import (
	"fmt"
	"slices"
)

// MarkLogsMade records that a standalone broker has created logs, which its next startup would do otherwise. A broker
// with several disks needs that sooner, because a disk can lose a log while the metadata survives. Logs of deleted
// topics are ignored. Its result is an Applied.
type MarkLogsMade struct {
	Logs []LogID
}

const kindMarkLogsMade commandKind = 62

func (MarkLogsMade) kind() commandKind { return kindMarkLogsMade }

func (command MarkLogsMade) apply(c *change) (Result, error) {
	if c.next.Clustered() {
		return nil, fmt.Errorf("%w: the brokers of a cluster use ReportLogs", ErrInvalidRequest)
	}
	logs := slices.SortedFunc(slices.Values(command.Logs), orderLogIDs)
	marks := func(p Partition) bool {
		_, listed := slices.BinarySearchFunc(logs, p.LogID, orderLogIDs)
		return listed && p.PartitionEpoch == 0
	}
	var changed []*Topic
	for _, topic := range c.next.topics {
		if !slices.ContainsFunc(topic.Partitions, marks) {
			continue
		}
		next := *topic
		next.Partitions = slices.Clone(topic.Partitions)
		for i, p := range topic.Partitions {
			if marks(p) {
				next.Partitions[i].PartitionEpoch++
			}
		}
		changed = append(changed, &next)
	}
	topics := c.editTopics()
	for _, topic := range changed {
		topics.put(topic)
	}
	topics.done()
	return c.applied(), nil
}

func (command MarkLogsMade) encode(e *encoder) { e.logIDs(command.Logs) }

func decodeMarkLogsMade(d *decoder) Command { return MarkLogsMade{Logs: d.logIDs()} }
