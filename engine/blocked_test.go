package engine

import (
	"errors"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// waitHookDisk calls during inside its next Wait.
type waitHookDisk struct {
	disk.Disk
	during func()
}

func (d *waitHookDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if during := d.during; during != nil {
		d.during = nil
		during()
	}
	return d.Disk.Wait(finished, timeout)
}

func TestWatchdogRejectsAppendsOfBlockedShard(t *testing.T) {
	r := newDisksRig(t, 2, 0)
	r.tail = buffer.NewPool("tail", 1<<20)
	r.start()
	hung := r.openLogs(1)[0]
	r.mustWrite(hung)
	s, e := hung.shard, hung.engine
	send := func() *produced {
		p := groupOf(1, 20<<10, hung)
		e.Append(&p.AppendGroup)
		return p
	}
	r.disks[hung.Disk()].AddFault(crash.Fault{Kind: disk.Write, Effect: crash.Hang})
	var waiting *produced
	for range 60 {
		waiting = send()
	}
	r.run(time.Second)
	var queued *produced
	tick := func() { e.shedBlocked(e.checkStalls(make([]time.Duration, 2))) }
	r.now += SlowAfter
	if tick(); waiting.consumed != 0 {
		t.Fatal("the watchdog used a shard outside a Wait")
	}
	s.disk = &waitHookDisk{s.disk, func() {
		queued = send()
		tick()
	}}
	if err := s.waitForDisk(0); err != nil {
		t.Fatal(err)
	}
	for _, p := range []*produced{waiting, queued} {
		if p.consumed != 1 || !errors.Is(p.Appends[0].Err, errDiskStalled) {
			t.Fatalf("consumed %d times, error %v", p.consumed, p.Appends[0].Err)
		}
	}
	if s.counters.device.times.Load() != 1 {
		t.Error("the stall was not reported")
	}
	r.disks[hung.Disk()].ClearFaults()
	r.run(3 * time.Second)
	if r.mustWrite(hung); queued.answered != 1 {
		t.Errorf("%d responses to a rejected append", queued.answered)
	}
	r.close()
}

func TestBlockedShardKeepsOnlyAppendsThatFollowAMove(t *testing.T) {
	r := newRig(t)
	r.tune = func(o *Options) { o.Shards = 1 }
	r.start()
	logs := r.openLogs(3)
	s := logs[0].shard
	move := &moving{log: logs[0], to: s}
	s.inbox.send(message{moving: move})
	both, later, unrelated := groupOf(1, 10, logs[1], logs[0]), groupOf(2, 10, logs[1]), groupOf(3, 10, logs[2])
	for _, p := range []*produced{both, later, unrelated} {
		s.engine.Append(&p.AppendGroup)
	}
	if s.shedAppends(); both.consumed+later.consumed != 0 || !errors.Is(unrelated.Appends[0].Err, errDiskStalled) {
		t.Fatalf("%d kept groups consumed; the unrelated one: %v", both.consumed+later.consumed, unrelated.Appends[0].Err)
	}
	s.inbox.send(message{moved: move})
	if r.pass(time.Second); both.answered != 1 || later.Appends[0].BaseOffset != 1 {
		t.Errorf("%d responses; the later append has offset %d", both.answered, later.Appends[0].BaseOffset)
	}
	r.close()
}
