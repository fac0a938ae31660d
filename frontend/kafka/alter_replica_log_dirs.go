package kafka

// AlterReplicaLogDirs (key 34): versions 1 and 2.
//
//	1    moves replicas between the directories of a broker (KIP-113)
//	2    flexible
//
// The response does not wait for the move: DescribeLogDirs shows a future replica until it ends.
// kafka-reassign-partitions.sh sends this request for every replica whose log_dirs entry is not "any", and repeats it
// while the broker does not have the replica yet. The broker then creates the replica in that directory.

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

func alterReplicaLogDirs(_ context.Context, c *call, request *kmsg.AlterReplicaLogDirsRequest, response *kmsg.AlterReplicaLogDirsResponse) {
	response.Topics = c.logDirResults(request, c.session.protocol.broker.MoveLog)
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
