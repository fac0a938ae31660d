package nativetest

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestProduceRetries(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{},
		codecOverheadFitsSmallLimit,
		loweredLimitSplitsBatch,
		rejectedBatchIsSplit,
		splitFailsOnlyLargeRecord,
		rejectedRetryStaysAmbiguous,
		deletionAfterLostResponseStaysAmbiguous,
		damagedBatchIsResent,
		producerIDIsRenewedForNewCluster,
		producerIDIsRenewedForNewTopic,
		lateRecordGetsItsOwnTimeout,
		gapInTransactionIsNamed,
		closeEndsWaitForMetadata,
	)
}

// A codec's framing must not push a batch of incompressible records over a small limit.
func codecOverheadFitsSmallLimit(f *fixture) {
	f.create(1, "max.message.bytes=256")
	random := rand.NewChaCha8([32]byte{})
	for _, codec := range []string{"gzip", "snappy", "lz4", "zstd"} {
		p := f.producer(client.ProducerConfig{Compression: codec, Linger: time.Minute})
		for size := 50; size <= 185; size += 9 {
			value := make([]byte, size)
			_, _ = random.Read(value)
			f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.name, Value: value}, nil))
		}
		if err := p.Flush(f.ctx); err != nil {
			f.Errorf("%s: %v", codec, err)
		}
	}
}

// Small records must not fail as too large because the limit fell below the size of their buffered batch.
func loweredLimitSplitsBatch(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{Linger: time.Minute, Compression: "lz4"})
	stamp, completed := time.UnixMilli(1_700_000_000_000), 0
	for n := range 500 {
		r := f.numbered(n)
		r.Timestamp, r.Headers = stamp.Add(time.Duration(n)*time.Second), []client.Header{{Key: []byte("n"), Value: r.Value}}
		f.check(p.ProduceAsync(f.ctx, r, func(result client.Result, err error) {
			if err != nil || result.Offset != int64(n) || completed != n {
				f.Errorf("callback %d is that of record %d, with %v and %v", completed, n, result, err)
			}
			completed++
		}))
	}
	f.setBatchLimit(1000)
	f.check(p.Flush(f.ctx))
	if completed != 500 {
		f.Fatalf("Flush returned after %d callbacks", completed)
	}
	c := f.consumer(client.ConsumerConfig{})
	for n := 0; n < completed; {
		records, err := c.Poll(f.ctx)
		f.check(err)
		for _, r := range records {
			if len(r.Headers) != 1 || !bytes.Equal(r.Headers[0].Value, f.numbered(n).Value) || r.Timestamp.Sub(stamp) != time.Duration(n)*time.Second {
				f.Fatalf("record %d is %+v", n, r)
			}
			n++
		}
	}
	f.wantLog(span(0, 500)...)
}

// The parts of a batch that the broker has rejected must keep their sequence numbers, which a transaction cannot restart.
func rejectedBatchIsSplit(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{TransactionalID: f.name, TransactionTimeout: 5 * time.Minute, Linger: time.Minute, BatchBytes: 4000})
	f.setRule(func(p *frame) bool {
		tooLarge := p.request && p.Kind == wire.KindProduce && len(p.bytes) > 1000
		if tooLarge {
			p.reject(wire.CodeTooLarge)
		}
		return !tooLarge
	})
	f.send(p, 0, 500)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(span(0, 500)...)
}

// A record that exceeds a lowered limit must fail alone, and each call of Produce must get its own result.
func splitFailsOnlyLargeRecord(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{Linger: time.Minute})
	var results []<-chan error
	for n := range 4 {
		r, before := f.numbered(n), f.Stats().BufferedBytes
		if n == 3 {
			r.Key = make([]byte, 2000)
		}
		results = append(results, inBackground(func() error {
			result, err := p.Produce(f.ctx, r)
			if err == nil && result.Offset != int64(n) {
				f.Errorf("record %d has offset %d", n, result.Offset)
			}
			return err
		}))
		f.await("the record", func() bool { return f.Stats().BufferedBytes > before })
	}
	f.send(p, 4, 6)
	f.setBatchLimit(1000)
	f.check(p.Flush(f.ctx))
	f.wantErr(f.receive(results[3]), client.ErrTooLarge)
	for _, result := range results[:3] {
		f.check(f.receive(result))
	}
	f.wantLog(0, 1, 2, 4, 5)
	if buffered := f.Stats().BufferedBytes; buffered != 0 {
		f.Errorf("%d bytes are still counted as buffered", buffered)
	}
}

// failAfterLostResponse has the records 0 and 1 stored without a response, and checks their error after a change.
func (f *fixture) failAfterLostResponse(cause error, change func()) {
	f.Helper()
	f.create(1)
	p := f.producer(client.ProducerConfig{Linger: time.Minute})
	held, release := f.holdResponses(wire.KindProduce)
	defer release()
	for n := range 2 {
		r := f.numbered(n)
		r.Key = make([]byte, 800)
		f.check(p.ProduceAsync(f.ctx, r, nil))
	}
	result := inBackground(func() error { return p.Flush(f.ctx) })
	f.await("the first attempt", func() bool { return held.Load() >= 1 })
	change()
	f.cutAll()
	if err := f.receive(result); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, cause) || !strings.Contains(err.Error(), "may have stored") {
		f.Errorf("the records were stored, but their error is: %v", err)
	}
	f.heal()
}

// A record that may be stored must not get an error that promises it is not, nor be stored again in a smaller batch.
func rejectedRetryStaysAmbiguous(f *fixture) {
	f.failAfterLostResponse(client.ErrTooLarge, func() {
		f.setBatchLimit(1000)
		f.heal()
	})
	f.wantLog(0, 1)
	for suffix, code := range map[string]wire.Code{"-invalid": wire.CodeInvalidRecord, "-unknown": wire.CodeUnknownTopic} {
		f.sibling(suffix).failAfterLostResponse(code, func() { f.rejectRequests(wire.KindProduce, code) })
	}
}

// Consumers may have read a record before its topic was deleted.
func deletionAfterLostResponseStaysAmbiguous(f *fixture) {
	f.failAfterLostResponse(client.ErrUnknownTopic, f.deleteTopic)
}

// A batch that was damaged on its way to the broker must be sent again.
func damagedBatchIsResent(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{})
	f.setRule(func(p *frame) bool {
		if p.request && p.Kind == wire.KindProduce {
			p.bytes[bytes.LastIndex(p.bytes, []byte("12345"))] ^= 1
			f.heal()
		}
		return true
	})
	_, err := p.Produce(f.ctx, f.numbered(12345))
	f.check(err)
	f.wantLog(12345)
}

// A producer that outlives its cluster must not share its ID with a new one, whose records would pass as duplicates.
// The client and the broker each prevent that, because the other one may be older.
func producerIDIsRenewedForNewCluster(f *fixture) {
	first, second := servertest.Start(f, servertest.Options{}), servertest.Start(f, servertest.Options{})
	old, fresh := f.another(client.Config{Brokers: first.NativeAddrs()}), f.another(client.Config{Brokers: second.NativeAddrs()})
	var issued atomic.Int64
	old.setRule(func(p *frame) bool {
		var response wire.Producer
		if !p.request && p.Kind == wire.KindInitProducer && new(wire.Codec).Decode(p.bytes[wire.HeaderBytes:], &response) == nil {
			issued.Add(1)
			if response.ID < 1<<24 {
				f.Errorf("a new broker has issued ID %d, and not started at a random one", response.ID)
			}
		}
		return true
	})
	survivor := old.producer(client.ProducerConfig{})
	old.setDialRule(func(context.Context, string) (string, error) { return second.NativeAddrs()[0], nil })
	first.Stop()
	fresh.create(1)
	for n, p := range []*client.Producer{survivor, fresh.producer(client.ProducerConfig{})} {
		_, err := p.Produce(f.ctx, f.numbered(n))
		f.check(err)
	}
	fresh.wantLog(0, 1)
	if issued.Load() < 2 {
		f.Error("the producer has kept its ID")
	}
}

// A topic that has a new ID may be the only sign of a new cluster with the old cluster ID.
func producerIDIsRenewedForNewTopic(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	for n := range 2 {
		f.create(1)
		_, err := p.Produce(f.ctx, f.numbered(n))
		f.check(err)
		f.deleteTopic()
	}
	if requests := f.requests[wire.KindInitProducer].Load(); requests != 2 {
		f.Errorf("the producer has asked for %d IDs, want 2", requests)
	}
}

// A record that was sent after one that has expired must be retried until its own deadline, and be stored once.
func lateRecordGetsItsOwnTimeout(f *fixture) {
	const timeout = 4 * time.Second
	var running sync.WaitGroup
	defer running.Wait()
	for suffix, losesRequests := range map[string]bool{"-requests": true, "-responses": false} {
		f := f.sibling(suffix).another(client.Config{})
		f.create(1)
		p := f.producer(client.ProducerConfig{DeliveryTimeout: timeout})
		_, _ = p.Produce(f.ctx, f.numbered(0)) // lets the next batches be pipelined; a busy machine may time it out
		f.setRule(func(p *frame) bool { return p.Kind != wire.KindProduce || p.request != losesRequests })
		f.check(p.ProduceAsync(f.ctx, f.numbered(1), func(client.Result, error) {
			f.heal()
			f.cutAll()
		}))
		running.Go(func() {
			<-time.After(timeout * 3 / 4)
			began := time.Now()
			_, err := p.Produce(f.ctx, f.numbered(2))
			if took := time.Since(began); err != nil && took < timeout {
				f.Errorf("with lost%s, the record failed after %v of %v: %v", suffix, took, timeout, err)
			}
			if ends, _ := f.admin().ListEndOffsets(f.ctx, f.name); ends[f.name][0].Offset > 3 {
				f.Errorf("with lost%s, the log has a duplicate", suffix)
			}
		})
	}
}

// A record that follows a failed one in a transaction must get an error that says what to do.
func gapInTransactionIsNamed(f *fixture) {
	f.create(1)
	p := f.transactional()
	_, err := p.Produce(f.ctx, f.numbered(0))
	f.check(err)
	f.rejectRequests(wire.KindProduce, wire.CodeInvalidRecord)
	_, err = p.Produce(f.ctx, f.numbered(1))
	f.wantErr(err, client.ErrInvalidRecord)
	f.heal()
	_, err = p.Produce(f.ctx, f.numbered(2))
	f.wantErr(err, client.ErrTransactionState)
	f.check(p.AbortTransaction(f.ctx))
	f.send(p, 3, 4)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(3)
}

// Close must end a call that waits for the metadata of a new topic.
func closeEndsWaitForMetadata(f *fixture) {
	f = f.another(client.Config{RetryTimeout: time.Hour})
	p := f.producer(client.ProducerConfig{})
	rejected := f.rejectRequests(wire.KindMetadata, wire.CodeUnavailable)
	waiting := inBackground(func() error { return p.ProduceAsync(f.ctx, f.numbered(0), nil) })
	f.await("the lookup", func() bool { return rejected.Load() > 0 })
	f.check(p.Close(f.ctx))
	f.wantErr(f.receive(waiting), client.ErrClosed)
}
