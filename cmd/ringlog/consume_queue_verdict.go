package main

// Kafka's protocol has no postponement and no reason, and the Kafka client cannot tag its acknowledgements. The command
// therefore sends queuetag.Verdicts to the leader just before it acknowledges. Kafka and releases up to 0.9.0 reject
// that request, so for them every release is a failure.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/group/queuetag"
	"ringlog/group/share"
)

// closingVerdictsTimeout keeps an unreachable leader from holding up the end of a run.
const closingVerdictsTimeout = 2 * time.Second

// verdict is what consume does with a job.
type verdict struct {
	kind   share.AckType
	delay  time.Duration // of a postponement
	reason string
	// lockLost says that the job has no result, and that the user has been told so.
	lockLost bool
}

// givenBack is the verdict on a job that has not begun.
var givenBack = verdict{kind: share.Postpone}

// abandoned is the verdict on a job whose command was ended for a lost lock. The Kafka client would accept a job without one.
var abandoned = verdict{kind: share.Postpone, lockLost: true}

// native returns the verdict as the result of a client.Handler.
func (v verdict) native() error {
	switch v.kind {
	case share.Accept:
		return nil
	case share.Postpone:
		return client.Postpone(v.delay)
	case share.Reject:
		return client.Reject(errors.New(v.reason))
	}
	return errors.New(v.reason)
}

func (v verdict) kafka() kgo.AckStatus {
	if v.kind == share.Postpone {
		return kgo.AckRelease
	}
	return kgo.AckStatus(v.kind)
}

// acknowledge gives each record its verdict, and waits for the leaders even after an interrupt.
func (c *consumeRun) acknowledge(ctx context.Context, known kadm.TopicDetails, records []*kgo.Record, verdicts []verdict) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.app.timeout)
	defer cancel()
	byLeader, postpones := map[int32]queuetag.Verdicts{}, false
	for i, r := range records {
		v := verdicts[i]
		if v.kind == share.Accept || v.kind == share.Renew {
			continue
		}
		leader, _, _ := c.client.PartitionLeader(r.Topic, r.Partition) // without a leader, the lock is lost anyway
		jobs := append(byLeader[leader].Jobs, queuetag.JobVerdict{
			JobID:   queuetag.JobID{Topic: known[r.Topic].ID, Partition: r.Partition, Offset: r.Offset},
			Verdict: queuetag.Verdict{Postpone: v.kind == share.Postpone, DelayMillis: v.delay.Milliseconds(), Reason: v.reason}})
		byLeader[leader] = queuetag.Verdicts{Jobs: jobs, Others: queuetag.Verdict{Reason: queuetag.UndecodedReason}}
		postpones = postpones || v.kind == share.Postpone
	}
	if unsupported := c.sendVerdicts(ctx, byLeader); unsupported && postpones && !c.warnedOfAttempts {
		c.warnedOfAttempts = true
		fmt.Fprintf(c.app.errorOutput, "warning: the broker cannot postpone jobs, so those that go back to queue %s use up an attempt\n", printable(c.queue))
	}
	for i, r := range records {
		r.Ack(verdicts[i].kafka()) // a second verdict is ignored
	}
	return c.client.FlushAcks(ctx)
}

// failedAcks collects the acknowledgements that have failed. The Kafka client reports only their partitions.
type failedAcks struct {
	mu     sync.Mutex
	causes map[topicPartition]error
}

func (f *failedAcks) note(_ *kgo.Client, results kgo.ShareAckResults) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, result := range results {
		if result.Err == nil {
			continue
		}
		if f.causes == nil {
			f.causes = map[topicPartition]error{}
		}
		f.causes[topicPartition{result.Topic, result.Partition}] = result.Err
	}
}

// causeFor returns the failure in a job's partition since the last take, or nil.
func (f *failedAcks) causeFor(job *kgo.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.causes[topicPartition{job.Topic, job.Partition}]
}

// take returns the failures since its last call, during which jobs were acknowledged, or nil.
func (f *failedAcks) take(jobs []*kgo.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer clear(f.causes)
	var affected []*kgo.Record
	var cause error
	for _, job := range jobs {
		if err := f.causes[topicPartition{job.Topic, job.Partition}]; err != nil {
			affected, cause = append(affected, job), cmp.Or(cause, err)
		}
	}
	if cause != nil {
		return fmt.Errorf("%s: %w", nameJobs(affected), cause)
	}
	for at, err := range f.causes { // the Kafka client acknowledges offsets without a job by itself
		return fmt.Errorf("%s, partition %d: %w", at.topic, at.partition, err)
	}
	return nil
}

// nameJobs gives the first and the last offset in each partition.
func nameJobs(jobs []*kgo.Record) string {
	offsets := map[topicPartition][]int64{}
	for _, job := range jobs {
		at := topicPartition{job.Topic, job.Partition}
		offsets[at] = append(offsets[at], job.Offset)
	}
	var names []string
	for at, list := range offsets {
		name := fmt.Sprintf("offset %d", list[0])
		if len(list) > 1 {
			name = fmt.Sprintf("offsets %d to %d", slices.Min(list), slices.Max(list))
		}
		names = append(names, fmt.Sprintf("%s of %s, partition %d", name, at.topic, at.partition))
	}
	slices.Sort(names)
	return strings.Join(names, "; ")
}

// spareUnpolled comes before the client closes, and releases the jobs that it has fetched and no poll has returned.
func (c *consumeRun) spareUnpolled(ctx context.Context, known kadm.TopicDetails) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closingVerdictsTimeout)
	defer cancel()
	byLeader := map[int32]queuetag.Verdicts{}
	known.EachPartition(func(p kadm.PartitionDetail) {
		leader, _, _ := c.client.PartitionLeader(p.Topic, p.Partition)
		byLeader[leader] = queuetag.Verdicts{Others: queuetag.Verdict{Postpone: true}}
	})
	c.sendVerdicts(ctx, byLeader)
}

// sendVerdicts reports whether a leader does not know them. It ignores other errors, which the acknowledgements meet too.
func (c *consumeRun) sendVerdicts(ctx context.Context, byLeader map[int32]queuetag.Verdicts) (unsupported bool) {
	var sending sync.WaitGroup
	var once sync.Once
	delete(byLeader, -1)
	for leader, verdicts := range byLeader {
		sending.Go(func() {
			request := kmsg.NewPtrShareAcknowledgeRequest() // its epoch of 0 cannot disturb a session
			request.GroupID, request.MemberID = &c.queue, new("ringlog-verdicts")
			queuetag.Set(&request.UnknownTags, verdicts)
			response, err := request.RequestWith(ctx, c.client.Broker(int(leader)))
			if err == nil && response.ErrorCode == kerr.InvalidShareSessionEpoch.Code {
				once.Do(func() { unsupported = true })
			}
		})
	}
	sending.Wait()
	return unsupported
}
