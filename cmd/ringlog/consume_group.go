package main

// consume --group over the Kafka protocol. A start such as "end" means another offset in each run, so it is committed
// before anything is read: at once if the group has no members, and otherwise when a partition is assigned.

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/seek"
)

// groupOffsets are offsets by topic and partition, as the client takes them.
type groupOffsets map[string]map[int32]kgo.EpochOffset

func (o groupOffsets) set(at topicPartition, offset kgo.EpochOffset) {
	if o[at.topic] == nil {
		o[at.topic] = map[int32]kgo.EpochOffset{}
	}
	o[at.topic][at.partition] = offset
}

// commitPartitionsMax keeps a commit within one batch of the offsets topic.
const commitPartitionsMax = 2000

// chunks splits the offsets into commits.
func (o groupOffsets) chunks() (chunks []groupOffsets) {
	added := 0
	for topic, partitions := range o {
		for partition, offset := range partitions {
			if added%commitPartitionsMax == 0 {
				chunks = append(chunks, groupOffsets{})
			}
			chunks[len(chunks)-1].set(topicPartition{topic, partition}, offset)
			added++
		}
	}
	return chunks
}

func (c *consumeRun) runGroup(ctx context.Context, topics []string, from seek.Position) (err error) {
	admin := kadm.NewClient(c.client)
	c.app.awaitCoordinators(ctx, admin, c.group)
	starts := c.starts() // before the spans move
	stored, err := c.commitStarts(ctx, admin)
	if err != nil {
		return c.explainQueueAsGroup(ctx, admin, err)
	}
	if err := c.skipCommitted(ctx); err != nil {
		return err
	}
	if c.finished() {
		return c.checkStartStored(stored, from)
	}
	if stored {
		starts = nil // an offset that is missing later belongs to a new topic of the same name
	}
	if c.client, err = c.app.connect(ctx, append(c.fetchOptions(), c.groupOptions(topics, starts)...)...); err != nil {
		return err
	}
	defer c.client.CloseAllowingRebalance()
	return c.printAll(ctx, topics)
}

// explainQueueAsGroup replaces the error for a queue, which a broker reports as a consumer group that does not exist.
func (c *consumeRun) explainQueueAsGroup(ctx context.Context, admin *kadm.Client, err error) error {
	if f, ok := errors.AsType[*failure](err); !ok || f.code != exitNotFound {
		return err
	}
	if listed, _ := admin.ListGroups(ctx); !isQueue(listed[c.group]) {
		return err
	}
	return &failure{exitRefused, fmt.Errorf("group %q is a queue, not a consumer group", c.group),
		"to work on its jobs, use --queue " + printable(c.group) + "; to read the topic, choose another --group"}
}

// commitStarts commits the start of each partition without an offset. It reports false if the group has members.
func (c *consumeRun) commitStarts(ctx context.Context, admin *kadm.Client) (stored bool, err error) {
	commits, err := fetchCommits(ctx, admin, c.group)
	if err != nil {
		return false, err
	}
	starts := groupOffsets{}
	for at, span := range c.spans {
		if committedOffset(commits, at) < 0 {
			starts.set(at, kgo.EpochOffset{Epoch: -1, Offset: span.next})
		}
	}
	for _, chunk := range starts.chunks() {
		var offsets kadm.Offsets
		for topic, partitions := range chunk {
			for partition, start := range partitions {
				offsets.AddOffset(topic, partition, start.Offset, start.Epoch)
			}
		}
		switch err = admin.CommitAllOffsets(ctx, c.group, offsets); {
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.RebalanceInProgress):
			return false, nil
		case err != nil:
			return false, groupFailure(c.group, err)
		}
	}
	return true, nil
}

// checkStartStored fails a run that ends without joining the group, if the next one could start later.
func (c *consumeRun) checkStartStored(stored bool, from seek.Position) error {
	if stored || isFixed(from) {
		return nil
	}
	return &failure{exitRefused, fmt.Errorf("cannot commit the start position: group %q has active members", c.group),
		"stop them first, or omit --until to join them"}
}

func committedOffset(commits kadm.OffsetResponses, at topicPartition) int64 {
	if commit, ok := commits.Lookup(at.topic, at.partition); ok {
		return commit.At
	}
	return -1
}

// groupOptions make a client join the group. A partition without a committed offset begins at its entry in starts, which
// applies only to its first assignment, or else at its first record.
func (c *consumeRun) groupOptions(topics []string, starts map[string]map[int32]kgo.Offset) []kgo.Opt {
	var member *kgo.Client
	return []kgo.Opt{
		kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(topics...), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.RebalanceTimeout(max(readTimeout, c.readerTimeout)),
		// Offer every standard assignor, to be able to join a group of any other client.
		kgo.Balancers(kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.StickyBalancer(), kgo.CooperativeStickyBalancer()),
		kgo.OnOffsetsFetched(func(_ context.Context, client *kgo.Client, _ *kmsg.OffsetFetchResponse) error {
			member = client
			return nil
		}),
		kgo.AdjustFetchOffsetsFn(func(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			missing := groupOffsets{}
			for topic, partitions := range offsets {
				for partition, offset := range partitions {
					if start, known := starts[topic][partition]; known && offset.EpochOffset().Offset < 0 {
						partitions[partition] = start
						missing.set(topicPartition{topic, partition}, start.EpochOffset())
					}
				}
			}
			if err := commitOffsets(ctx, member, missing); err != nil {
				return offsets, err
			}
			for topic, partitions := range offsets {
				for partition := range partitions {
					delete(starts[topic], partition)
				}
			}
			return offsets, nil
		}),
	}
}

// commitOffsets commits as a member of the group.
func commitOffsets(ctx context.Context, member *kgo.Client, offsets groupOffsets) (err error) {
	done := func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, failed error) {
		if failed != nil {
			err = failed
			return
		}
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
			}
		}
	}
	for _, chunk := range offsets.chunks() {
		member.CommitOffsetsSync(ctx, chunk, done)
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *consumeRun) skipCommitted(ctx context.Context) error {
	admin := kadm.NewClient(c.client)
	commits, err := fetchCommits(ctx, admin, c.group)
	if err != nil {
		return err
	}
	return c.resumeAt(func(at topicPartition) int64 { return committedOffset(commits, at) }, func(topic string) map[int32]int64 {
		ends := map[int32]int64{}
		listed, _ := admin.ListEndOffsets(ctx, topic) // an end that is unknown proves nothing
		for partition, end := range listed[topic] {
			if end.Err == nil && end.Offset >= 0 {
				ends[partition] = end.Offset
			}
		}
		return ends
	})
}

// printAndCommit handles one poll of a member. It commits the delivered records even after an interrupt or an error.
func (c *consumeRun) printAndCommit(ctx context.Context, fetches kgo.Fetches) error {
	defer c.client.AllowRebalance()
	records := c.takeRecords(fetches)
	committed := 0
	commit := func(delivered int) error {
		if delivered == committed {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.app.timeout)
		defer cancel()
		if err := c.client.CommitRecords(ctx, records[committed:delivered]...); err != nil {
			return err
		}
		committed = delivered
		return nil
	}
	delivered, err := c.deliver(ctx, records, func(delivered int) { _ = commit(delivered) }) // the last commit reports a failure
	if err := c.explainCommit(commit(delivered), err); err != nil {
		return err
	}
	if c.finished() {
		return nil
	}
	if err := c.passGaps(ctx, fetches); err != nil {
		return err
	}
	if len(records) == 0 && c.until != "" {
		return c.skipCommitted(ctx)
	}
	return nil
}

// explainCommit returns the result of a poll. A failed commit is only a warning if a later one can make up for it.
func (c *consumeRun) explainCommit(commitErr, deliverErr error) error {
	if commitErr == nil {
		return deliverErr
	}
	commitErr = fmt.Errorf("committing offsets of group %q failed, so records may be delivered again: %w", c.group, commitErr)
	if deliverErr == nil && c.finished() {
		return commitErr
	}
	fmt.Fprintf(c.app.errorOutput, "warning: %s\n", escapeControls(commitErr.Error()))
	return deliverErr
}

// passGaps moves the partitions whose next record was deleted to their log start.
func (c *consumeRun) passGaps(ctx context.Context, fetches kgo.Fetches) error {
	var outOfRange []topicPartition
	var topics []string
	fetches.EachError(func(topic string, partition int32, err error) {
		if at := (topicPartition{topic, partition}); errors.Is(err, kerr.OffsetOutOfRange) && c.spans[at] != nil {
			outOfRange = append(outOfRange, at)
			topics = append(topics, topic)
		}
	})
	if len(outOfRange) == 0 {
		return nil
	}
	admin := kadm.NewClient(c.client)
	commits, err := fetchCommits(ctx, admin, c.group)
	if err != nil {
		return err
	}
	logStarts, listErr := admin.ListStartOffsets(ctx, topics...)
	moved := groupOffsets{}
	for _, at := range outOfRange {
		starts, err := listed([]int32{at.partition}, at.topic)(logStarts, listErr)
		if err != nil {
			return err
		}
		if err := c.noteGap(at, committedOffset(commits, at), starts[at.partition]); err != nil {
			return err
		}
		moved.set(at, kgo.EpochOffset{Epoch: -1, Offset: starts[at.partition]})
	}
	c.client.SetOffsets(moved)
	c.dropFinished()
	return c.explainCommit(commitOffsets(ctx, c.client, moved), nil)
}
