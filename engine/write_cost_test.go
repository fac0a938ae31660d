package engine

import (
	"math/rand/v2"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// limitedDisk limits writes and fsyncs on the rig's clock, and counts them. It discards what is written.
type limitedDisk struct {
	*crash.Disk
	now *time.Duration
	limits

	bytesAt, operationsAt time.Duration // until when each budget is spent
	queue                 []limitedOperation
	bytes, operations     int64
}

type limits struct {
	perMegabyte, perOperation time.Duration // 0: operations pass through
	burst                     time.Duration // of unused budget that is kept
	sliced                    bool          // the budget is granted once per burst
}

type limitedOperation struct {
	op *disk.Operation
	at time.Duration
}

func (d *limitedDisk) PacksMetadata() bool { return true }

func (d *limitedDisk) Submit(op *disk.Operation) {
	if op.Kind == disk.Map { // the simulated disk would compare the mapping at every turn
		op.Buffer, d.queue = disk.AlignedBytes(int(op.Length)), append(d.queue, limitedOperation{op: op})
		return
	}
	if d.perMegabyte == 0 && op.Kind == disk.Write && op.Bytes() == ringWriteBytes { // the zeros of a new journal
		op.Done, op.Err, d.queue = op.Bytes(), nil, append(d.queue, limitedOperation{op: op})
		return
	}
	if d.perMegabyte == 0 || op.Kind != disk.Write && op.Kind != disk.Flush && op.Kind != disk.SyncFilesystem {
		d.Disk.Submit(op)
		return
	}
	op.Done, op.Err = op.Bytes(), nil
	d.bytes, d.operations = d.bytes+int64(op.Done), d.operations+1
	d.bytesAt = max(d.bytesAt, *d.now-d.burst) + d.perMegabyte*time.Duration(op.Done)/1e6
	d.operationsAt = max(d.operationsAt, *d.now-d.burst) + d.perOperation
	at := max(d.bytesAt, d.operationsAt)
	if d.sliced {
		at = at.Truncate(d.burst)
	}
	d.queue = append(d.queue, limitedOperation{op, max(at, *d.now+1)})
}

func (d *limitedDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	for ; len(d.queue) > 0 && d.queue[0].at <= *d.now; d.queue = d.queue[1:] {
		finished = append(finished, d.queue[0].op)
	}
	return d.Disk.Wait(finished, timeout)
}

// writeLoad is requests of 16,000-byte batches to random logs.
type writeLoad struct {
	logs, inFlight int
	rate           int // requests a second; 0 is unlimited
	config         LogConfig
}

// writeCost is counted after a warm-up, in which the policy must have settled.
type writeCost struct {
	megabytes             float64 // of batches, per simulated second
	bytesPerByte          float64
	operationsPerMegabyte float64
	saturated             bool // at the end
	oscillating           bool // groups began after the warm-up
}

func measureWrites(t *testing.T, device limits, load writeLoad) (cost writeCost) {
	const tick, warmUp, duration = 200 * time.Microsecond, 3 * time.Second, 2 * time.Second
	r := newRig(t)
	r.tail, r.config = buffer.NewPool("tail", 192<<20), load.config
	defer r.tail.Close()
	d := &limitedDisk{Disk: crash.New(crash.Options{Seed: 1}), now: &r.now}
	r.opened = func() (disk.Disk, error) { return d, nil }
	r.tune = func(o *Options) { o.JournalBytes, o.TrimFilesMax = 128<<20, 32 }
	r.start()
	defer r.step.Abandon()
	r.step.EnableStaging()
	logs, s := r.openLogs(load.logs), r.step.shards[0]
	r.settle()
	d.limits = device

	random, batch := rand.New(rand.NewPCG(1, 1)), batchOf(1, 1, 16_000, 1)
	var requests []*produced
	sent, stored := 0, 0
	for ; r.now < warmUp+duration; r.now += tick {
		if r.now == warmUp {
			d.bytes, d.operations, stored = 0, 0, 0
		}
		saturated := s.groups.load.Saturated()
		cost.oscillating = cost.oscillating || r.now > warmUp && saturated && !cost.saturated
		cost.saturated = saturated
		for ; len(requests) > 0 && requests[0].answered > 0; requests = requests[1:] {
			if stored += len(batch); requests[0].Appends[0].Err != nil {
				t.Fatal(requests[0].Appends[0].Err)
			}
		}
		for range 10 { // the network's limit
			if len(requests) < load.inFlight && (load.rate == 0 || float64(sent) < r.now.Seconds()*float64(load.rate)) {
				r.log = logs[random.IntN(len(logs))]
				requests, sent = append(requests, r.submit(batch)), sent+1
			}
		}
		if err := r.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	cost.megabytes = float64(stored) / 1e6 / duration.Seconds()
	cost.bytesPerByte, cost.operationsPerMegabyte = float64(d.bytes)/float64(stored), float64(d.operations)*1e6/float64(stored)
	return cost
}

func TestDeviceCostPerRecordByte(t *testing.T) {
	sliced := limits{perMegabyte: 8 * time.Millisecond, perOperation: time.Second / 3000, burst: 100 * time.Millisecond, sliced: true}
	smooth := limits{perMegabyte: sliced.perMegabyte, perOperation: 2 * sliced.perOperation, burst: sliced.burst}
	local := limits{perMegabyte: sliced.perMegabyte, perOperation: 10 * time.Microsecond}
	for _, c := range []struct {
		name   string
		device limits
		load   writeLoad
		limit  writeCost
	}{
		{"deep queue", sliced, writeLoad{logs: 120, inFlight: 2400}, writeCost{megabytes: 115, bytesPerByte: 1.08, operationsPerMegabyte: 10, saturated: true}},
		{"shallow queue", sliced, writeLoad{logs: 12, inFlight: 80}, writeCost{megabytes: 110, bytesPerByte: 1.12, operationsPerMegabyte: 24, saturated: true}},
		{"shallow queue, many logs", sliced, writeLoad{logs: 120, inFlight: 80}, writeCost{megabytes: 68, bytesPerByte: 1.8, operationsPerMegabyte: 40, saturated: true}},
		{"few operations, no stalls", smooth, writeLoad{logs: 12, inFlight: 80}, writeCost{megabytes: 70, bytesPerByte: 1.12, operationsPerMegabyte: 24, saturated: true}},
		{"local disk", local, writeLoad{logs: 120, inFlight: 80}, writeCost{megabytes: 60, bytesPerByte: 2.1, operationsPerMegabyte: 40}},
		{"light", sliced, writeLoad{logs: 12, inFlight: 80, rate: 500}, writeCost{megabytes: 8, bytesPerByte: 2.3, operationsPerMegabyte: 140}},
		{"relaxed", sliced, writeLoad{logs: 12, inFlight: 80, rate: 6250, config: relaxedConfig}, writeCost{megabytes: 100, bytesPerByte: 1.03, operationsPerMegabyte: 12}},
		{"relaxed, many logs", sliced, writeLoad{logs: 120, inFlight: 2400, rate: 4400, config: relaxedConfig}, writeCost{megabytes: 70, bytesPerByte: 1.1, operationsPerMegabyte: 35}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := measureWrites(t, c.device, c.load)
			t.Logf("%+v", got)
			dearer := got.bytesPerByte > c.limit.bytesPerByte || got.operationsPerMegabyte > c.limit.operationsPerMegabyte
			if dearer || got.megabytes < c.limit.megabytes || got.saturated != c.limit.saturated || got.oscillating {
				t.Errorf("want no worse than %+v", c.limit)
			}
		})
	}
}
