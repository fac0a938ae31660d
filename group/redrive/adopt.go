package redrive

import (
	"context"
	"fmt"
	"math"
	"time"

	"ringlog/group/share"
)

// adoptPatience covers a failover.
const adoptPatience = 30 * time.Second

// Adopt adds to a queue's list the jobs that only its dead letters know, because they died below feature level 7. These
// are the jobs that a re-drive would run, so it is a re-drive whose requests are turned into a share.Adoption. It can be
// repeated after an error. letterTopic is "" if the queue has no such topic.
func Adopt(ctx context.Context, cluster Cluster, group, letterTopic string, partitions []SourcePartition) error {
	job := Job{Group: group, DeadLetterTopic: letterTopic, Execute: true, KeepPosition: true, Patience: adoptPatience}
	job.adoption = &adoption{expired: map[SourcePartition]int64{}}
	for _, p := range partitions {
		job.adoption.expired[p.withoutID()] = 0
	}
	job.Selects = func(s share.Source) bool {
		_, wanted := job.adoption.expired[partitionOf(s)]
		return wanted
	}
	if letterTopic != "" {
		if err := job.Run(ctx, cluster); err != nil {
			return err
		}
	}
	for _, p := range partitions {
		last := share.Adoption{Last: true, Expired: job.adoption.expired[p.withoutID()]}
		if letterTopic == "" { // release 0.9.0 went on counting the jobs that retention had removed
			last.Expired = math.MaxInt64
		}
		if _, _, err := cluster.Revive(ctx, p.Topic, p.Partition, share.Redrive{Adopt: &last}); err != nil {
			return fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, err)
		}
	}
	return nil
}

// adoption counts the expired letters of the partitions whose jobs are adopted.
type adoption struct{ expired map[SourcePartition]int64 }

func partitionOf(s share.Source) SourcePartition {
	return SourcePartition{Topic: s.Topic, Partition: s.Partition}
}

func (p SourcePartition) withoutID() SourcePartition {
	return SourcePartition{Topic: p.Topic, Partition: p.Partition}
}
