package main

// consume waits for two things before it reaches --until: the open transactions below its ends, as package logend
// defines, and a time that has not come. Until that time it follows its topics. A partition ends early at a record with
// such a timestamp, and the others get their ends once the time has passed.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/readable"
	"ringlog/admin/txnadmin"
	"ringlog/internal/base/logend"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/seek"
)

// lateRecordsGrace is how long after --until a record with an earlier timestamp may still be on its way.
const lateRecordsGrace = time.Second

// endSource is what a protocol knows about the ends of topics.
type endSource interface {
	// stable returns the last stable offsets that it can get.
	stable(ctx context.Context, topic string) map[int32]int64
	// identify adds the id and the timeout of a transaction, if it can.
	identify(ctx context.Context, b *logend.Blocker)
	describer() topicDescriber
	spansOf(ctx context.Context, topic string, from, until seek.Position) (map[int32]*span, error)
	walk(ctx context.Context, topic string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error)
}

// endState is what a run waits for.
type endState struct {
	ends endSource
	// untilAt is --until while that is in the future, and passed has the partitions that have reached it early.
	untilAt time.Time
	passed  map[topicPartition]bool
	waits   map[topicPartition]*logend.Wait
	// queueEnds are the high watermarks at the start of a run with --queue.
	queueEnds kadm.ListedOffsets
	// warnedOfLetters says that the run has reported dead letters that cannot be written.
	warnedOfLetters bool
	// named is the transaction that the run has last reported.
	named              logend.Blocker
	checkedAt, namedAt time.Time
}

// awaitStart waits for a --from in the future, and notes such an --until. It returns --until as far as it can be resolved.
func (c *consumeRun) awaitStart(ctx context.Context, from, until seek.Position) (seek.Position, error) {
	const waiting = "note: waiting for %s %s, which is in %v; a time without a zone is UTC\n"
	c.waits, c.passed = map[topicPartition]*logend.Wait{}, map[topicPartition]bool{}
	if left := time.Until(from.At); from.Kind == seek.Time && left > 0 {
		if c.group == "" && (until.Kind == seek.Never || until.Kind == seek.Time && until.At.After(from.At)) {
			fmt.Fprintf(c.app.errorOutput, waiting, "--from", c.from, left.Round(time.Second))
			pacing.Sleep(ctx, left)
		} else if from.InFuture(time.Now()) {
			fmt.Fprintf(c.app.errorOutput, "warning: --from %s is in the future, and consume does not wait for it; a time without a zone is UTC\n", c.from)
		}
	}
	if left := time.Until(until.At); until.Kind == seek.Time && left > 0 && !isAfter(from, until) {
		fmt.Fprintf(c.app.errorOutput, waiting, "--until", c.until, left.Round(time.Second))
		c.untilAt, until = until.At, seek.Position{Kind: seek.Never}
	}
	return until, ctx.Err()
}

// follows reports whether the run takes up new partitions.
func (c *consumeRun) follows() bool { return c.until == "" || !c.untilAt.IsZero() }

// spanOf returns nil for a partition that is finished. It adds one that was created while following a topic.
func (c *consumeRun) spanOf(at topicPartition) *span {
	if c.follows() && c.spans[at] == nil && !c.passed[at] {
		c.spans[at] = &span{end: math.MaxInt64}
	}
	return c.spans[at]
}

// includes reports whether a record lies before the end of its span, which it may end.
func (c *consumeRun) includes(at topicPartition, s *span, offset int64, timestamp time.Time) bool {
	if !c.untilAt.IsZero() && timestamp.UnixMilli() >= c.untilAt.UnixMilli() {
		s.end, c.passed[at] = min(s.end, offset), true
	}
	return offset < s.end
}

// checkEnds is called between polls. It fails if the run cannot reach its ends.
func (c *consumeRun) checkEnds(ctx context.Context, topics []string) error {
	if c.until == "" || time.Since(c.checkedAt) < idleCheck {
		return nil
	}
	c.checkedAt = time.Now()
	if c.untilAt.IsZero() {
		_, err := c.checkBlocked(ctx, c.spans)
		return err
	}
	if time.Since(c.untilAt) < lateRecordsGrace {
		return nil
	}
	for _, topic := range topics {
		resolved, err := c.ends.spansOf(ctx, topic, seek.Position{Kind: seek.Beginning}, seek.Position{Kind: seek.Time, At: c.untilAt})
		if err != nil {
			return err
		}
		for partition, now := range resolved {
			if s := c.spanOf(topicPartition{topic, partition}); s != nil {
				s.end, s.logEnd, s.stableEnd = min(s.end, now.end), now.logEnd, now.stableEnd
			}
		}
	}
	c.untilAt = time.Time{}
	c.dropFinished()
	return nil
}

// checkBlocked reports whether open transactions hold up some spans. It names the oldest one from time to time, and
// fails once that has outlasted its timeout.
func (c *consumeRun) checkBlocked(ctx context.Context, spans map[topicPartition]*span) (blocked bool, err error) {
	if c.isolation != readCommitted {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.app.timeout)
	defer cancel()
	var blockers []logend.Blocker
	stables, now := map[string]map[int32]int64{}, time.Now()
	for at, s := range spans {
		if s.stableEnd >= min(s.end, s.logEnd) {
			continue
		}
		if _, listed := stables[at.topic]; !listed {
			stables[at.topic] = c.ends.stable(ctx, at.topic)
		}
		s.stableEnd = max(s.stableEnd, stables[at.topic][at.partition])
		advances := s.next != s.checked && s.next < s.stableEnd // next may stop short, where offsets hold no record
		s.checked = s.next
		if advances || s.stableEnd >= min(s.end, s.logEnd) {
			continue
		}
		if c.waits[at] == nil {
			c.waits[at] = new(logend.Wait)
		}
		blockers = append(blockers, c.waits[at].Observe(logend.Blocker{Topic: at.topic, Partition: at.partition, Offset: s.stableEnd}, now))
	}
	if len(blockers) == 0 {
		return false, nil
	}
	oldest := slices.MaxFunc(blockers, func(a, b logend.Blocker) int { // one transaction may block many partitions equally long
		return cmp.Or(cmp.Compare(a.Blocked, b.Blocked), cmp.Compare(b.Topic, a.Topic), cmp.Compare(b.Partition, a.Partition))
	})
	if oldest.Topic == c.named.Topic && oldest.Partition == c.named.Partition && oldest.Offset == c.named.Offset {
		oldest.ID, oldest.Timeout, oldest.Unexplained = c.named.ID, c.named.Timeout, c.named.Unexplained
	}
	if time.Since(c.namedAt) >= progressLineInterval || oldest.Err() != nil {
		wasUnexplained := oldest.Unexplained
		if wasUnexplained {
			oldest.Timeout = 0
		}
		if _, listed := stables[oldest.Topic][oldest.Partition]; listed { // nothing can be learned about a deleted topic
			c.ends.identify(ctx, &oldest)
		}
		switch { // a transaction that is just ending is unexplained too, so the earlier wait does not count
		case oldest.Unexplained && wasUnexplained:
			oldest.Timeout = c.named.Timeout
		case oldest.Unexplained:
			oldest.Timeout = oldest.Blocked.Round(time.Second) + c.app.timeout
		}
		c.named, c.namedAt = oldest, time.Now()
		if waited := oldest.Blocked.Round(time.Second); waited <= oldest.Patience() {
			fmt.Fprintf(c.app.errorOutput, "waiting for %v: %v of up to %v\n", oldest, waited, oldest.Patience())
		} else if oldest.Err() == nil {
			fmt.Fprintf(c.app.errorOutput, "waiting for %v: its timeout of %v has passed, so it should end in a few seconds\n", oldest, oldest.Patience())
		}
	}
	if err := oldest.Err(); err != nil {
		return true, &failure{exitRefused, err, "for the cause: ringlog txn list, or ringlog cluster status\nto print uncommitted records too: --isolation read_uncommitted"}
	}
	return true, nil
}

// placeLast resolves -N. A run with an end first waits for the open transactions, whose outcome decides which records
// are the last. Without an end, it starts before them.
func (c *consumeRun) placeLast(ctx context.Context, topic string, spans map[int32]*span, from, until seek.Position) error {
	if from.Kind != seek.Last && until.Kind != seek.Last {
		return nil
	}
	if c.hasEnd {
		whole := map[topicPartition]*span{}
		for partition, s := range spans {
			whole[topicPartition{topic, partition}] = &span{end: s.logEnd, logEnd: s.logEnd, stableEnd: s.stableEnd}
		}
		if err := c.awaitTransactions(ctx, topic, whole); err != nil {
			return err
		}
		for _, s := range spans {
			s.stableEnd = s.logEnd
		}
	}
	return c.app.countBack(ctx, c.ends.walk, topic, spans, from, until, func(s *span) int64 { return s.stableEnd })
}

// awaitTransactions waits until no open transaction holds up the spans of a topic, and fails if the topic is deleted.
func (c *consumeRun) awaitTransactions(ctx context.Context, topic string, spans map[topicPartition]*span) error {
	blocked, err := c.checkBlocked(ctx, spans)
	if !blocked || err != nil {
		return cmp.Or(err, ctx.Err())
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		if awaitDeletion(ctx, c.ends.describer(), topic, nil) {
			stop(deletedFailure(topic))
		}
	}()
	for blocked && err == nil {
		pacing.Sleep(ctx, logend.PollInterval)
		if err = ctx.Err(); err == nil {
			blocked, err = c.checkBlocked(ctx, spans)
		}
	}
	if deleted, is := errors.AsType[*failure](context.Cause(ctx)); is {
		return deleted
	}
	return err
}

// kafkaEnds implements endSource.
type kafkaEnds struct{ *consumeRun }

func (k kafkaEnds) stable(ctx context.Context, topic string) map[int32]int64 {
	return stableOffsets(ctx, k.client, topic)
}

func (k kafkaEnds) identify(ctx context.Context, b *logend.Blocker) {
	txnadmin.Identify(ctx, k.client, b)
}

func (k kafkaEnds) describer() topicDescriber { return describeOverKafka(k.client) }

func (k kafkaEnds) walk(ctx context.Context, topic string, walks map[int32]logend.Walk) (map[int32]logend.Walked, error) {
	return kafkaWalker(k.client, k.isolation)(ctx, topic, walks)
}

// stableOffsets leaves out the partitions whose leaders do not respond.
func stableOffsets(ctx context.Context, client *kgo.Client, topic string) map[int32]int64 {
	listed, _ := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
	readable.Fill(ctx, client, listed, readable.Query{Topic: topic, Timestamp: readable.End, Committed: true})
	stable := map[int32]int64{}
	for partition, offset := range listed[topic] {
		if offset.Err == nil {
			stable[partition] = offset.Offset
		}
	}
	return stable
}
