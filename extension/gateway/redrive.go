package gateway

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/group"
	"ringlog/group/deadletter"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

// Redrive runs a job on those of sources that the queue lists, and then on the letters of those it cannot judge. It
// checks every source before it changes anything. It needs Read on the group and on all topics that it uses, and moves
// the position only with Read on its group.
func (o *Operator) Redrive(ctx context.Context, job *redrive.Job, sources []share.Source) error {
	return o.do(ctx, func(ctx context.Context) (err error) {
		if err := o.authorize(meta.OpRead, meta.ACLGroup, job.Group); err != nil {
			return err
		}
		c := &letterCluster{g: o.g, caller: o.caller, job: job, sources: map[string]*broker.Topic{}}
		for _, s := range sources {
			if c.sources[s.Topic] == nil {
				if c.sources[s.Topic], err = o.topic(meta.OpRead, s.Topic); err != nil {
					return err
				}
			}
			if err := checkPartition(c.sources[s.Topic], s.Partition); err != nil {
				return err
			}
			if !c.hasTopicOf(s) && c.sources[s.Topic].Mirror == nil {
				return fail(extension.ErrConflict, "topic %s was deleted and created again, so the letter's record is gone", s.Topic)
			}
		}
		if err := c.redriveKept(ctx, sources); err != nil {
			return redriveFailure(job, err)
		}
		if err := o.redriveLetters(ctx, c, job.Undecided(sources)); err != nil {
			return err
		}
		if err := cmp.Or(job.CheckTopics(sources, c.queueReads(ctx)), job.CheckEnds(sources, c.sourceEnds(ctx))); err != nil {
			return fail(extension.ErrNotFound, "%d re-driven; %v", job.Redriven, err)
		}
		return nil
	})
}

// redriveLetters runs the job on the letters of sources, if the queue has a dead-letter topic.
func (o *Operator) redriveLetters(ctx context.Context, c *letterCluster, sources []share.Source) (err error) {
	job, selected := c.job, map[share.Source]bool{}
	for _, s := range sources {
		selected[c.selectionKey(s)] = true
	}
	if len(selected) == 0 {
		return nil
	}
	if c.letters, err = o.deadLetterTopic(ctx, job.Group); c.letters == nil {
		return err
	}
	position := redrive.PositionGroup(job.Group)
	job.KeepPosition = !o.caller.Allows(meta.OpRead, meta.ACLGroup, position) || o.authorize(meta.OpRead, meta.ACLGroup, position) != nil
	job.DeadLetterTopic, job.Selects = c.letters.Name, func(s share.Source) bool {
		return c.sources[s.Topic] != nil && selected[c.selectionKey(s)]
	}
	return redriveFailure(job, job.Run(ctx, c))
}

// queueReads returns a function that reports whether the queue reads a topic, or may do so. It describes the queue once.
func (c *letterCluster) queueReads(ctx context.Context) func(topic string) bool {
	describe := sync.OnceValues(func() (*broker.Queue, error) { return c.g.Broker.Queues().Describe(ctx, c.job.Group) })
	return func(topic string) bool {
		queue, err := describe()
		if err != nil {
			return true
		}
		for _, p := range queue.Partitions {
			if p.Topic == topic {
				return true
			}
		}
		return false
	}
}

// sourceEnds returns a function that looks up the end of a source's partition. It asks once for each partition.
func (c *letterCluster) sourceEnds(ctx context.Context) func(share.Source) (int64, bool) {
	ends := map[broker.SharePartition]int64{}
	return func(s share.Source) (int64, bool) {
		topic := c.sources[s.Topic]
		id := broker.SharePartition{Topic: topic.ID, Partition: s.Partition}
		if _, asked := ends[id]; !asked {
			ends[id] = -1
			if response, err := c.g.fetch(ctx, topic, fetchRequest{Topic: topic.ID, Partition: s.Partition, Offset: extension.Latest, BytesMax: pageBytesMax, Uncommitted: true}); err == nil {
				ends[id] = response.Body.Offset
			}
		}
		return ends[id], ends[id] >= 0
	}
}

func redriveFailure(job *redrive.Job, err error) error {
	switch {
	case errors.Is(err, redrive.ErrPosition):
		return fail(extension.ErrConflict, "%d re-driven, then: %v; the command ringlog queue redrive can continue from another letter", job.Redriven, err)
	case errors.Is(err, redrive.ErrQueueFull):
		return fail(extension.ErrConflict, "%d re-driven, then: %v", job.Redriven, err)
	case errors.Is(err, group.ErrGroupNotFound):
		return fail(extension.ErrNotFound, "%d re-driven, then: %v", job.Redriven, err)
	case err != nil:
		return fail(translate(err).Code, "%d re-driven, then: %v", job.Redriven, err)
	}
	return nil
}

// deadLetterTopic returns nil without an error for a queue that keeps its dead jobs and has no such topic.
func (o *Operator) deadLetterTopic(ctx context.Context, groupID string) (*broker.Topic, error) {
	queue, err := o.g.Broker.Queues().Describe(ctx, groupID)
	switch {
	case errors.Is(err, group.ErrGroupNotFound):
		return nil, fail(extension.ErrNotFound, "there is no queue %.256q", groupID)
	case err != nil:
		return nil, err
	case queue.DeadLetterTopic == "" && o.g.Broker.Image().Finalized(meta.FeatureDeadJobs):
		return nil, nil
	case queue.DeadLetterTopic == "":
		return nil, fail(extension.ErrConflict, "the queue has no dead-letter topic")
	}
	topic, err := o.topic(meta.OpRead, queue.DeadLetterTopic)
	if err != nil && translate(err).Code == extension.ErrDenied { // the name may be hidden from the user
		err = fail(extension.ErrDenied, "%s lacks the ACL for Read on the queue's dead-letter topic", o.caller.Principal())
	}
	if err != nil && translate(err).Code == extension.ErrNotFound {
		return nil, nil
	}
	return topic, err
}

// letterCluster implements redrive.Cluster for topics that are authorized.
type letterCluster struct {
	g *Gateway
	// caller is nil for the broker itself.
	caller  *security.Caller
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

func (c *letterCluster) Read(ctx context.Context, partition int32, from int64) ([]redrive.Letter, int64, error) {
	var holding admission.Holding
	if err := c.g.Memory.Take(ctx, &holding, pageFactor*pageBytesMax); err != nil {
		return nil, from, err
	}
	defer c.g.Memory.Give(&holding)
	response, err := c.fetch(ctx, partition, from, time.Second)
	if err != nil {
		return nil, from, err
	}
	page := letterPage{next: response.Body.Offset}
	batches, err := splitBatches(response.batches)
	for ; err == nil && len(batches) > 0 && len(page.letters) < redrive.PageLetters; batches = batches[1:] {
		if c.caller != nil {
			c.caller.Charge(security.FetchRate, len(batches[0]))
		}
		err = cmp.Or(ctx.Err(), page.add(batches[0]))
	}
	return page.letters, page.next, err
}

// letterPage has up to redrive.PageLetters letters and the offset after them.
type letterPage struct {
	letters []redrive.Letter
	next    int64
}

func (p *letterPage) add(batch record.Batch) error {
	if err := batch.Check(); err != nil {
		return err
	}
	defer admission.AwaitDecompressor(batch).Release()
	scanner := deadletter.Scan(batch)
	defer scanner.Close()
	for len(p.letters) < redrive.PageLetters {
		r, err := scanner.Next(p.next)
		if err != nil {
			return err
		}
		if r == nil || batch.Control() {
			p.next = max(p.next, batch.LastOffset()+1)
			break
		}
		p.letters, p.next = append(p.letters, redrive.Letter{Offset: r.Offset, Millis: r.Millis, Source: r.Source(), Death: r.Death()}), r.Offset+1
	}
	return nil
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
	if err != nil && translate(err).Code == extension.ErrConflict { // the group has a member, which only such a run is
		return fail(extension.ErrConflict, "another re-drive of the queue is republishing copies")
	}
	return err
}

// Source leaves the log start to the leader, since an expired letter does not stop a selection.
func (c *letterCluster) Source(_ context.Context, topic string, _ int32) (id string, start int64, err error) {
	if c.sources[topic] == nil {
		return "", 0, nil
	}
	return c.sources[topic].ID.String(), 0, nil
}

// Revive is not retried: on release 6d14751, a second attempt would deliver the records again.
func (c *letterCluster) Revive(ctx context.Context, topic string, partition int32, request share.Redrive) (result share.Redriven, retry bool, err error) {
	result, err = c.g.Broker.Queues().Redrive(ctx, c.job.Group, broker.SharePartition{Topic: c.sources[topic].ID, Partition: partition}, request)
	return result, false, err
}

// Origin implements redrive.Origins.
func (c *letterCluster) Origin(_ context.Context, topic string) (string, error) {
	return originOf(c.sources[topic]), nil
}

func originOf(topic *broker.Topic) string {
	if topic.Mirror == nil {
		return ""
	}
	return topic.Mirror.SourceID.String()
}

// hasTopicOf reports whether the letter's topic is the current one of that name, or was mirrored into it.
func (c *letterCluster) hasTopicOf(s share.Source) bool {
	topic := c.sources[s.Topic]
	return s.TopicID == "" || s.TopicID == topic.ID.String() || s.TopicID == originOf(topic)
}

// selectionKey tells a letter from those of other topics with the same name.
func (c *letterCluster) selectionKey(s share.Source) share.Source {
	if c.hasTopicOf(s) {
		s.TopicID = ""
	}
	return share.Source{Topic: s.Topic, TopicID: s.TopicID, Partition: s.Partition, Offset: s.Offset}
}
