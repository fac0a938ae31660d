package nativetest

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestClosing(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		clientCloseEndsCalls,
		produceRacesWithClose,
		closeKeepsDeadlineInSilence,
		closeOutlastsStuckCallback,
		callbackClosesClient,
	)
}

// Closing the client must end the calls that wait on it, and later calls must fail at once.
func clientCloseEndsCalls(f *fixture) {
	f.create(1)
	p, c := f.producer(client.ProducerConfig{}), f.member(client.ConsumerConfig{})
	f.awaitShares(1, c)
	held, release := f.holdResponses(wire.KindListOffsets)
	defer release()
	calls := []<-chan error{
		inBackground(func() error {
			_, err := c.Poll(f.ctx)
			return err
		}),
		inBackground(func() error {
			_, err := f.Offsets(f.ctx, f.name, client.Latest())
			return err
		}),
		inBackground(func() error {
			return f.Work(f.ctx, client.WorkerConfig{Group: f.name + "-queue", Topics: []string{f.name}}, func(context.Context, client.Job) error { return nil })
		}),
	}
	f.await("the calls", func() bool { return held.Load() > 0 && f.requests[wire.KindExchange].Load() > 0 })
	f.Close()
	for _, call := range calls {
		f.wantErr(f.receive(call), client.ErrClosed)
	}
	_, err := p.Produce(f.ctx, f.numbered(0))
	f.wantErr(err, client.ErrClosed)
	_, err = f.NewProducer(f.ctx, client.ProducerConfig{})
	f.wantErr(err, client.ErrClosed)
}

// Records that race with Close must each be rejected or get one callback, and those that succeed must be stored.
func produceRacesWithClose(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{BufferBytes: 2000})
	var accepted, stored atomic.Int64
	var producing sync.WaitGroup
	for range 4 {
		producing.Go(func() {
			for p.ProduceAsync(f.ctx, f.numbered(0), func(_ client.Result, err error) {
				if err == nil {
					stored.Add(1)
				}
			}) == nil {
				accepted.Add(1)
			}
		})
	}
	f.await("some records", func() bool { return stored.Load() > 100 })
	other := inBackground(func() error { return p.Close(f.ctx) })
	f.check(errors.Join(p.Close(f.ctx), f.receive(other)))
	producing.Wait()
	f.check(p.Flush(f.ctx))
	ends, err := f.Offsets(f.ctx, f.name, client.Latest())
	if err != nil || ends[0] != accepted.Load() || ends[0] != stored.Load() {
		f.Errorf("%d accepted, %d acknowledged, the log ends at %v (%v)", accepted.Load(), stored.Load(), ends, err)
	}
}

// Close must keep its deadline when the broker has gone silent, and a second Close must not wait again.
func closeKeepsDeadlineInSilence(f *fixture) {
	f = f.another(client.Config{BrokerTimeout: time.Hour, RetryTimeout: time.Hour})
	f.create(1)
	f.store(0, 0, 2)
	p, c := f.transactional(), f.member(client.ConsumerConfig{MaxPollRecords: 1})
	f.wantNext(c, 0, 1)
	f.setRule(func(*frame) bool { return false })
	f.send(p, 2, 3)
	for _, closeWithin := range []func(context.Context) error{p.Close, c.Close} {
		if f.receive(inBackground(func() error { return closeWithin(f.within(200 * time.Millisecond)) })) == nil {
			f.Error("Close reported no failure")
		}
		_ = f.receive(inBackground(func() error { return closeWithin(context.Background()) }))
	}
}

// Close must keep its deadline although a callback does not return.
func closeOutlastsStuckCallback(f *fixture) {
	f.create(1)
	p, stuck := f.producer(client.ProducerConfig{}), make(chan struct{})
	defer close(stuck)
	f.check(p.ProduceAsync(f.ctx, f.numbered(0), func(client.Result, error) { <-stuck }))
	f.wantErr(f.receive(inBackground(func() error { return p.Close(f.within(200 * time.Millisecond)) })), context.DeadlineExceeded)
}

// A callback that closes the client, as after a fatal error, must not wait for itself.
func callbackClosesClient(f *fixture) {
	f.create(1)
	closed := make(chan error, 1)
	f.check(f.producer(client.ProducerConfig{}).ProduceAsync(f.ctx, f.numbered(0), func(_ client.Result, err error) {
		f.Close()
		closed <- err
	}))
	f.check(f.receive(closed))
}

func TestLeaks(t *testing.T) {
	run(t, quickGroups(), nothingOutlivesClose)
}

// No goroutine or connection must outlive Close, also after compressed reads, canceled calls and failed constructors.
func nothingOutlivesClose(f *fixture) {
	f.create(1)
	for n, codec := range []string{"zstd", "gzip", "lz4"} {
		p, c := f.producer(client.ProducerConfig{Compression: codec}), f.member(client.ConsumerConfig{})
		r := f.numbered(n)
		r.Key = make([]byte, 5000)
		f.check(p.ProduceAsync(f.ctx, r, nil))
		f.wantNext(c, n)
		f.pollBriefly(c)
		f.cutAll()
		_, err := f.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{"missing"}, TopicPattern: "a"})
		f.wantErr(err, client.ErrUnknownTopic)
		f.check(errors.Join(p.Close(f.ctx), c.Commit(f.ctx), c.Close(f.ctx)))
	}
	f.Close()
	stacks := make([]byte, 4<<20)
	f.await("the end of all goroutines and connections", func() bool {
		for range f.links.Range {
			return false
		}
		return !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("ringlog/client."))
	})
}
