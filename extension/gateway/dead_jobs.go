package gateway

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// adoptInterval is how soon the gateway looks for queues with unlisted dead jobs. Once the feature is finalized, the
	// pause doubles up to adoptIntervalMax, which covers a queue that comes from another coordinator or a mirror.
	adoptInterval, adoptIntervalMax = time.Second, time.Minute
	// adoptTimeout bounds the work on one queue.
	adoptTimeout = time.Hour
)

// AdoptLetters lists the dead jobs that only letters from below feature level 7 know, for the queues that this broker
// coordinates. It returns when the gateway drains.
func (g *Gateway) AdoptLetters() {
	for pause := adoptInterval; ; {
		if pacing.Sleep(g.draining, pause) != nil {
			return
		}
		if g.Broker.Image().Finalized(meta.FeatureDeadList) {
			g.adoptAll()
			pause = min(2*pause, adoptIntervalMax)
		}
	}
}

func (g *Gateway) adoptAll() {
	var queues []string
	_ = g.run(g.draining, operationTimeout, func(ctx context.Context) error { // fails only at shutdown
		queues = g.Broker.QueuesWithUnlistedJobs(ctx)
		return nil
	})
	for _, groupID := range queues {
		err := g.run(g.draining, adoptTimeout, func(ctx context.Context) error { return g.adoptLetters(ctx, groupID) })
		if err != nil && g.draining.Err() == nil && !retriable(err) {
			g.log.Warn("cannot list the dead jobs of a queue's earlier dead letters", "group", groupID, "error", err,
				"remedy", "ringlog queue redrive can still re-drive them")
		}
	}
}

func (g *Gateway) adoptLetters(ctx context.Context, groupID string) error {
	q, err := g.Broker.Queues().Describe(ctx, groupID)
	if err != nil {
		return err
	}
	c := &letterCluster{g: g, job: &redrive.Job{Group: q.GroupID}, sources: map[string]*broker.Topic{}}
	var letterTopic string
	if q.DeadLetterTopic != "" {
		if c.letters, err = g.findTopic(q.DeadLetterTopic); err == nil {
			letterTopic = c.letters.Name
		} else if translate(err).Code != extension.ErrNotFound {
			return err
		}
	}
	var partitions []redrive.SourcePartition
	for _, p := range q.Partitions {
		if p.DeadUnlisted == 0 || p.Error != "" {
			continue
		}
		// A request would stop a mirrored queue from following its source, and a mirror copies no dead-letter settings.
		topic, err := g.findTopic(p.Topic)
		if err != nil || topic.ID != p.TopicID || topic.Mirror != nil && (topic.ReadOnly() || c.letters == nil) {
			continue
		}
		c.sources[p.Topic] = topic
		partitions = append(partitions, redrive.SourcePartition{Topic: p.Topic, Partition: p.Partition})
	}
	if partitions == nil {
		return nil
	}
	return redrive.Adopt(ctx, c, q.GroupID, letterTopic, partitions)
}

// redriveKept re-drives the sources that the queue lists as dead jobs.
func (c *letterCluster) redriveKept(ctx context.Context, sources []share.Source) error {
	var partitions []redrive.SourcePartition
	seen := map[redrive.SourcePartition]bool{}
	for _, s := range sources {
		p := redrive.SourcePartition{Topic: s.Topic, TopicID: c.sources[s.Topic].ID.String(), Partition: s.Partition}
		if !seen[p] {
			seen[p] = true
			partitions = append(partitions, p)
		}
	}
	return c.job.RunKept(ctx, c, partitions, sources)
}

// DeadJobs implements redrive.Keeper.
func (c *letterCluster) DeadJobs(ctx context.Context, topic string, partition int32, from int64) (list share.DeadList, retry bool, err error) {
	list, err = c.g.Broker.Queues().DeadJobs(ctx, c.job.Group, broker.SharePartition{Topic: c.sources[topic].ID, Partition: partition}, from)
	return list, false, err
}
