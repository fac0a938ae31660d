package client

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// offlineWorker has one partition on "broker", and no goroutines.
func offlineWorker(t *testing.T, config WorkerConfig) (w *worker, disconnect context.CancelFunc) {
	c := &Client{config: Config{BrokerTimeout: time.Second}}
	c.log.out = slog.New(slog.DiscardHandler)
	config.Concurrency = 1
	w = &worker{client: c, config: config, conns: new(pool), flushing: newWaitLock(), budget: newBudget(&config), leaders: 2}
	w.feeds = map[string]*jobFeed{"broker": {worker: w, partitions: []wire.Partition{{}}}}
	w.conns.ctx, disconnect = context.WithCancel(t.Context())
	w.stopping, w.stop = context.WithCancelCause(t.Context())
	w.handling = t.Context()
	return w, disconnect
}

func TestWorkerLocksNoJobsWhileFlushHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume, reported, flushed := make(chan error), make(chan error), make(chan error)
		defer close(resume)
		w, disconnect := offlineWorker(t, WorkerConfig{Flush: func() error { return <-resume }, OnError: func(err error) { reported <- err }})
		hang := func() {
			go func() { flushed <- w.flush(time.Second) }()
			if err := <-reported; !errors.Is(err, ErrTimeout) || w.feeds["broker"].plan().jobs != 0 {
				t.Fatalf("reported %v, and wants %d jobs", err, w.feeds["broker"].plan().jobs)
			}
		}
		hang()
		resume <- nil
		if err := <-flushed; err != nil || w.feeds["broker"].plan().jobs != 1 {
			t.Fatalf("a slow Flush gave %v, and the worker wants %d jobs", err, w.feeds["broker"].plan().jobs)
		}
		hang()
		disconnect()
		if err := <-flushed; !errors.Is(err, ErrTimeout) || !errors.Is(w.failure, ErrTimeout) {
			t.Fatalf("a Flush that outlasts the worker gave %v, and Work gives %v", err, w.failure)
		}
	})
}

func TestFlushIsBoundLikeAHandler(t *testing.T) {
	for duration, want := range map[time.Duration]error{handlerGrace / 2: nil, 2 * handlerGrace: ErrTimeout} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := offlineWorker(t, WorkerConfig{Flush: func() error {
				pacing.Sleep(t.Context(), time.Second+duration)
				return nil
			}})
			var abort context.CancelFunc
			w.handling, abort = context.WithTimeout(t.Context(), time.Second)
			defer abort()
			if err := w.flush(time.Minute); !errors.Is(err, want) || !errors.Is(w.failure, want) {
				t.Errorf("a Flush that ends %v after StopTimeout gave %v, and Work gives %v", duration, err, w.failure)
			}
		})
	}
}

func TestWorkerLogsWhileOnErrorHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume, calls := make(chan struct{}), make(chan error, 3)
		w, _ := offlineWorker(t, WorkerConfig{OnError: func(err error) {
			calls <- err
			<-resume
		}})
		w.report(ErrUnavailable)
		w.report(ErrUnavailable)
		if logged := w.client.log.count.Load(); len(calls) != 1 || logged != 1 {
			t.Fatalf("%d calls and %d warnings, want one of each", len(calls), logged)
		}
		close(resume)
		synctest.Wait()
		w.report(ErrUnavailable)
		if len(calls) != 2 {
			t.Fatal("OnError is not called again after it has returned")
		}
	})
}
