package engine

import (
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// pollHookDisk calls duringWait in each Wait.
type pollHookDisk struct {
	disk.Disk
	duringWait func()
}

func (d *pollHookDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	d.duringWait()
	return d.Disk.Wait(finished, timeout)
}

// A busy turn polls the disk twice. The write policy would take a completion without its time for the device's latency.
func TestSecondPollOfATurnIsTimed(t *testing.T) {
	const poll = time.Millisecond
	r, d := newRig(t), &pollHookDisk{Disk: crash.New(crash.Options{Seed: 1}), duringWait: func() {}}
	r.opened = func() (disk.Disk, error) { return d, nil }
	r.tune = func(o *Options) { o.JournalBytes = 2 << 20 }
	r.start()
	r.open()
	s := r.step.shards[0]
	d.duringWait = func() {
		r.now += poll
		r.submit(batchOf(1, 1, 100, 1))
	}
	const turns = 50
	for range turns {
		if err := r.step.Turn(); err != nil || s.now != r.now {
			t.Fatalf("operations that completed at %v were timed at %v (%v)", r.now, s.now, err)
		}
	}
	if r.now <= turns*poll {
		t.Error("no turn polled twice")
	}
	d.duringWait = func() {}
	r.settle()
}
