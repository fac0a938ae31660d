package kafka

// DescribeLogDirs (key 35): versions 1 to 5.
//
//	1    the sizes of logs by directory (KIP-113)
//	2    flexible
//	3    an error for the whole answer
//	4    total and usable bytes of the volume (KIP-827)
//	5    whether the directory is cordoned (KIP-1066)
//
// Each disk is one directory. As in Kafka, an offline one has KAFKA_STORAGE_ERROR and lists no partitions, a null list is
// all partitions, and what has no log here is left out.
//
// A disk is named by its entry in log.dirs, which kafka-reassign-partitions.sh --verify compares with the plan. Ringlog's own
// tools, of any release, send adminwire.DiskTag and get the subdirectory that holds the logs.
//
// An error is one of a directory, and of a whole disk it would say that all is lost. So a single log that is offline, failed
// or damaged is shown after the disks, in the directory of its own files, with KAFKA_STORAGE_ERROR.

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/adminwire"
)

func describeLogDirs(ctx context.Context, c *call, asked *kmsg.DescribeLogDirsRequest, answer *kmsg.DescribeLogDirsResponse) {
	var partitions []broker.PartitionName
	if asked.Topics != nil {
		partitions = []broker.PartitionName{}
		seen := make(map[broker.PartitionName]bool)
		for i := range asked.Topics {
			for _, number := range asked.Topics[i].Partitions {
				name := broker.PartitionName{Topic: asked.Topics[i].Topic, Partition: number}
				if !seen[name] { // once each: an answer stays in proportion
					seen[name] = true
					partitions = append(partitions, name)
				}
			}
		}
	}
	disks, err := c.session.protocol.broker.LogDirs(ctx, partitions)
	if err != nil {
		answer.ErrorCode = c.failed(err)
		return
	}
	var failed []kmsg.DescribeLogDirsResponseDir
	for i := range disks {
		dir, logs := describeLogDir(&disks[i])
		asked.UnknownTags.Each(func(tag uint32, _ []byte) {
			if tag == adminwire.DiskTag {
				dir.Dir = disks[i].Path
				state := adminwire.DescribeDisk(disks[i].Err, disks[i].Full)
				state.Damage = disks[i].Damage
				if disks[i].Err == nil {
					state.ReservedBytes = &disks[i].ReservedBytes
				}
				if held := disks[i].Held; len(held) > 0 {
					state.Held, state.FirstHeld = len(held), held[0].String()
				}
				detail, _ := json.Marshal(state) // strings cannot fail
				dir.UnknownTags.Set(tag, detail)
			}
		})
		answer.Dirs, failed = append(answer.Dirs, dir), append(failed, logs...)
	}
	answer.Dirs = append(answer.Dirs, failed...)
}

// describeLogDir returns the entry of a disk and those of its failed logs.
func describeLogDir(described *broker.LogDir) (dir kmsg.DescribeLogDirsResponseDir, failed []kmsg.DescribeLogDirsResponseDir) {
	dir = kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir, dir.TotalBytes, dir.UsableBytes = described.Entry(), described.TotalBytes, described.UsableBytes
	dir.IsCordoned = described.Cordoned
	if described.Err != nil {
		dir.ErrorCode = kerr.KafkaStorageError.Code
	}
	at := make(map[string]int) // of each topic, its place in dir.Topics
	for _, log := range described.Logs {
		partition := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		partition.Partition, partition.Size, partition.OffsetLag, partition.IsFuture = log.Partition, log.Bytes, log.OffsetLag, log.Future
		if log.Err != nil {
			topic := kmsg.NewDescribeLogDirsResponseDirTopic()
			topic.Topic, topic.Partitions = log.Topic, []kmsg.DescribeLogDirsResponseDirTopicPartition{partition}
			own := kmsg.NewDescribeLogDirsResponseDir()
			own.Dir, own.ErrorCode, own.Topics = log.Path, kerr.KafkaStorageError.Code, []kmsg.DescribeLogDirsResponseDirTopic{topic}
			failed = append(failed, own)
			continue
		}
		place, there := at[log.Topic]
		if !there {
			place = len(dir.Topics)
			at[log.Topic] = place
			topic := kmsg.NewDescribeLogDirsResponseDirTopic()
			topic.Topic = log.Topic
			dir.Topics = append(dir.Topics, topic)
		}
		dir.Topics[place].Partitions = append(dir.Topics[place].Partitions, partition)
	}
	return dir, failed
}
