package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// Startup replaces one checkpoint for each shard. Whichever of them survive a power loss, an intact log opens whole,
// and one that has lost batches with its journal stays unproven.
func TestInterruptedStartupsWithOtherShardCounts(t *testing.T) {
	for _, journals := range []string{"intact", "empty", "missing", "corrupt"} {
		for shards := 1; shards <= 3; shards++ {
			t.Run(fmt.Sprint(journals, " journals of ", shards), func(t *testing.T) {
				r := &reshardRig{rig: newRig(t)}
				before := r.withJournals(r.crashAfterAppends(shards), journals)
				if journals == "empty" { // later startups do not change the logs' entries
					r.configure(before, shards)
					r.expectLogs(0, false)
				}
				for seed := range testenv.Volume[uint64](40, 3000) {
					d, random := before.Crash(seed), rand.New(rand.NewPCG(seed, 0))
					for range 2 {
						d = r.interruptStartup(d, random)
					}
					r.configure(d, 1+random.IntN(3))
					r.expectLogs(seed, journals == "missing" || journals == "corrupt")
				}
			})
		}
	}
}

type reshardRig struct {
	*rig
	acked [3][]record.Batch // by log
}

func (r *reshardRig) configure(d *crash.Disk, shards int) {
	r.config, r.tune = smallSegments, func(o *Options) { o.Shards, o.JournalBytes = shards, JournalBytesMin }
	r.on(d)
}

// crashAfterAppends returns a disk whose checkpoints list the logs, and whose journals alone have the batches.
func (r *reshardRig) crashAfterAppends(shards int) *crash.Disk {
	d := crash.New(crash.Options{Seed: 1})
	r.configure(d, shards)
	r.start()
	for n := range r.acked {
		r.id = numbered(n)
		r.open()
		r.checkpointWithoutEpochs()
		r.millis += 100
		r.acked[n] = r.fill(2, 100)
	}
	defer r.step.Abandon()
	return d.Crash(1)
}

func (r *reshardRig) withJournals(d *crash.Disk, state string) *crash.Disk {
	after := crash.New(crash.Options{Seed: 1})
	for _, name := range d.List() {
		journal := strings.HasSuffix(name, ".journal")
		if strings.HasSuffix(name, "/") || journal && state == "missing" {
			continue
		}
		content, err := d.ReadFile(name)
		for _, batches := range r.acked {
			if at := bytes.Index(content, batches[0]); at >= 0 && journal && state == "corrupt" {
				content[at+record.HeaderBytes] ^= 1
			}
		}
		if err := errors.Join(err, after.WriteFile(name, content)); err != nil {
			r.Fatal(err)
		}
	}
	return after
}

// interruptStartup cuts the power at one of the first fsyncs of the data directory.
func (r *reshardRig) interruptStartup(d *crash.Disk, random *rand.Rand) *crash.Disk {
	d.AddFault(crash.Fault{Kind: disk.SyncDirectory, Path: ".", Nth: 1 + random.IntN(3), Err: syscall.EIO})
	if r.configure(d, 1+random.IntN(3)); r.tryStart() == nil {
		defer r.step.Abandon()
	}
	after := d.Crash(random.Uint64())
	after.ClearFaults()
	return after
}

func (r *reshardRig) expectLogs(seed uint64, unproven bool) {
	r.start()
	defer r.step.Abandon()
	for n, want := range r.acked {
		r.id = numbered(n)
		if r.open(); errors.Is(r.log.failed, ErrCorrupt) != unproven {
			r.Fatalf("seed %d, log %d: opens with %d of 4 records and the error %v", seed, n, r.log.next.offset, r.log.failed)
		}
		if !unproven {
			r.expect(want, r.readAll(0))
		}
	}
}
