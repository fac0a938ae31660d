package salvageadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/quotafetch"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/record"
)

const (
	retryPause     = 100 * time.Millisecond
	fetchBytesMax  = 4 << 20
	appendBytesMax = 512 << 10
)

var errWrongPartition = errors.New("the response is for a different partition")

// target is the partition that a replay writes to. It does not use the client's producer and consumer, which follow a
// topic by its name, hide sequence numbers and reject large records that fit when compressed.
type target struct {
	adminwire.SalvageTarget
	client    *kgo.Client
	partition int32
	patience  time.Duration
	leader    *kgo.Broker // nil: unknown

	producer *kmsg.InitProducerIDResponse // nil before the first append
	sequence int32
	builder  record.Builder
	// pending records are in builder, and acknowledged ones in the log.
	pending, acknowledged int64
	headers               []record.Header
}

func (t *target) String() string { return fmt.Sprintf("%s-%d", t.Topic, t.partition) }

// onLeader repeats a request until it succeeds, fails for good, or has taken the patience.
func (t *target) onLeader(ctx context.Context, request func(*kgo.Broker) error) error {
	for began := time.Now(); ; {
		err := t.findLeader(ctx)
		if err == nil {
			err = request(t.leader)
		}
		code, isKafka := errors.AsType[*kerr.Error](err)
		if err == nil || isKafka && !code.Retriable || time.Since(began) > t.patience {
			return err
		}
		if pacing.Sleep(ctx, retryPause) != nil {
			return ctx.Err()
		}
		t.leader = nil
	}
}

func (t *target) findLeader(ctx context.Context) error {
	if t.leader != nil {
		return nil
	}
	response, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: t.TopicID}}}).RequestWith(ctx, t.client)
	if err != nil {
		return err
	}
	for _, topic := range response.Topics {
		err = kerr.ErrorForCode(topic.ErrorCode)
		for _, p := range topic.Partitions {
			if p.Partition == t.partition && p.Leader >= 0 {
				t.leader = t.client.Broker(int(p.Leader))
				return nil
			}
		}
	}
	return cmp.Or[error](err, kerr.LeaderNotAvailable)
}

// offsetAt returns the first offset with a timestamp of at least millis, or -1. It also takes the special values of ListOffsets.
func (t *target) offsetAt(ctx context.Context, millis int64) (offset int64, err error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = t.partition, millis
	err = t.onLeader(ctx, func(leader *kgo.Broker) error {
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
		response, err := request.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return errWrongPartition
		}
		offset = response.Topics[0].Partitions[0].Offset
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
	return offset, err
}

// scan visits the batches from the first with a timestamp of at least millis up to the present high watermark.
func (t *target) scan(ctx context.Context, millis int64, progress func(done, total int64), visit func(record.Batch) error) error {
	const latest, earliest = -1, -2
	if millis < 0 {
		millis = earliest
	}
	end, err := t.offsetAt(ctx, latest)
	if err != nil {
		return err
	}
	first, err := t.offsetAt(ctx, millis)
	for offset := first; err == nil && 0 <= offset && offset < end; {
		progress(offset-first, end-first)
		var page []byte
		if page, err = t.fetch(ctx, offset); errors.Is(err, kerr.OffsetOutOfRange) {
			if start, startErr := t.offsetAt(ctx, earliest); startErr == nil && start > offset { // retention has passed it
				offset, err = start, nil
			}
		}
		for err == nil && len(page) > 0 {
			batch, rest, incomplete := record.Next(page)
			if incomplete != nil {
				break
			}
			page, offset, err = rest, batch.LastOffset()+1, visit(batch)
		}
	}
	return err
}

// fetch returns at least one whole batch that ends at or after offset.
func (t *target) fetch(ctx context.Context, offset int64) (page []byte, err error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = t.partition, offset, fetchBytesMax
	err = t.onLeader(ctx, func(leader *kgo.Broker) error {
		request := kmsg.NewPtrFetchRequest()
		request.MinBytes, request.MaxBytes, request.MaxWaitMillis = 1, fetchBytesMax, 1000
		request.Topics = []kmsg.FetchRequestTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		response, err := quotafetch.Do(ctx, leader.Request, request)
		if err != nil {
			return err
		}
		if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return cmp.Or(kerr.ErrorForCode(response.ErrorCode), errWrongPartition)
		}
		fetched := response.Topics[0].Partitions[0]
		if fetched.ErrorCode != 0 {
			return kerr.ErrorForCode(fetched.ErrorCode)
		}
		page = fetched.RecordBatches
		if batch, _, err := record.Next(page); err != nil || batch.LastOffset() < offset {
			return fmt.Errorf("the leader returns no batch at offset %d", offset)
		}
		return nil
	})
	return page, err
}

// add queues a record with its originHeader, after sending the pending ones if it does not fit into their batch.
func (t *target) add(ctx context.Context, r Record, originPrefix string) error {
	t.headers = t.headers[:0]
	headers := r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		if string(h.Key) != originHeader {
			t.headers = append(t.headers, h)
		}
	}
	t.headers = append(t.headers, record.Header{Key: []byte(originHeader), Value: fmt.Appendf(nil, "%s%d:%d", originPrefix, r.Batch.LeaderEpoch(), r.Offset)})
	bytes := len(r.Key) + len(r.Value)
	for _, h := range t.headers {
		bytes += len(h.Key) + len(h.Value) + 2 // two lengths
	}
	if t.pending > 0 && t.builder.PlainBytes()+bytes > min(t.BatchBytesMax/2, appendBytesMax) { // half leaves room for framing
		if err := t.flush(ctx); err != nil {
			return err
		}
	}
	if t.pending++; t.pending == 1 {
		t.builder.Reset(record.BuilderOptions{Codec: r.Batch.Codec()})
	}
	t.builder.Append(r.Timestamp, r.Key, r.Value, t.headers...)
	return nil
}

// flush appends the pending records with acks=all. The batch is idempotent, so a retry stores it once.
func (t *target) flush(ctx context.Context) error {
	if t.pending == 0 {
		return nil
	}
	if err := t.onLeader(ctx, func(leader *kgo.Broker) error { return t.produce(ctx, leader) }); err != nil {
		return fmt.Errorf("producing to %s: %w", t, err)
	}
	t.sequence = int32((int64(t.sequence) + t.pending) & math.MaxInt32)
	t.pending, t.acknowledged = 0, t.acknowledged+t.pending
	return nil
}

func (t *target) produce(ctx context.Context, leader *kgo.Broker) error {
	if t.producer == nil {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		if response.ErrorCode != 0 {
			return kerr.ErrorForCode(response.ErrorCode)
		}
		t.producer = response
	}
	t.builder.SetProducer(t.producer.ProducerID, t.producer.ProducerEpoch, t.sequence)
	batch, err := t.builder.Build()
	if err != nil {
		return err
	}
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(min(t.patience.Milliseconds(), math.MaxInt32))
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: t.partition, Records: batch}}}}
	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errWrongPartition
	}
	return rejected(response.Topics[0].Partitions[0].ErrorCode, response.Topics[0].Partitions[0].ErrorMessage)
}
