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
	tick := func() { e.shedBlocked(e.checkStalls([]time.Duration{SlowAfter, SlowAfter})) }
	r.now += SlowAfter
	if tick(); waiting.consumed != 0 {
		t.Fatal("the watchdog used a shard outside a Wait")
	}
	s.disk = &waitHookDisk{s.disk, func() {
		queued = send()
		if e.checkStalls(make([]time.Duration, 2)); s.device.slow {
			t.Error("the first tick after a pause reported a stall")
		}
		s.hosting.mu.Lock()
		if tick(); queued.consumed != 0 {
			t.Fatal("the watchdog used a shard during a visit")
		}
		s.hosting.mu.Unlock()
		began := s.now
		s.now = r.now
		if tick(); queued.consumed != 0 {
			t.Error("the watchdog used a shard whose Wait had just begun")
		}
		s.now = began
		since := s.counters.device.since.Swap(0)
		if e.shedBlocked(1 << hung.Disk()); queued.consumed != 0 {
			t.Error("the watchdog used a shard whose disk responds again")
		}
		s.counters.device.since.Store(since)
		var relayed, woken bool
		e.SetRelay(func(int, bool) bool { relayed = true; return false })
		s.inbox.wake = func() { woken = true }
		if tick(); !relayed || !woken {
			t.Errorf("responses relayed: %v, shard woken: %v", relayed, woken)
		}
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

func TestBlockedShardKeepsAppendsThatFollowAnArrival(t *testing.T) {
	r := newRig(t)
	r.start()
	l := r.openLogs(1)[0]
	l.shard.inbox.send(message{moved: &moving{log: l, to: l.shard}})
	p := groupOf(1, 10, l)
	l.engine.Append(&p.AppendGroup)
	if l.shard.shedAppends(); p.consumed != 0 {
		t.Error("the append overtook the arrival of its log")
	}
	if (keptLogs{l.id: true}).keep(&p.AppendGroup, l.shard.number+1) {
		t.Error("a group was kept because of another shard's log")
	}
	r.close()
}

func TestBlockedShardIgnoresRolesThatEndNoLeadership(t *testing.T) {
	follower, isolated := Role{Kind: RoleFollower}, Role{Kind: RoleLeader, Isolated: true}
	for name, l := range map[string]*Log{
		"still following": {replication: logReplication{role: follower, wanted: follower, pending: true}},
		"already taken":   {replication: logReplication{role: isolated, wanted: isolated}},
		"closed":          {replication: logReplication{wanted: follower, pending: true}, phase: phaseClosed, closeCause: ErrClosed},
	} {
		s := &shard{volume: new(volume)}
		s.initLists()
		s.logs.push(l)
		s.volume.life.Store(newVolumeLife(0))
		if l.shard, l.replica = s, new(aloneReplica); s.failAccepted() {
			t.Errorf("%s: appends would be rejected", name)
		}
	}
}
