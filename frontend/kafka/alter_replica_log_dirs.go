package kafka

// AlterReplicaLogDirs (key 34): versions 1 and 2.
//
//	1    moves replicas between the directories of a broker (KIP-113)
//	2    flexible
//
// A broker has one directory, so nothing moves. kafka-reassign-partitions.sh sends this request for every replica whose
// log_dirs entry is not "any", and repeats it while the broker does not have the replica yet.

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

var (
	errLogDirNotFound = errors.New("kafka: the broker has no such log directory")
	errNoReplica      = errors.New("kafka: the broker has no replica of the partition")
)

func alterReplicaLogDirs(_ context.Context, c *call, request *kmsg.AlterReplicaLogDirsRequest, response *kmsg.AlterReplicaLogDirsResponse) {
	b := c.session.protocol.broker
	response.Topics = c.logDirResults(request, func(name broker.PartitionName, dir string) error {
		if dir != b.LogDirPath() {
			return errLogDirNotFound
		}
		topic, err := b.Topic([]byte(name.Topic))
		if err != nil {
			return err
		}
		switch partition, ok := topic.Partition(name.Partition); {
		case !ok:
			return broker.ErrUnknownPartition
		case !slices.Contains(partition.Replicas, b.NodeID()):
			return errNoReplica
		}
		return nil
	})
}

func guardAlterReplicaLogDirs(g guard, q *kmsg.AlterReplicaLogDirsRequest, r *kmsg.AlterReplicaLogDirsResponse) {
	if denial := g.CheckCluster(meta.OpAlter); denial != nil {
		r.Topics = g.logDirResults(q, func(broker.PartitionName, string) error { return denial })
		return
	}
	g.serve()
}

// logDirResults has one result for each partition. As in Kafka, the last directory that names it applies.
func (c *call) logDirResults(request *kmsg.AlterReplicaLogDirsRequest, check func(broker.PartitionName, string) error) (topics []kmsg.AlterReplicaLogDirsResponseTopic) {
	places, seen := map[string]int{}, map[broker.PartitionName]bool{}
	for _, dir := range slices.Backward(request.Dirs) {
		for _, t := range dir.Topics {
			at, listed := places[t.Topic]
			if !listed {
				at, places[t.Topic] = len(topics), len(topics)
				topics = append(topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic})
			}
			for _, number := range t.Partitions {
				if name := (broker.PartitionName{Topic: t.Topic, Partition: number}); !seen[name] {
					seen[name] = true
					topics[at].Partitions = append(topics[at].Partitions,
						kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: number, ErrorCode: c.failed(check(name, dir.Dir))})
				}
			}
		}
	}
	return topics
}
