package nativetest

import (
	"context"
	"strings"
	"testing"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestWorkerResults(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(), rejectedResultIsRetried, panicsOfFlushAndOnErrorEndWork)
}

// A result that the broker turns away with a temporary error must be sent again while the job is locked.
func rejectedResultIsRetried(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	f.setRule(func(p *frame) bool {
		if p.Kind == wire.KindAcknowledge {
			f.heal()
			p.reject(wire.CodeUnavailable)
		}
		return p.Kind != wire.KindAcknowledge
	})
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	config := client.WorkerConfig{Group: f.name, Topics: []string{f.name}, OnError: func(err error) { f.Error(err) }}
	f.check(f.Work(ctx, config, func(context.Context, client.Job) error {
		stop()
		return nil
	}))
}

// A Flush that panics must end Work with an error and leave the job in the queue, also if OnError panics too.
func panicsOfFlushAndOnErrorEndWork(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	config := client.WorkerConfig{
		Group: f.name, Topics: []string{f.name},
		Flush:   func() error { panic("in Flush") },
		OnError: func(error) { panic("in OnError") },
	}
	err := f.Work(f.ctx, config, func(context.Context, client.Job) error { panic("in the handler") })
	if err == nil || !strings.Contains(err.Error(), "in Flush") {
		f.Fatalf("Work returned %v", err)
	}
	if got := f.workOff(1); len(got) != 1 {
		f.Fatalf("ran jobs %v", got)
	}
}
