package replication

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/engine/segment"
)

func TestDeleteRecordsWaitsForTheISR(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1", "a", "2"))
	r.hosts[3].isolated = true
	r.check(r.leader().engine.AdvanceStart(t.Context(), r.leader().log.ID(), 1))
	r.expectError(r.await(r.leader(), Wait{Start: 1}), replica.ErrTimedOut)
	r.hosts[3].isolated = false
	r.check(r.await(r.leader(), Wait{Start: 1}))
	if start := r.hosts[3].log.State().Start; start != 1 {
		t.Fatalf("the follower starts at %d", start)
	}
}

func TestResetSurvivesPowerLossAtEveryStep(t *testing.T) {
	for steps, finished := 0, false; !finished; steps++ {
		r := newRig(t, engine.LogConfig{}, nil)
		r.seed = uint64(steps)
		r.produce(plain("a", "0"))
		r.cut(3)
		r.produce(plain("a", "1"))
		r.produce(plain("a", "2", "a", "3"))
		start := int64(2 + steps%3) // at a batch, inside one, at the end
		r.check(r.leader().engine.AdvanceStart(t.Context(), r.leader().log.ID(), start))
		r.start(3)
		node := r.hosts[3].node
		r.until("the reset", func() bool { return node.metrics.Resets > 0 })
		for range steps {
			r.turn()
		}
		finished = !node.partitions[0].rewinding
		r.cut(3)
		r.start(3)
		r.produce(plain("a", "4"))
		if r.converge(); r.hosts[3].node.metrics.Repairs > 0 {
			t.Fatalf("the log was corrupt after %d steps", steps)
		}
	}
}

func TestAbsentReplicaDoesNotReviveDeletedKeys(t *testing.T) {
	r := newRig(t, engine.LogConfig{Compact: true, SegmentBytes: 4096, DirtyRatioMin: 0.01, TombstoneMillis: 1}, nil)
	churn := func() {
		for range 12 {
			r.produce(plain("filler", strings.Repeat("x", 1500)))
			r.pass(300 * time.Millisecond)
		}
	}
	r.produce(plain("deleted", "old"))
	r.produce(plain("kept", "1")) // compaction extends this batch past the end of broker 3
	r.cut(3)
	churn()
	r.produce(plain("deleted", ""))
	churn()
	if got := r.records(r.leader()); got[0] != "kept=1" || !slices.Contains(got, "deleted=") {
		t.Fatalf("the leader must compact and keep the tombstone: %.12q", got)
	}
	r.start(3)
	r.converge()
	for range 3 { // the leader first records how far all have compacted
		churn()
	}
	for _, h := range r.hosts[1:] {
		if got := r.records(h); got[0] != "kept=1" || slices.Contains(got, "deleted=") || h.node.metrics.Truncations > 0 {
			t.Errorf("broker %d has %.12q, %+v", h.id, got, h.node.metrics)
		}
	}
}

func TestThrottleLimitsCatchUpOnly(t *testing.T) {
	const rate, batchBytes, count = 200_000, 20_000, 100
	for side, settings := range map[string]Settings{"leader": {LeaderRate: rate}, "follower": {FollowerRate: rate}} {
		r := newRig(t, engine.LogConfig{}, map[string]string{side + ".replication.throttled.replicas": "0:1,0:2,0:3"})
		settings.LagMax = r.settings.LagMax
		r.settings = settings
		r.cut(3)
		for range count {
			r.produce(plain("a", strings.Repeat("x", batchBytes)))
		}
		if bytes := r.leader().node.metrics.ThrottledBytes; bytes > 0 {
			t.Errorf("%d bytes to an in-sync replica were throttled", bytes)
		}
		r.start(3)
		began := r.now
		r.until("the ISR", func() bool { return len(r.partition().ISR) == 3 })
		if got := batchBytes * count / (r.now - began).Seconds(); got < 0.9*rate || got > 1.1*rate {
			t.Errorf("%s throttle: %.0f bytes per second, want %d", side, got, rate)
		}
	}
}

func TestCopiedRecordsKeepTheirAge(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.cut(3)
	r.produce(plain("a", "1"))
	appended := r.millis()
	r.pass(10 * time.Second)
	r.start(3)
	r.converge()
	status, err := r.hosts[3].engine.Status(t.Context(), r.hosts[3].log.ID())
	r.check(err)
	if late := status.Segments[0].AppendedMillis - appended; late < -1000 || late > 1000 {
		t.Fatalf("the copy counts as appended %d ms later", late)
	}
}

func TestFailedReplicaIsRefilled(t *testing.T) {
	faults := map[string]func(r *rig, h *host, directory string){
		"missing": func(_ *rig, h *host, _ string) { h.disk = crash.New(crash.Options{}) },
		"corrupt manifest": func(r *rig, h *host, directory string) {
			r.check(h.disk.Corrupt(directory+segment.ManifestName, 40, 1))
		},
		"corrupt segment": func(r *rig, h *host, directory string) {
			r.check(h.disk.Corrupt(directory+segment.FileName(0, segment.LogSuffix), 200, 1))
		},
		"read errors": func(_ *rig, h *host, directory string) {
			h.disk.AddFault(crash.Fault{Kind: disk.Read, Path: directory + segment.FileName(0, segment.LogSuffix), Err: syscall.EIO})
		},
		"unreadable manifest": func(_ *rig, h *host, directory string) {
			h.disk.AddFault(crash.Fault{Kind: disk.Read, Path: directory + segment.ManifestName, Err: syscall.EIO})
		},
		"write errors": func(_ *rig, h *host, directory string) {
			h.disk.AddFault(crash.Fault{Kind: disk.Write, Path: directory + "*", Err: syscall.EIO})
		},
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, engine.LogConfig{SegmentBytes: 4096}, nil)
			var want []string
			produce := func() {
				value := fmt.Sprintf("%3000d", len(want))
				r.produce(plain("a", value))
				want = append(want, "a="+value)
				r.pass(200 * time.Millisecond)
			}
			for range 40 { // more than the journal holds, which would repair the segment
				produce()
			}
			h, old := r.hosts[1], r.hosts[1].log.ID()
			r.cut(1)
			inject(r, h, old.String()+"/")
			r.start(1)
			for range 40 {
				if produce(); h.log != nil {
					_, _ = r.read(h) // finds the fault
				}
			}
			if r.expect(want...); h.log.ID() == old || h.node.metrics.Repairs != 1 {
				t.Fatalf("the log was not replaced once: %+v", h.node.metrics)
			}
		})
	}
}

func TestLeaderWithUnusableDiskHandsOver(t *testing.T) {
	for health, fault := range map[DiskHealth]crash.Fault{
		{Stalled: true}: {Effect: crash.Hang},
		{Full: true}:    {Kind: disk.Preallocate, Err: syscall.ENOSPC},
	} {
		r := newRig(t, engine.LogConfig{}, nil)
		h, log := r.leader(), r.leader().log
		h.health = health
		h.disk.AddFault(fault)
		if r.result(h.submit(engine.Append{Batch: plain("a", "rejected")})) == nil {
			t.Fatal("the produce was acknowledged")
		}
		r.until("another leader", func() bool { return r.leader() != h })
		if r.pass(10 * time.Second); len(r.partition().ISR) != 2 {
			t.Fatalf("%+v: ISR %v", health, r.partition().ISR)
		}
		r.produce(plain("a", "1"))
		h.health = DiskHealth{}
		h.disk.ClearFaults()
		if r.expect("a=1"); h.log != log {
			t.Fatal("an intact log was replaced")
		}
	}
}
