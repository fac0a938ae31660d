package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group/share"
	"ringlog/internal/base/apistats"
)

// renewalJoinTimeout keeps an unavailable coordinator from holding up a renewal.
const renewalJoinTimeout = time.Second

// unknownPostpone is part of the error with which releases up to 0.9.0 reject a postponement.
const unknownPostpone = "invalid acknowledgement: unknown type 5"

// receipt names one delivery of a job.
type receipt struct {
	Partition int32
	Offset    int64
	Lease     string
}

const receiptFormat = "%d-%d-%s"

func (r receipt) String() string { return fmt.Sprintf(receiptFormat, r.Partition, r.Offset, r.Lease) }

type settleRequest struct {
	Worker worker
	Jobs   []settlement
	// Keep may be nil. Release 0.9.0 neither sends nor reads it.
	Keep *keepRule `json:",omitempty"`
}

// keepRule replaces the acceptance of the jobs that were fetched before a time.
type keepRule struct {
	// before is that time. Another node does not share this one's clock, so it gets Age instead.
	before  time.Time
	Age     time.Duration
	Instead share.Ack
	// Refusal is the result for a job that was kept.
	Refusal *extension.Error
}

// clockRateMargin is the share of an age, as a divisor, by which the clocks of two nodes may disagree.
const clockRateMargin = 8

// forSending returns a copy with Age. The margin and the time on the way can only make the rule keep more jobs.
func (k *keepRule) forSending() *keepRule {
	if k == nil {
		return nil
	}
	sent, age := *k, time.Since(k.before)
	sent.Age = age - age/clockRateMargin
	return &sent
}

// limit returns the rule's time on this node's clock.
func (k *keepRule) limit() time.Time {
	if k.before.IsZero() {
		return time.Now().Add(-k.Age)
	}
	return k.before
}

type settlement struct {
	Receipt receipt
	Ack     share.Ack
}

func parseSettlement(topic *broker.Topic, a extension.Acknowledgement) (s settlement, err error) {
	r := &s.Receipt
	if _, err := fmt.Sscanf(a.Receipt, receiptFormat, &r.Partition, &r.Offset, &r.Lease); err != nil || r.String() != a.Receipt || checkPartition(topic, r.Partition) != nil {
		return s, fmt.Errorf("%.80q is not a receipt of topic %s", a.Receipt, topic.Name)
	}
	if a.Outcome < extension.Accept {
		return s, fmt.Errorf("unknown outcome %d", a.Outcome)
	}
	s.Ack = shareAck(a, r.Offset)
	return s, share.CheckAcks([]share.Ack{s.Ack})
}

func shareAck(a extension.Acknowledgement, offset int64) share.Ack {
	ack := share.Ack{First: offset, Last: offset, Type: share.AckType(a.Outcome), DelayMillis: a.Delay.Milliseconds(), Reason: a.Reason}
	if a.Outcome == extension.Postpone && ack.DelayMillis == 0 { // the job would come first again, and could keep all others waiting
		ack.DelayMillis = 1
	}
	return ack
}

// Acknowledge implements extension.Queues.
func (s *session) Acknowledge(ctx context.Context, groupID, name string, acks ...extension.Acknowledgement) ([]error, error) {
	return s.acknowledge(ctx, groupID, name, nil, acks)
}

// AcknowledgeKeeping is Acknowledge, except that it accepts no job that was fetched before a time, on any connection.
// Such a job gets the outcome of instead, and refusal as its result. extension.Client calls it after a failed append.
func (s *session) AcknowledgeKeeping(ctx context.Context, groupID, name string, fetchedBefore time.Time, instead extension.Acknowledgement, refusal error, acks ...extension.Acknowledgement) ([]error, error) {
	return s.acknowledge(ctx, groupID, name, &keepRule{before: fetchedBefore, Instead: shareAck(instead, 0), Refusal: translate(refusal)}, acks)
}

func (s *session) acknowledge(ctx context.Context, groupID, name string, keep *keepRule, acks []extension.Acknowledgement) (results []error, err error) {
	err = s.do(ctx, apistats.ShareAcknowledge, operationTimeout, func(ctx context.Context) error {
		w, topic, err := s.worker(groupID, name)
		if err != nil {
			return err
		}
		if len(acks) > jobsMax {
			return fail(extension.ErrTooLarge, "a request takes at most %d jobs", jobsMax)
		}
		jobs := make([]settlement, len(acks))
		for i := range acks {
			if jobs[i], err = parseSettlement(topic, acks[i]); err != nil {
				return failRecord(i, extension.ErrInvalid, "%v", err)
			}
		}
		results = s.g.settle(ctx, topic, w, jobs, keep)
		if slices.Contains(results, nil) && slices.ContainsFunc(jobs, func(j settlement) bool { return j.Ack.Type == share.Renew }) {
			ctx, cancel := context.WithTimeout(ctx, renewalJoinTimeout)
			defer cancel()
			_, _ = s.g.join(ctx, joinRequest{Group: groupID, Topic: name, Frontend: s.frontendName()}) // locks do not depend on the membership
		}
		return nil
	})
	return results, err
}

// settle sends each job to its leader once. A repeat could not tell its own success from a lost lock.
func (g *Gateway) settle(ctx context.Context, topic *broker.Topic, w worker, jobs []settlement, keep *keepRule) []error {
	results, byLeader := make([]error, len(jobs)), map[int32][]int{}
	for i, job := range jobs {
		leader := topic.Partitions[job.Receipt.Partition].Leader
		byLeader[leader] = append(byLeader[leader], i)
	}
	var calls sync.WaitGroup
	for leader, indexes := range byLeader {
		calls.Go(func() {
			request := settleRequest{Worker: w, Keep: keep.forSending()}
			for _, i := range indexes {
				request.Jobs = append(request.Jobs, jobs[i])
			}
			response, err := g.calls.settle.call(ctx, leader, message[settleRequest]{Body: request})
			for n, i := range indexes {
				failure := err
				if err == nil && response.Body[n] != nil {
					failure = response.Body[n]
				}
				results[i] = public(context.WithoutCancel(ctx), failure)
			}
		})
	}
	calls.Wait()
	g.releaseInstead(ctx, topic, w, jobs, results)
	return results
}

// releaseInstead repeats as releases the postponements that a leader of release 0.9.0 or older did not understand. That
// uses an attempt, but so would the expiry of the lock.
func (g *Gateway) releaseInstead(ctx context.Context, topic *broker.Topic, w worker, jobs []settlement, results []error) {
	var releases []settlement
	var indexes []int
	for i, job := range jobs {
		if job.Ack.Type == share.Postpone && results[i] != nil && strings.Contains(results[i].Error(), unknownPostpone) {
			job.Ack.Type, job.Ack.DelayMillis = share.Release, max(job.Ack.DelayMillis, 1) // 0 would select the back-off
			releases, indexes = append(releases, job), append(indexes, i)
		}
	}
	if len(releases) > 0 {
		for n, err := range g.settle(ctx, topic, w, releases, nil) {
			results[indexes[n]] = err
		}
	}
}

// serveSettle applies each job on its own, so that one lost lock does not fail the others.
func (g *Gateway) serveSettle(ctx context.Context, request message[settleRequest]) (response message[[]*extension.Error], err error) {
	q := &request.Body
	parts, sessions := make([]broker.ShareAcks, len(q.Jobs)), make([]*broker.ShareSession, len(q.Jobs))
	kept := g.applyKeepRule(q)
	for i, job := range q.Jobs {
		parts[i].Topic, parts[i].Partition, parts[i].Acks = q.Worker.Topic, job.Receipt.Partition, []share.Ack{job.Ack}
		session, err := g.leases.acknowledge(job.Receipt.Lease, q.Worker, parts[i:i+1])
		if err != nil {
			parts[i].Err = err
		}
		sessions[i] = session
	}
	for i, session := range sessions {
		if session != nil {
			session.AwaitAcknowledged(ctx, parts[i:i+1])
		}
		result := queueError(parts[i].Err)
		if result == nil && kept[i] {
			result = q.Keep.Refusal
		}
		response.Body = append(response.Body, result)
	}
	return response, nil
}

// applyKeepRule replaces acceptances in q.Jobs, and returns their indexes.
func (g *Gateway) applyKeepRule(q *settleRequest) map[int]bool {
	if q.Keep == nil {
		return nil
	}
	kept, limit := map[int]bool{}, q.Keep.limit()
	for i, job := range q.Jobs {
		if job.Ack.Type == share.Accept && g.leases.fetchedBy(job.Receipt.Lease, limit) {
			instead := q.Keep.Instead
			instead.First, instead.Last = job.Ack.First, job.Ack.Last
			q.Jobs[i].Ack, kept[i] = instead, true
		}
	}
	return kept
}
