package engine

import (
	"testing"
	"time"

	"ringlog/engine/disk/crash"
)

func TestFilesAreClosedWhenFewerAreAllowed(t *testing.T) {
	r, allowed := newRig(t), 0
	r.tune = func(o *Options) { o.FilesOpenAllowed = func() int { return allowed } }
	r.on(crash.New(crash.Options{Seed: 1}))
	r.start()
	logs := r.openLogs(40)
	write := func() int64 {
		for _, r.log = range logs {
			p := r.submit(batchOf(1, 1, 100, 1))
			if r.settle(); p.answered == 0 {
				r.pass(time.Second)
			}
			if p.answered != 1 || p.Appends[0].Err != nil {
				t.Fatalf("%s: %+v", r.log.label, p)
			}
		}
		return r.step.Metrics().FilesOpen
	}
	if open := write(); open != 40 {
		t.Fatalf("%d files are open", open)
	}
	allowed = 20
	if r.pass(12 * time.Second); r.step.Metrics().FilesOpen > 20 {
		t.Errorf("%d files stay open on an idle shard", r.step.Metrics().FilesOpen)
	}
	if open := write(); open > 20 {
		t.Errorf("%d files are open after appends", open)
	}
	allowed = 0
	if open := write(); open != 40 {
		t.Errorf("%d files are open without a limit", open)
	}
	r.close()
}
