package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// writeLoad is batches to random logs.
type writeLoad struct {
	logs, batchBytes int
	inFlight         int     // batches of a closed loop
	rate             float64 // or batches a second, at random times
	shards           int
	config           LogConfig
	topics           bool    // each log is a topic of its own
	hot              bool    // all logs are on the first shard
	cpuMegabytes     float64 // that the shard can append in a second; 0 takes no time
	memory           int64   // of the tail; the journal has two thirds as much

	lightRate   float64 // batches of 1,000 bytes a second, to a log of another topic
	lightConfig LogConfig
}

// writeResult is measured in simulated time.
type writeResult struct {
	megabytes          float64 // acknowledged per second
	p50, p99           time.Duration
	lightP50, lightP99 time.Duration
	bytesPerByte       float64 // written to the device
	changes            int     // between saturated and not
	saturated          bool    // at the end
}

func (w writeResult) String() string {
	return fmt.Sprintf("%.1f MB/s, p50 %v, p99 %v, %.2f device bytes per byte, %d changes, saturated %t",
		w.megabytes, w.p50.Round(time.Microsecond), w.p99.Round(time.Microsecond), w.bytesPerByte, w.changes, w.saturated)
}

// writeRig runs an engine on a timedDevice.
type writeRig struct {
	*rig
	device    *timedDevice
	targets   []*Log
	inFlight  int
	latencies []time.Duration

	light          *Log
	lightLatencies []time.Duration
}

type timedAppend struct {
	AppendGroup
	rig    *writeRig
	sentAt time.Duration
}

func (*timedAppend) Consumed(*AppendGroup) {}

func (a *timedAppend) Answered(*AppendGroup) {
	switch r := a.rig; {
	case a.Appends[0].Err != nil:
	case a.Appends[0].Log == r.light:
		r.lightLatencies = append(r.lightLatencies, r.now-a.sentAt)
	default:
		r.inFlight, r.latencies = r.inFlight-1, append(r.latencies, r.now-a.sentAt)
	}
}

func newWriteRig(t *testing.T, model deviceModel, load writeLoad) *writeRig {
	r := &writeRig{rig: newRig(t)}
	memory := cmp.Or(load.memory, 192<<20)
	r.tail, r.config, r.device = buffer.NewPool("tail", memory), load.config, newTimedDevice(model, &r.now)
	files := crash.New(crash.Options{Seed: 1})
	r.opened = func() (disk.Disk, error) {
		return &timedDisk{Disk: files.Sibling(), device: r.device, segments: map[disk.File]*segmentFile{}}, nil
	}
	r.tune = func(o *Options) {
		o.Shards = max(load.shards, 1)
		o.JournalBytes, o.TrimFilesMax = memory/3*2/int64(o.Shards), 32
	}
	r.start()
	t.Cleanup(func() { r.step.Abandon(); r.tail.Close() })
	r.step.EnableStaging()
	r.light = r.lead(0, "light-0", load.lightConfig)
	for n := 1; len(r.targets) < load.logs; n++ {
		label := fmt.Sprint("heavy-", n)
		if load.topics {
			label += "-0"
		}
		if l := r.lead(n, label, load.config); !load.hot || l.shard == r.step.shards[0] {
			r.targets = append(r.targets, l)
		}
	}
	r.settle()
	for _, s := range r.step.shards { // startup measures this on a real clock
		s.queue.policy.Calibrate(model.trip())
	}
	r.now++
	return r
}

func (r *writeRig) lead(n int, label string, config LogConfig) *Log {
	l, err := r.step.Create(context.Background(), LogSpec{ID: numbered(n), Label: label, Config: config, Replica: new(aloneReplica)})
	if err == nil {
		err = r.step.Lead(context.Background(), l.id, 0)
	}
	if err != nil {
		r.Fatal(err)
	}
	return l
}

func (r *writeRig) send(l *Log, batch []byte, at time.Duration) {
	a := &timedAppend{rig: r, sentAt: at}
	a.Owner, a.Appends = a, []Append{{Log: l, Batch: batch}}
	r.step.Append(&a.AppendGroup)
}

// compute lets time pass in which the device works and the shards do not.
func (r *writeRig) compute(duration time.Duration) {
	end := r.now + duration
	for d := r.device; len(d.events) > 0 && d.events[0].at <= end; d.runDue() {
		r.now = max(r.now, d.events[0].at)
	}
	r.now = end
}

func percentiles(latencies []time.Duration) (p50, p99 time.Duration) {
	if slices.Sort(latencies); len(latencies) == 0 {
		return time.Hour, time.Hour
	}
	return latencies[len(latencies)/2], latencies[len(latencies)*99/100]
}

func (r *writeRig) run(load writeLoad, duration time.Duration) (result writeResult) {
	batch, small, random := batchOf(1, 1, load.batchBytes, 1), batchOf(1, 1, 1000, 1), r.device.random
	r.latencies, r.lightLatencies, r.device.written, result.saturated = nil, nil, 0, r.step.shards[0].saturated()
	maySend := func() bool { return load.rate > 0 || r.inFlight < load.inFlight }
	for sendAt, lightAt, end := r.now, r.now, r.now+duration; r.now < end; {
		if r.now >= sendAt && maySend() {
			r.inFlight++
			r.send(r.targets[random.IntN(load.logs)], batch, r.now)
			if sendAt = r.now + load.gap(random); load.cpuMegabytes > 0 {
				r.compute(time.Duration(float64(len(batch)) * 1e3 / load.cpuMegabytes))
			}
		}
		for ; load.lightRate > 0 && r.now >= lightAt; lightAt += (writeLoad{rate: load.lightRate}).gap(random) {
			r.send(r.light, small, lightAt)
		}
		r.device.runDue()
		for busy := true; busy; busy = slices.ContainsFunc(r.step.shards, func(s *shard) bool { return s.disk.InFlight() > 0 }) {
			if err := errors.Join(r.step.Turn(), r.step.Turn()); err != nil { // a real loop starts its next turn at once
				r.Fatal(err)
			}
		}
		if saturated := r.step.shards[0].saturated(); saturated != result.saturated {
			result.saturated, result.changes = saturated, result.changes+1
		}
		next, _ := r.step.NextTimer()
		if len(r.device.events) > 0 {
			next = min(next, r.device.events[0].at)
		}
		if maySend() {
			next = min(next, sendAt)
		}
		if load.lightRate > 0 {
			next = min(next, lightAt)
		}
		r.now = max(r.now+time.Microsecond, next)
	}
	stored := float64(len(r.latencies) * len(batch))
	result.megabytes, result.bytesPerByte = stored/1e6/duration.Seconds(), float64(r.device.written)/stored
	result.p50, result.p99 = percentiles(r.latencies)
	result.lightP50, result.lightP99 = percentiles(r.lightLatencies)
	return result
}

func (l writeLoad) gap(random *rand.Rand) time.Duration {
	if l.rate > 0 {
		return time.Duration(random.ExpFloat64() / l.rate * 1e9)
	}
	return time.Duration(l.batchBytes) / 2 // a network of 2 GB/s
}
