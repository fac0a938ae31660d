package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var errUncommitted = errors.New("its last records wait for the local disk, or for min.insync.replicas replicas in sync")

// verify finds where partitions resume, and makes those ready whose source still has the history that was mirrored.
// It precedes the first fetch from each leader of the source and follows every failure.
func (f *fetcher) verify(ctx context.Context, src *source, claims []*claim) {
	claims, histories := f.askHistories(ctx, src, claims)
	var reporting []*partition
	for _, c := range claims {
		if err := f.judge(ctx, c, histories[c.name]); err != nil {
			f.drop(ctx, err, c)
		} else if c.report != nil {
			reporting = append(reporting, c.partition)
		}
	}
	if len(reporting) > 0 { // the requests went by name, so they may have reached another topic
		now, err := src.describe(ctx, topicNames(reporting))
		for _, c := range claims {
			if _, replaced := now.find(c.name.topic, c.sourceID); c.report != nil && replaced != nil {
				f.drop(ctx, cmp.Or(err, replaced), c)
			}
		}
		f.commitReports(ctx, claims)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range claims {
		c.ready = c.ready && c.sourceEpoch == c.leaderEpoch && c.leader == f.node && c.currentID == c.topicID
		c.verified, c.comparing = c.ready, c.last != fingerprint{}
	}
}

// askHistories reads the log ends and returns the partitions for which the source has responded.
func (f *fetcher) askHistories(ctx context.Context, src *source, claims []*claim) (responded []*claim, histories map[partitionName]history) {
	var asked []*claim
	leaderEpochs, mirrored := map[partitionName]int32{}, map[partitionName]bool{}
	byTopic := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for _, c := range claims {
		log, err := f.broker.MirrorLog(c.topic, c.id, c.epoch)
		_, state, ok := f.state(c.partition)
		if err != nil || !ok {
			f.drop(ctx, cmp.Or(err, errHalted), c)
			continue
		}
		local := log.Frontiers()
		if local.HighWatermark < local.Next {
			f.awaitCommit(ctx, c)
			continue
		}
		next := local.Next
		c.waitingSince = time.Time{}
		if overtaken := c.rejected == c.position && c.rejectedEpoch == c.leaderEpoch && c.next == next; !overtaken {
			c.verdict = verdict{} // otherwise retention could overtake the copy again during each audit
		}
		c.log, c.next = log, next
		asked, leaderEpochs[c.name] = append(asked, c), c.leaderEpoch
		if last := epochAt(state.Epochs, c.next-1); last != noEpoch {
			mirrored[c.name] = true
			byTopic[c.name.topic] = append(byTopic[c.name.topic],
				kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: c.id, CurrentLeaderEpoch: c.leaderEpoch, LeaderEpoch: last})
		}
	}
	if len(asked) == 0 {
		return nil, nil
	}
	var ends listedOffsets
	starts, err := listOffsets(ctx, src.Broker(int(f.node)), leaderEpochs, earliest, readUncommitted)
	if err == nil {
		ends, err = epochEnds(ctx, src.Broker(int(f.node)), byTopic)
	}
	histories = make(map[partitionName]history, len(asked))
	for _, c := range asked {
		start, end := starts.get(c.name), listedOffset{offset: -1, epoch: noEpoch}
		if mirrored[c.name] {
			end = ends.get(c.name)
		}
		if err := cmp.Or(err, start.err, end.err); err != nil {
			f.drop(ctx, err, c)
			continue
		}
		if c.rejectedEpoch != c.leaderEpoch {
			c.rejected = -1
		}
		responded = append(responded, c)
		histories[c.name] = history{leaderEpoch: c.leaderEpoch, start: start.offset, epoch: end.epoch, end: end.offset, rejected: c.rejected}
	}
	return responded, histories
}

// awaitCommit postpones the verification of a log that has uncommitted records. A new leader's high watermark can lie far
// below its predecessor's, and the positions of groups would be lowered to it. Only a long wait counts as a failure.
func (f *fetcher) awaitCommit(ctx context.Context, c *claim) {
	now := time.Now()
	if c.waitingSince.IsZero() {
		c.waitingSince = now
	}
	if now.Sub(c.waitingSince) > contactAgeMax {
		f.drop(ctx, errUncommitted, c)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	c.retryAt = now.Add(fetchWaitShort)
}

func (f *fetcher) judge(ctx context.Context, c *claim, h history) error {
	_, state, ok := f.state(c.partition)
	if !ok {
		return errHalted
	}
	stable := c.next
	if c.interrupted = nil; h.start > c.next && c.next > 0 {
		open, err := c.log.OpenTransactions(ctx)
		if err != nil {
			return err
		}
		if c.interrupted = open; len(open) > 0 {
			stable = c.log.Frontiers().Stable
		}
	}
	var last tail
	if h.start < c.next {
		batch, err := c.log.BatchAt(ctx, c.next-1)
		if err == nil && batch != nil {
			last, err = tailOf(batch)
		}
		if err != nil {
			return err
		}
	}
	f.mu.Lock()
	c.last, c.tail = last.Sum, last
	f.mu.Unlock()
	if state, changed := verifyHistory(state, c.next, stable, h, f.broker.Now()); changed {
		c.report = &state
	}
	c.position, c.ready = max(c.next, h.start), true
	c.verdict.skipTo(c.position)
	return nil
}
