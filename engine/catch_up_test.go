package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/internal/base/limits"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// backlogRig has logs that are only on disk, and several times as large as the cold pool together.
func backlogRig(t *testing.T, shards, logs, batches, batchBytes int) *cacheRig {
	r := &cacheRig{rig: newRig(t), written: map[*Log][]record.Batch{}}
	r.cold, r.config = buffer.NewPool("cold", 16<<20), LogConfig{SegmentBytes: 4 << 20}
	r.on(crash.New(crash.Options{Seed: 1}))
	r.tune = func(o *Options) {
		o.Shards, o.JournalBytes = shards, 0
		o.OpenDisk = func() (disk.Disk, error) {
			d, err := r.opened()
			return readCountingDisk{d, &r.deviceBytes}, err
		}
	}
	r.start()
	r.all = r.openLogs(logs)
	for _, r.log = range r.all {
		r.written[r.log] = r.fill(batches, batchBytes)
	}
	for _, s := range r.step.shards {
		for s.tail.evict() {
		}
	}
	r.pass(2 * time.Second)
	return r
}

// partOrder is how a client orders the partitions of its next fetch.
type partOrder string

const (
	servedLast  partOrder = "served last"
	sameOrder   partOrder = "same"
	randomOrder partOrder = "random"
)

// laggard is a consumer that reads its logs to the end.
type laggard struct {
	logs                  []*Log
	fetchBytes, partBytes int
	order                 partOrder

	taken map[*Log]int // batches
	read  *Read        // the response that waits for its socket
}

func (c *laggard) fetch(r *cacheRig) {
	read := &Read{BytesMax: c.fetchBytes, Done: func(read *Read) { c.read = read; read.Return(0, 0) }}
	for _, l := range c.logs {
		read.Parts = append(read.Parts, ReadPart{Log: l, Offset: r.written[l][c.taken[l]].LastOffset(), BytesMax: c.partBytes})
		if c.taken[l] > 0 { // only the first fetch begins within a batch
			read.Parts[len(read.Parts)-1].Offset = r.written[l][c.taken[l]].BaseOffset()
		}
	}
	r.step.Read(read)
}

func (c *laggard) receive(r *cacheRig, random *rand.Rand) (bytes int) {
	var served []*Log
	c.logs = nil
	for i := range c.read.Parts {
		p := &c.read.Parts[i]
		for k := range p.Batches {
			if !c.read.Lend(i, k) {
				r.Fatal("a response has lost its memory")
			}
		}
		got, rest := copyBatches(r.rig, p), r.written[p.Log][c.taken[p.Log]:]
		r.expect(rest[:len(got)], got)
		c.taken[p.Log], bytes = c.taken[p.Log]+len(got), bytes+p.Bytes
		switch {
		case len(got) == len(rest):
		case len(got) > 0 && c.order == servedLast:
			served = append(served, p.Log)
		default:
			c.logs = append(c.logs, p.Log)
		}
	}
	if c.logs = append(c.logs, served...); c.order == randomOrder {
		random.Shuffle(len(c.logs), func(i, k int) { c.logs[i], c.logs[k] = c.logs[k], c.logs[i] })
	}
	if c.read.Release(); bytes == 0 {
		r.Fatal("an empty response")
	}
	return bytes
}

// catchUp divides the logs among consumers like c, and returns the device bytes per delivered byte.
func (r *cacheRig) catchUp(c laggard, consumers int) float64 {
	for _, l := range r.all {
		l.invalidateCold()
	}
	var all []*laggard
	for logs := range slices.Chunk(r.all, len(r.all)/consumers) {
		one := c
		one.logs, one.taken = logs, map[*Log]int{}
		all = append(all, &one)
	}
	before, delivered, random := r.deviceBytes, 0, rand.New(rand.NewPCG(1, 2))
	for len(all) > 0 {
		for _, c := range all {
			c.fetch(r)
		}
		r.settle()
		for _, s := range r.step.shards {
			if q := &s.reads.cold.streams; q.held > q.limit(forFetch) {
				r.Fatalf("read-ahead holds %d bytes of %d", q.held, q.limit(forFetch))
			}
		}
		for _, c := range all {
			delivered += c.receive(r, random)
		}
		all = slices.DeleteFunc(all, func(c *laggard) bool { return len(c.logs) == 0 })
	}
	return float64(r.deviceBytes-before) / float64(delivered)
}

func TestCatchingUpReadsEachByteOnce(t *testing.T) {
	testenv.ExpectLimitReached(t, limits.ReadAheadBudget)
	testenv.ExpectLimitReached(t, limits.ReadAheadStreams)
	for _, shape := range []struct{ shards, logs, batches, batchBytes, streamsFree int }{
		{1, 600, 5, 30_000, streamsMax},
		{2, 24, 70, 30_000, streamsMax},
		{1, 24, 4, 600_000, streamsMax},
		{1, 24, 70, 30_000, 8},
	} {
		t.Run(fmt.Sprint(shape), func(t *testing.T) {
			r := backlogRig(t, shape.shards, shape.logs, shape.batches, shape.batchBytes)
			defer r.close()
			r.step.shards[0].reads.cold.streams.count += streamsMax - shape.streamsFree
			for i, size := range [][2]int{{50 << 20, 1 << 20}, {1 << 20, 1 << 20}, {1_500_000, 1 << 20}, {4 << 20, 100_000}} {
				for k, order := range []partOrder{servedLast, sameOrder, randomOrder} {
					if skipsCombination(i, k) {
						continue
					}
					consumers := []int{1, 4}[(i+k)/2%2]
					got := r.catchUp(laggard{fetchBytes: size[0], partBytes: size[1], order: order}, consumers)
					if got > 1.1 {
						t.Errorf("%d consumers with limits %v, order %s: %.2f device bytes per byte", consumers, size, order, got)
					}
				}
			}
			if spare := &r.log.engine.spare; spare.bytes.Load() != 0 || spare.filling.Load() != 0 {
				t.Errorf("%d bytes and %d reads are still counted", spare.bytes.Load(), spare.filling.Load())
			}
		})
	}
}

func TestFetchReadsItsPartsInParallel(t *testing.T) {
	r := backlogRig(t, 1, 64, 1, 30_000)
	defer r.close()
	c, most := laggard{logs: r.all, fetchBytes: 50 << 20, partBytes: 1 << 20, taken: map[*Log]int{}}, int64(0)
	for c.fetch(r); c.read == nil; most = max(most, r.log.shard.queue.policy.TransfersInFlight()) {
		if err := r.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	if c.receive(r, nil); most < 16*30_000 || len(c.logs) > 0 {
		t.Errorf("%d bytes were in flight, and %d parts are empty", most, len(c.logs))
	}
}

func TestNextFetchIsReadAhead(t *testing.T) {
	r := backlogRig(t, 1, 64, 1, 250_000)
	defer r.close()
	r.catchUp(laggard{fetchBytes: 1 << 18, partBytes: 1 << 20, order: servedLast}, 1)
	if m := r.step.Metrics(); m.AheadHitBytes < m.ColdReadBytes*9/10 {
		t.Errorf("%d of %d bytes had been read ahead", m.AheadHitBytes, m.ColdReadBytes)
	}
}

func TestEvictedIndexCostsNoSecondRead(t *testing.T) {
	r := backlogRig(t, 1, 1, 20, 600_000)
	defer r.close()
	before, indexes := r.deviceBytes, &r.log.shard.indexes
	for _, want := range r.written[r.log] {
		got, _ := r.read(want.BaseOffset(), 1<<20)
		for r.expect([]record.Batch{want}, got); indexes.oldest != nil; {
			indexes.forget(indexes.oldest)
		}
	}
	if read := r.deviceBytes - before; read > 20*600_000*11/10 {
		t.Errorf("%d bytes were read", read)
	}
}

func TestSequentialConsumerIsReadAheadInItsNextLog(t *testing.T) {
	r := backlogRig(t, 1, 2, 40, 30_000)
	defer r.close()
	c := laggard{fetchBytes: 1 << 20, partBytes: 100_000, order: sameOrder, taken: map[*Log]int{}}
	for _, logs := range []int{1, 1, 2} {
		c.logs = r.all[:logs]
		c.fetch(r)
		r.settle()
		c.receive(r, nil)
	}
	if s := r.all[1].streams; s == nil || s.ahead.position-s.place.position < 90_000 {
		t.Errorf("the next fetch of the second log was not read ahead: %+v", s)
	}
}
