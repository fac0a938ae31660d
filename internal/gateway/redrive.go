package gateway

import (
	"context"
	"errors"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/internal/admin/redrive"
	"ringlog/internal/base/share"
	"ringlog/internal/security"
	"ringlog/meta"
	"ringlog/record"
)

// Redrive runs a job on the letters of sources, and fills in its dead-letter topic. It checks every source before it
// changes anything. It needs Read on the group and on all topics, and moves the position only with Read on its group.
func (o *Operator) Redrive(ctx context.Context, job *redrive.Job, sources []share.Source) error {
	return o.do(ctx, func(ctx context.Context) (err error) {
		if err := o.authorize(meta.OpRead, meta.ACLGroup, job.Group); err != nil {
			return err
		}
		c, selected := &letterCluster{Operator: o, job: job, sources: map[string]*broker.Topic{}}, map[share.Source]bool{}
		for _, s := range sources {
			if c.sources[s.Topic] == nil {
				if c.sources[s.Topic], err = o.topic(meta.OpRead, s.Topic); err != nil {
					return err
				}
			}
			if err := checkPartition(c.sources[s.Topic], s.Partition); err != nil {
				return err
			}
			if s.TopicID != "" && s.TopicID != c.sources[s.Topic].ID.String() {
				return fail(extension.ErrConflict, "topic %s was deleted and created again, so the letter's record is gone", s.Topic)
			}
			selected[share.Source{Topic: s.Topic, Partition: s.Partition, Offset: s.Offset}] = true
		}
		if c.letters, err = o.deadLetterTopic(ctx, job.Group); err != nil {
			return err
		}
		position := redrive.PositionGroup(job.Group)
		job.KeepPosition = !o.caller.Allows(meta.OpRead, meta.ACLGroup, position) || o.authorize(meta.OpRead, meta.ACLGroup, position) != nil
		job.DeadLetterTopic, job.Selects = c.letters.Name, func(s share.Source) bool {
			return selected[share.Source{Topic: s.Topic, Partition: s.Partition, Offset: s.Offset}] && (s.TopicID == "" || s.TopicID == c.sources[s.Topic].ID.String())
		}
		switch err = job.Run(ctx, c); {
		case errors.Is(err, redrive.ErrPosition):
			return fail(extension.ErrConflict, "%d re-driven, then: %v; say where to continue with ringlog queue redrive --from", job.Redriven, err)
		case errors.Is(err, redrive.ErrQueueFull):
			return fail(extension.ErrConflict, "%d re-driven, then: %v", job.Redriven, err)
		case errors.Is(err, group.ErrGroupNotFound):
			return fail(extension.ErrNotFound, "%d re-driven, then: %v", job.Redriven, err)
		case err != nil:
			return fail(translate(err).Code, "%d re-driven, then: %v", job.Redriven, err)
		}
		return nil
	})
}

func (o *Operator) deadLetterTopic(ctx context.Context, groupID string) (*broker.Topic, error) {
	queue, err := o.g.Broker.DescribeQueue(ctx, groupID)
	switch {
	case errors.Is(err, group.ErrGroupNotFound):
		return nil, fail(extension.ErrNotFound, "there is no queue %.256q", groupID)
	case err != nil:
		return nil, err
	case queue.DeadLetterTopic == "":
		return nil, fail(extension.ErrConflict, "the queue has no dead-letter topic")
	}
	topic, err := o.topic(meta.OpRead, queue.DeadLetterTopic)
	if err != nil && translate(err).Code == extension.ErrDenied { // the name may be hidden from the user
		err = fail(extension.ErrDenied, "%s lacks the ACL for Read on the queue's dead-letter topic", o.caller.Principal())
	}
	return topic, err
}

// letterCluster implements redrive.Cluster for topics that are authorized.
type letterCluster struct {
	*Operator
	job     *redrive.Job
	letters *broker.Topic
	sources map[string]*broker.Topic
}

func (c *letterCluster) fetch(ctx context.Context, partition int32, offset int64, wait time.Duration) (message[fetchResult], error) {
	return c.g.fetch(ctx, c.letters, fetchRequest{Topic: c.letters.ID, Partition: partition, Offset: offset, Wait: wait, BytesMax: pageBytesMax, Uncommitted: true})
}

func (c *letterCluster) Logs(ctx context.Context) (map[int32]redrive.Range, error) {
	logs := map[int32]redrive.Range{}
	for partition := range int32(len(c.letters.Partitions)) {
		if _, wanted := c.job.Ranges[partition]; wanted || c.job.Ranges == nil {
			response, err := c.fetch(ctx, partition, extension.Latest, 0)
			if err != nil {
				return nil, err
			}
			logs[partition] = redrive.Range{From: response.Body.Start, Until: response.Body.Offset}
		}
	}
	return logs, nil
}

func (c *letterCluster) Read(ctx context.Context, partition int32, from int64) (letters []redrive.Letter, next int64, err error) {
	response, err := c.fetch(ctx, partition, from, time.Second)
	if err != nil {
		return nil, from, err
	}
	d := pageDecoder{pageLimits: pageLimits{bytesMax: pageBytesMax, recordsMax: redrive.PageLetters}}
	err = d.decode(response)
	c.caller.Charge(security.FetchRate, d.payload)
	for _, r := range d.page.Records {
		letters = append(letters, redrive.Letter{Offset: r.Offset, Millis: r.Timestamp.UnixMilli(), Source: share.SourceOfLetter(r.Key, r.Value, r.Headers, func(h record.Header) (string, []byte) { return string(h.Key), h.Value })})
	}
	return letters, d.page.Next, err
}

func (c *letterCluster) atPosition(ctx context.Context, op operation[groupOffsets, groupOffsets], request groupOffsets) (groupOffsets, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	request.Group, request.Topic = redrive.PositionGroup(c.job.Group), c.letters.ID
	return c.g.atCoordinator(ctx, c.letters, op, request)
}

func (c *letterCluster) Positions(ctx context.Context) (map[int32]redrive.Position, error) {
	committed, err := c.atPosition(ctx, c.g.calls.committed, groupOffsets{WithMetadata: true})
	positions := map[int32]redrive.Position{}
	for _, p := range committed.Positions {
		positions[p.Partition] = redrive.Position{Next: p.Offset, Last: committed.Metadata[p.Partition], CommitMillis: committed.CommitMillis[p.Partition]}
	}
	return positions, err
}

func (c *letterCluster) SavePosition(ctx context.Context, partition int32, p redrive.Position) error {
	_, err := c.atPosition(ctx, c.g.calls.commit, groupOffsets{Positions: []extension.Position{{Partition: partition, Offset: p.Next}}, Metadata: map[int32]string{partition: p.Last}})
	return err
}

// Source leaves the log start to the leader, since an expired letter does not stop a selection.
func (c *letterCluster) Source(_ context.Context, topic string, _ int32) (id string, start int64, err error) {
	return c.sources[topic].ID.String(), 0, nil
}

// Revive is not retried: the second attempt would report the letters of the first as re-driven before.
func (c *letterCluster) Revive(ctx context.Context, topic string, partition int32, request share.Redrive) (result share.Redriven, retry bool, err error) {
	result, err = c.g.Broker.RedriveWith(ctx, c.job.Group, broker.SharePartition{Topic: c.sources[topic].ID, Partition: partition}, request)
	return result, false, err
}
