package queueadmin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/queuetag"
	"ringlog/group/redrive"
	"ringlog/group/share"
)

// RedriveKept is redrive.Job.RunKept for the partitions of q that have dead jobs.
func RedriveKept(ctx context.Context, client *kgo.Client, job *redrive.Job, q *Queue, selection redrive.Selection) error {
	var partitions []redrive.SourcePartition
	for _, p := range q.Partitions {
		if q.KeepsDeadJobs && (p.Counts == nil || p.Dead > 0 || selection != nil) {
			partitions = append(partitions, redrive.SourcePartition{Topic: p.Topic, TopicID: p.TopicID.String(), Partition: p.Partition})
		}
	}
	return job.RunKept(ctx, &cluster{Job: job, client: client}, partitions, selection)
}

// DeadJobs implements redrive.Keeper.
func (c *cluster) DeadJobs(ctx context.Context, topic string, partition int32, from int64) (list share.DeadList, retry bool, _ error) {
	result, retry, err := c.send(ctx, topic, queuetag.Redrive{Partition: partition, ListFrom: &from})
	if result.List != nil {
		list = *result.List
	}
	return list, retry, err
}
