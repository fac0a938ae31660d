package gateway

import (
	"context"

	"ringlog/broker"
	"ringlog/group/redrive"
	"ringlog/group/share"
)

// redriveKept re-drives the sources that the queue keeps as dead jobs. It reports whether that were all of them.
func (c *letterCluster) redriveKept(ctx context.Context, sources []share.Source) (complete bool, err error) {
	var partitions []redrive.SourcePartition
	seen := map[redrive.SourcePartition]bool{}
	for _, s := range sources {
		p := redrive.SourcePartition{Topic: s.Topic, TopicID: c.sources[s.Topic].ID.String(), Partition: s.Partition}
		if !seen[p] {
			seen[p] = true
			partitions = append(partitions, p)
		}
	}
	err = c.job.RunKept(ctx, c, partitions, sources)
	return redrive.Selection(sources).Check(c.job.Tally) == nil, err
}

// DeadJobs implements redrive.Keeper.
func (c *letterCluster) DeadJobs(ctx context.Context, topic string, partition int32, from int64) (list share.DeadList, retry bool, err error) {
	list, err = c.g.Broker.DeadJobs(ctx, c.job.Group, broker.SharePartition{Topic: c.sources[topic].ID, Partition: partition}, from)
	return list, false, err
}
