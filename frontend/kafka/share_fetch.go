package kafka

// ShareFetch (key 78): versions 1 to 2.
//
//	1    acknowledges records and acquires others, in a share session (KIP-932)
//	2    exact record limits (KIP-1206); renewal of locks, in a request that fetches nothing (KIP-1222)
//
// Records are acquired while the acknowledgements are being committed, and the response waits for both. It names the
// partitions of the request and those with records or an error. MinBytes is not waited for. Records are never null,
// which librdkafka could not read, and are not copied into the response.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group/queuetag"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const shareAcquireExact = 1

// shareFetched is what a ShareFetch response has for its partitions. It is encoded by hand, around the batches.
type shareFetched struct {
	records *broker.ShareRecords
	acks    shareAcks
	// denied are partitions that were not fetched.
	denied []broker.SharePart
}

func shareFetch(ctx context.Context, c *call, asked *kmsg.ShareFetchRequest, answer *kmsg.ShareFetchResponse) {
	fetched := &shareFetched{acks: shareAcks{call: c, renews: asked.IsRenewAck}}
	wait := time.Duration(max(asked.MaxWaitMillis, 0)) * time.Millisecond
	watch, _ := queuetag.Get[queuetag.Watch](&asked.UnknownTags)
	s, partitions, err := c.enterShareSession(asked, watchedPartitions(watch), &fetched.acks)
	if errors.Is(err, broker.ErrShareSessionLimit) { // clients try again at once
		pacing.Sleep(ctx, min(wait, time.Second))
	}
	if err != nil {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(err)
		return
	}
	if len(watch.Partitions) > 0 {
		queuetag.Set(&answer.UnknownTags, c.watchShares(ctx, s, partitions, wait))
		return
	}
	c.session.applyVerdicts(fetched.acks.parts)
	if s.StartAcknowledge(fetched.acks.parts); asked.ShareSessionEpoch == shareEpochClose {
		s.Close()
	}
	index := c.session.protocol.broker.Image().Index
	if partitions = fetched.authorize(c, partitions); len(fetched.denied) > 0 {
		wait = 0
	}
	access := c.session.security
	bytesMax := access.FetchBytesMax(c.clientID, int(max(asked.MaxBytes, 0)))
	deposit, pause := access.ReserveFetch(c.clientID, bytesMax)
	if pause > 0 {
		partitions, wait = nil, 0
	}
	fetched.records = s.Fetch(ctx, broker.ShareFetch{
		Partitions: partitions, RecordsMax: int(asked.MaxRecords), BytesMax: bytesMax,
		BatchSize: int(asked.BatchSize), Exact: asked.ShareAcquireMode == shareAcquireExact, Wait: wait, BlocksAcks: true, AuthorizedIndex: index,
	})
	if pause == 0 {
		pause = access.SettleFetch(c.clientID, deposit, fetched.records.Bytes)
	}
	c.session.cutOff.working.Store(fetched.records.Bytes > 0 || asked.IsRenewAck)
	s.AwaitAcknowledged(c.session.ctx, fetched.acks.parts)
	for i := 0; access.Revocable() && i < len(fetched.records.Parts); i++ { // access may have been revoked during the wait
		part := &fetched.records.Parts[i]
		if err := cmp.Or(c.checkShareTopic(part.Topic), access.Check(meta.OpRead, meta.ACLGroup, s.key.group)); err != nil {
			fetched.records.Withhold(part, err)
		}
	}
	if c.session.ctx.Err() != nil { // the connection has ended, even if its share sessions do not know it yet
		fetched.records.GiveBack(nil)
	}
	fetched.records.HandOver()
	access.Mute(pause)
	answer.AcquisitionLockTimeoutMillis, c.fetched = s.LockMillis(), fetched
}

// enterShareSession reads the acknowledgements and returns the session with the partitions to fetch, which include watched.
func (c *call) enterShareSession(asked *kmsg.ShareFetchRequest, watched []broker.SharePartition, acks *shareAcks) (s *shareSession, partitions []broker.SharePartition, err error) {
	key, err := c.shareKey(asked.GroupID, asked.MemberID)
	if err != nil {
		return nil, nil, err
	}
	added := watched
	var forgotten []broker.SharePartition
	for _, topic := range asked.Topics {
		for _, p := range topic.Partitions {
			id := broker.SharePartition{Topic: topic.TopicID, Partition: p.Partition}
			added = append(added, id)
			for _, batch := range p.AcknowledgementBatches {
				acks.add(acks.of(id), batch.FirstOffset, batch.LastOffset, batch.AcknowledgeTypes)
			}
		}
	}
	for _, topic := range asked.ForgottenTopicsData {
		for _, p := range topic.Partitions {
			forgotten = append(forgotten, broker.SharePartition{Topic: topic.TopicID, Partition: p})
		}
	}
	sessions := c.session.protocol.shares
	switch {
	case asked.IsRenewAck && asked.MaxBytes|asked.MinBytes|asked.MaxRecords|asked.MaxWaitMillis != 0:
		err = fmt.Errorf("%w: with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0", errInvalidRequest)
	case asked.ShareAcquireMode < 0 || asked.ShareAcquireMode > shareAcquireExact:
		err = fmt.Errorf("%w: there is no acquire mode %d", errInvalidRequest, asked.ShareAcquireMode)
	case len(watched) > 0 && asked.ShareSessionEpoch != shareEpochOpen:
		err = fmt.Errorf("%w: a watch must open its share session", errInvalidRequest)
	case asked.ShareSessionEpoch == shareEpochOpen && len(acks.parts) > 0:
		err = fmt.Errorf("%w: the request that opens a share session cannot acknowledge records", errInvalidRequest)
	case asked.ShareSessionEpoch == shareEpochOpen:
		s, err = sessions.open(c.session, key)
	default:
		s, err = sessions.resume(key, asked.ShareSessionEpoch)
	}
	if err != nil || asked.ShareSessionEpoch == shareEpochClose {
		return s, nil, err
	}
	partitions, err = sessions.update(s, added, forgotten, c.session.protocol.broker.Image().PartitionCount()+shareUnknownPartitionsMax)
	return s, partitions, err
}

// authorize returns the partitions that the principal may read.
func (f *shareFetched) authorize(c *call, partitions []broker.SharePartition) []broker.SharePartition {
	if !c.session.security.Enforcing() {
		return partitions
	}
	return slices.DeleteFunc(slices.Clone(partitions), func(id broker.SharePartition) bool {
		err := c.checkShareTopic(id.Topic)
		if err != nil {
			f.denied = append(f.denied, broker.SharePart{SharePartition: id, Err: err})
		}
		return err != nil
	})
}

// parts returns the partitions of the response, sorted so that those of a topic are adjacent.
func (f *shareFetched) parts(asked *kmsg.ShareFetchRequest) []broker.SharePart {
	parts := slices.Concat(f.records.Parts, f.denied)
	for _, topic := range asked.Topics {
		for _, p := range topic.Partitions {
			parts = append(parts, broker.SharePart{SharePartition: broker.SharePartition{Topic: topic.TopicID, Partition: p.Partition}})
		}
	}
	slices.SortStableFunc(parts, func(a, b broker.SharePart) int {
		return cmp.Or(slices.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return slices.CompactFunc(parts, func(a, b broker.SharePart) bool { return a.SharePartition == b.SharePartition })
}

// send encodes and sends the response; see kmsg.ShareFetchResponse for the layout.
func (f *shareFetched) send(c *call, answer *kmsg.ShareFetchResponse, out *reply) {
	out.buf = kbin.AppendInt32(out.buf, answer.ThrottleMillis)
	out.buf = appendOutcome(out.buf, 0, nil)
	out.buf = kbin.AppendInt32(out.buf, answer.AcquisitionLockTimeoutMillis)
	var topics [][]broker.SharePart
	for rest := f.parts(c.body.(*kmsg.ShareFetchRequest)); len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		topics, rest = append(topics, rest[:n]), rest[n:]
	}
	moved := leadersNamed{image: c.session.protocol.broker.Image()}
	out.buf = kbin.AppendCompactArrayLen(out.buf, len(topics))
	for _, parts := range topics {
		out.buf = kbin.AppendCompactArrayLen(append(out.buf, parts[0].Topic[:]...), len(parts))
		for i := range parts {
			f.encodePart(c, out, &parts[i], &moved)
		}
		out.buf = append(out.buf, 0)
	}
	out.buf = append(moved.appendEndpoints(out.buf, c.session), 0)
	if held := f.records.HeldBytes() + int64(len(out.buf)); held > smallRequestBytes {
		c.session.protocol.memory.Answered(&c.holding, c.session.conn, held)
	}
	out.send(c.turn, func() {
		f.records.Release()
		c.onSent()
	})
}

func appendOutcome(dst []byte, code int16, message *string) []byte {
	return kbin.AppendCompactNullableString(kbin.AppendInt16(dst, code), message)
}

func (f *shareFetched) encodePart(c *call, out *reply, part *broker.SharePart, moved *leadersNamed) {
	var ackErr error
	if at, ok := f.acks.index[part.SharePartition]; ok {
		ackErr = f.acks.parts[at].Err
	}
	fetchCode, fetchMessage := c.answerTo(part.Err)
	ackCode, ackMessage := c.answerTo(ackErr)
	leader, epoch := c.shareLeader(moved, part.SharePartition, cmp.Or(fetchCode, ackCode))
	dst := kbin.AppendInt32(out.buf, part.Partition)
	dst = appendOutcome(appendOutcome(dst, fetchCode, fetchMessage), ackCode, ackMessage)
	dst = append(kbin.AppendInt32(kbin.AppendInt32(dst, leader), epoch), 0)
	out.buf = appendBytesLen(dst, part.Bytes, true)
	for _, slice := range part.Batches {
		out.cut(slice, 0, 0)
	}
	dst = kbin.AppendCompactArrayLen(out.buf, len(part.Acquired))
	for _, a := range part.Acquired {
		dst = append(kbin.AppendInt16(kbin.AppendInt64(kbin.AppendInt64(dst, a.First), a.Last), a.Count), 0)
	}
	out.buf = append(dst, 0)
}
