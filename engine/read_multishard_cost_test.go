package engine

import (
	"fmt"
	"testing"
	"time"

	"ringlog/engine/disk"
)

// instantRig has logs on disks that store nothing.
func instantRig(t *testing.T, shards, logs int) (*rig, []*Log) {
	r := newRig(t)
	r.opened = func() (disk.Disk, error) { return new(instantDisk), nil }
	r.tune = func(o *Options) { o.Shards, o.JournalBytes = shards, 0 }
	r.start()
	t.Cleanup(r.step.Abandon)
	return r, r.openLogs(logs)
}

// settleCounting is settle that returns how many messages other than appends the shards have taken.
func (r *rig) settleCounting() (messages int) {
	for idle := false; !idle; idle = r.step.Idle() {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
		for _, s := range r.step.shards {
			for _, m := range s.taken {
				if m.group == nil && m != (message{}) {
					messages++
				}
			}
		}
	}
	return messages
}

// A consumer tails 12 partitions, and each fetch gets a batch of one of them.
func TestFetchCostBudget(t *testing.T) {
	for _, shards := range []int{1, 8} {
		for _, bytesMin := range []int{1, 50} {
			for _, parks := range []bool{false, true} {
				t.Run(fmt.Sprintf("shards=%d/min=%d/parks=%v", shards, bytesMin, parks), func(t *testing.T) {
					checkFetchCost(t, shards, bytesMin, parks)
				})
			}
		}
	}
}

func checkFetchCost(t *testing.T, shards, bytesMin int, parks bool) {
	r, logs := instantRig(t, shards, 12)
	read, done := joint(logs, bytesMin, 500*time.Millisecond)
	group, batch := &AppendGroup{Owner: new(counting), Appends: make([]Append, 1)}, batchOf(1, 1, 20, 1)
	fetches, total, most := 0, 0, 0
	fetch := func() {
		p, messages := &read.Parts[fetches%len(logs)], 0
		if parks {
			r.step.Read(read)
			messages += r.settleCounting()
		}
		r.now += 5 * time.Millisecond
		group.Appends[0] = Append{Log: p.Log, Batch: batch}
		r.step.Append(group)
		if messages += r.settleCounting(); !parks {
			r.step.Read(read)
			messages += r.settleCounting()
		}
		if fetches++; *done != fetches || p.Bytes != len(batch) {
			t.Fatalf("fetch %d: %d responses, %d bytes", fetches, *done, p.Bytes)
		}
		read.Release()
		p.Offset++
		total, most = total+messages, max(most, messages)
	}
	for range 2 * len(logs) {
		fetch()
	}
	allocations, mean := testing.AllocsPerRun(300, fetch), float64(total)/float64(fetches)
	t.Logf("per fetch: %.2f messages, at most %d; %v allocations", mean, most, allocations)
	if mean > 1.05 || most > 2 || allocations > 0 {
		t.Error("the budget is 1.05 messages, at most 2, and no allocation")
	}
}

func TestReadAsksShardsInParallelAfterFirstBatch(t *testing.T) {
	r, logs := instantRig(t, 8, 8)
	r.appendTo(1, 100, logs[:6]...)
	read, done := joint(logs, 1, time.Hour)
	read.BytesMax = 50 << 20
	r.step.Read(read)
	if err := logs[0].shard.turn(0); err != nil {
		t.Fatal(err)
	}
	for i, l := range logs {
		if asked := !l.shard.inbox.empty(); asked != (1 <= i && i < 6) {
			t.Errorf("the shard of log %d has a message: %v", i, asked)
		}
	}
	if r.settle(); *done != 1 {
		t.Fatalf("%d responses", *done)
	}
	read.Release()
}
