package gateway

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/extension"
	"ringlog/meta"
	"ringlog/record"
)

// cancelingConn ends a request when it is evicted.
type cancelingConn context.CancelCauseFunc

func (c cancelingConn) Close(reason error) { c(reason) }

func TestStalledReadersOfLargeRecordsDoNotStarveUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := simulatedBroker(t)
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		g := New(Options{Broker: b, Memory: admission.New(32 << 20), Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		_, err := g.Local().Append(t.Context(), "orders", 0, extension.Record{Headers: make([]record.Header, 400_000)})
		mustSucceed(t, err)
		var readers sync.WaitGroup
		defer readers.Wait()
		all, stop := context.WithCancel(t.Context())
		defer stop()
		connect := func() (context.Context, *session) {
			ctx, cancel := context.WithCancelCause(all)
			return ctx, &session{g: g, conn: cancelingConn(cancel)}
		}
		served := make(chan error, 16)
		for range cap(served) {
			ctx, s := connect()
			readers.Go(func() {
				served <- s.Read(ctx, extension.ReadRequest{Topic: "orders", Wait: time.Hour}, func(extension.Page) error { <-ctx.Done(); return nil })
			})
		}
		for range 2 { // by now, each reader knows how much it needs
			mustSucceed(t, <-served)
		}
		for range 2 {
			ctx, s := connect()
			release, err := s.Reserve(ctx, 1<<20)
			release()
			mustSucceed(t, err)
		}
	})
}

func TestLettersAreUnavailableUntilThisBrokerKnowsTheirSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := brokertest.NewController()
		b := simulatedBrokerWith(t, brokertest.Options{Controller: controller, CheckCopy: func(_, _ string) error { return nil }})
		_, err := controller.Propose(t.Context(), meta.RaiseLevel{Level: meta.LevelMax})
		mustSucceed(t, err)
		brokertest.CreateTopic(t, b, "dlq.jobs", 1, map[string]string{"errors.deadletterqueue.group.enable": "true"})
		g := New(Options{Broker: b, Memory: admission.New(32 << 20), Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		letter := extension.Record{Value: []byte("secret")}
		for name, value := range map[string]string{"topic": "jobs", "partition": "0", "offset": "0", "group": "g"} {
			letter.Headers = append(letter.Headers, record.Header{Key: []byte("__dlq.errors." + name), Value: []byte(value)})
		}
		expect := func(when string, want error) {
			if err := g.Local().Read(t.Context(), extension.ReadRequest{Topic: "dlq.jobs"}, func(extension.Page) error { return nil }); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", when, err, want)
			}
		}
		fetchJobs := func() error {
			return g.Local().(extension.Queues).FetchJobs(t.Context(), extension.JobRequest{Group: "g", Topic: "dlq.jobs", JobsMax: 1}, func(extension.Job) error { return nil })
		}
		mustSucceed(t, fetchJobs())
		controller.Fail(meta.ErrCopySourcesFull)
		_, err = g.Local().Append(t.Context(), "dlq.jobs", 0, letter)
		mustSucceed(t, err)
		expect("while proposals fail", extension.ErrUnavailable)
		controller.Fail(nil)
		expect("once they succeed", nil)
		g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
			response, err := g.serveFetch(ctx, request)
			response.Body.SourcesIndex++
			return response, err
		}
		expect("behind the leader's metadata", extension.ErrUnavailable)
		g.calls.lock.serve = func(ctx context.Context, request message[lockRequest]) (message[lockResult], error) {
			request.Body.AuthorizedIndex--
			return g.serveLock(ctx, request)
		}
		if err := fetchJobs(); !errors.Is(err, extension.ErrUnavailable) {
			t.Errorf("a worker behind the leader's metadata: %v", err)
		}
	})
}

func TestPagesWaitForADecompressor(t *testing.T) {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Codec: record.CodecSnappy})
	builder.Append(0, nil, make([]byte, 2<<20))
	batch, err := builder.Build()
	mustSucceed(t, err)
	only, done := admission.AwaitDecompressor(batch), make(chan error, 2)
	go func() { done <- new(pageDecoder).decode(message[fetchResult]{batches: [][]byte{batch}}) }()
	go func() { done <- new(letterPage).add(batch) }()
	for waiting := 0; waiting+len(done) < cap(done); runtime.Gosched() {
		var stacks strings.Builder
		mustSucceed(t, pprof.Lookup("goroutine").WriteTo(&stacks, 2))
		waiting = strings.Count(stacks.String(), "admission.AwaitDecompressor")
	}
	if len(done) > 0 {
		t.Errorf("%d pages were decoded without a decompressor", len(done))
	}
	only.Release()
	mustSucceed(t, <-done)
	mustSucceed(t, <-done)
}

func TestOutOfRangeNamesTheSideAndTheValidOffsets(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "a", "b", "c")
		_, err := h.log.Trim(h.ctx, "t", 0, 2)
		mustSucceed(t, err)
		for offset, want := range map[int64]string{
			1: "out_of_range: offset 1 of t-0 has been deleted; a read can start at offsets 2 to 3",
			4: "out_of_range: offset 4 of t-0 does not exist yet; a read can start at offsets 2 to 3",
		} {
			if _, err := h.readNext(h.log, offset); err == nil || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}
