package nativetest

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestProduce(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{},
		endedContextSendsNothing,
		oldTimestampDoesNotExpire,
		distantTimestampsShareBatch,
		negativeTimestampSparesBatch,
		appendTimeReplacesTimestamps,
		unusualHeadersAreStored,
		raisedLimitTakesEffect,
		errorAfterAppendIsNoDuplicate,
		rejectedBatchKeepsOrder,
		producerOutlivesItsRecords,
		abandonedWaitFreesNothing,
		producerFollowsAddedPartitions,
		deletionFailsBufferedRecords,
		producerFollowsQuickRecreation,
		stragglerIsNoDuplicate,
	)
}

// A record whose context has already ended must not be sent.
func endedContextSendsNothing(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{})
	f.wantErr(p.ProduceAsync(f.within(0), f.numbered(0), nil), context.DeadlineExceeded)
	f.check(p.Flush(f.ctx))
	f.wantLog()
}

// The delivery timeout must count from the call, and not from the record's own timestamp.
func oldTimestampDoesNotExpire(f *fixture) {
	f.create(1)
	p, r := f.producer(client.ProducerConfig{}), f.numbered(0)
	r.Timestamp = time.Now().Add(-24 * time.Hour)
	f.loseResponses(wire.KindProduce, 2)
	_, err := p.Produce(f.ctx, r)
	f.check(err)
	f.wantLog(0)
}

// Timestamps of one batch that lie decades apart, in either order, must keep their values.
func distantTimestampsShareBatch(f *fixture) {
	f.create(1, "retention.ms=-1")
	p, now := f.producer(client.ProducerConfig{Linger: time.Minute}), time.Now().UnixMilli()
	want := []int64{now - 1<<33, now, 0, 1, now - 1<<31}
	for _, millis := range want {
		f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.name, Timestamp: time.UnixMilli(millis)}, nil))
	}
	f.check(p.Flush(f.ctx))
	for i, r := range f.read(f.consumer(client.ConsumerConfig{}), len(want)) {
		if r.Timestamp.UnixMilli() != want[i] {
			f.Errorf("record %d has timestamp %d, want %d", i, r.Timestamp.UnixMilli(), want[i])
		}
	}
}

// A record from before 1970 must be stored or rejected alone, and not fail the others of its batch.
func negativeTimestampSparesBatch(f *fixture) {
	f.create(1)
	p, old := f.producer(client.ProducerConfig{Linger: time.Minute}), f.numbered(1)
	old.Timestamp = time.UnixMilli(-5000)
	f.send(p, 0, 1)
	_ = p.ProduceAsync(f.ctx, old, func(client.Result, error) {})
	f.send(p, 2, 3)
	f.check(p.Flush(f.ctx))
}

// On a topic with the broker's timestamps, every record of a batch must carry that time, also when compressed.
func appendTimeReplacesTimestamps(f *fixture) {
	f.create(1, "message.timestamp.type=LogAppendTime")
	p, before := f.producer(client.ProducerConfig{Linger: time.Minute, Compression: "zstd"}), time.Now().Add(-time.Hour)
	for n := range 3 {
		f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.name, Value: make([]byte, 500), Timestamp: time.UnixMilli(int64(n) * 1000)}, nil))
	}
	f.check(p.Flush(f.ctx))
	records := f.read(f.consumer(client.ConsumerConfig{}), 3)
	for _, r := range records {
		if !r.AppendTime || r.Timestamp.Before(before) || !r.Timestamp.Equal(records[0].Timestamp) {
			f.Errorf("offset %d has timestamp %v, AppendTime %t", r.Offset, r.Timestamp, r.AppendTime)
		}
	}
}

// Headers with a nil, empty or repeated key must be stored in order, and not fail their batch.
func unusualHeadersAreStored(f *fixture) {
	f.create(1)
	headers := []client.Header{{Value: []byte("a")}, {Key: []byte{}}, {Key: []byte("k"), Value: []byte("1")}, {Key: []byte("k"), Value: []byte("2")}}
	_, err := f.producer(client.ProducerConfig{}).Produce(f.ctx, client.Record{Topic: f.name, Headers: headers})
	f.check(err)
	got := f.read(f.consumer(client.ConsumerConfig{}), 1)[0].Headers
	if !slices.EqualFunc(got, headers, func(a, b client.Header) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) }) {
		f.Errorf("got headers %q", got)
	}
}

func (f *fixture) setBatchLimit(bytes int) {
	f.Helper()
	_, err := f.admin().AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: new(strconv.Itoa(bytes))}}, f.name)
	f.check(err)
	f.await("the new limit", func() bool {
		topic, err := f.DescribeTopic(f.ctx, f.name)
		return err == nil && topic.MaxBatchBytes == bytes
	})
}

// A raised limit must reach a running producer.
func raisedLimitTakesEffect(f *fixture) {
	f.create(1, "max.message.bytes=1000")
	p, large := f.producer(client.ProducerConfig{}), client.Record{Topic: f.name, Value: make([]byte, 2000)}
	_, err := p.Produce(f.ctx, large)
	f.wantErr(err, client.ErrTooLarge)
	f.setBatchLimit(5000)
	_, err = p.Produce(f.ctx, large)
	f.check(err)
}

// A batch that the broker stored but answered with a retriable error must be stored once, at the reported offsets.
func errorAfterAppendIsNoDuplicate(f *fixture) {
	f.create(1)
	var responses atomic.Int64
	f.setRule(func(p *frame) bool {
		if p.request || p.Kind != wire.KindProduce || responses.Add(1)%7 != 3 {
			return true
		}
		p.reject(wire.CodeNotEnoughReplicas)
		return false
	})
	p := f.producer(client.ProducerConfig{BatchBytes: 1})
	for n := range 30 {
		f.check(p.ProduceAsync(f.ctx, f.numbered(n), func(result client.Result, err error) {
			if err != nil || result.Offset != int64(n) {
				f.Errorf("record %d: %+v, %v", n, result, err)
			}
		}))
	}
	f.check(p.Flush(f.ctx))
	f.wantLog(span(0, 30)...)
}

// A batch that a broker turned away must not be overtaken by the later ones in flight, whatever the error.
func rejectedBatchKeepsOrder(f *fixture) {
	f.create(1)
	codes := []wire.Code{wire.CodeNotLeader, wire.CodeStorage, wire.CodeTimedOut, wire.CodeUnknownTopicID}
	var requests atomic.Int64
	f.setRule(func(p *frame) bool {
		if !p.request || p.Kind != wire.KindProduce {
			return true
		}
		n := requests.Add(1)
		if n%9 == 1 {
			p.reject(codes[n%4])
		}
		return n%9 != 1
	})
	p := f.producer(client.ProducerConfig{BatchBytes: 1})
	f.send(p, 0, 30)
	f.check(p.Flush(f.ctx))
	f.wantLog(span(0, 30)...)
}

// A producer must go on after all of its records have been deleted from the log.
func producerOutlivesItsRecords(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 5)
	f.check(p.Flush(f.ctx))
	f.trim(5)
	f.send(p, 5, 10)
	f.check(p.Flush(f.ctx))
	f.wantLog(span(5, 10)...)
}

// A caller that gives up waiting for buffer space must not leave the buffer smaller or the others asleep.
func abandonedWaitFreesNothing(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{BufferBytes: 100})
	_, release := f.holdResponses(wire.KindProduce)
	defer release()
	f.send(p, 0, 2)
	waiting := inBackground(func() error { return p.ProduceAsync(f.ctx, f.numbered(2), nil) })
	f.wantErr(p.ProduceAsync(f.within(20*time.Millisecond), f.numbered(9), nil), context.DeadlineExceeded)
	f.wantErr(p.Flush(f.within(20*time.Millisecond)), context.DeadlineExceeded)
	release()
	f.check(f.receive(waiting))
	f.send(p, 3, 6)
	f.check(p.Flush(f.ctx))
	f.wantLog(span(0, 6)...)
}

// Keys must be spread over added partitions without a new producer.
func producerFollowsAddedPartitions(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 1)
	_, err := f.admin().UpdatePartitions(f.ctx, 2, f.name)
	f.check(err)
	n := 0
	f.await("a record in the new partition", func() bool {
		n++
		result, err := p.Produce(f.ctx, f.numbered(n))
		f.check(err)
		return result.Partition == 1
	})
}

// Buffered records of a deleted topic must fail with that cause, and not wait for the delivery timeout.
func deletionFailsBufferedRecords(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{Linger: time.Minute})
	f.send(p, 0, 3)
	f.deleteTopic()
	f.wantErr(p.Flush(f.ctx), client.ErrUnknownTopic)
}

// A producer must not get stuck when its topic is deleted and created again in quick succession.
func producerFollowsQuickRecreation(f *fixture) {
	f.create(1)
	p, admin, other := f.producer(client.ProducerConfig{BatchBytes: 1}), f.admin(), f.another(client.Config{})
	for n := range 4 {
		f.send(p, 100, 110)
		_, err := admin.DeleteTopic(f.ctx, f.name)
		f.check(err)
		other.create(1)
		f.await("a record in the new topic", func() bool {
			_, err := p.Produce(f.ctx, f.numbered(n))
			if err != nil {
				f.wantErr(err, client.ErrUnknownTopic)
			}
			return err == nil
		})
	}
	f.wantLog(3)
}

// A batch that is stuck in an old connection and arrives long after its retry must not be stored again.
func stragglerIsNoDuplicate(f *fixture) {
	f.create(1)
	stragglers := make(chan *frame, 1)
	f.setRule(func(p *frame) bool {
		if p.Kind != wire.KindProduce {
			return true
		}
		f.heal()
		stragglers <- p
		p.link.cut()
		return false
	})
	p := f.producer(client.ProducerConfig{BatchBytes: 1})
	f.send(p, 0, 10)
	f.check(p.Flush(f.ctx))
	f.replay((<-stragglers).bytes)
	f.wantLog(span(0, 10)...)
}

// replay sends a Produce request on the client's connection, and waits for the broker's response.
func (f *fixture) replay(request []byte) {
	f.Helper()
	answered := make(chan error, 1)
	f.setRule(func(p *frame) bool {
		if p.request && p.Kind == wire.KindListOffsets {
			_, _ = p.link.broker.Write(request)
		}
		if p.Kind == wire.KindProduce {
			answered <- nil
		}
		return p.Kind != wire.KindProduce
	})
	_, err := f.Offsets(f.ctx, f.name, client.Latest())
	f.check(errors.Join(err, f.receive(answered)))
	f.heal()
}
