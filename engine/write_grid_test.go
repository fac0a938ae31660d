package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/internal/testkit/testenv"
	"ringlog/internal/writepolicy"
)

// writeLoad is batches to random logs.
type writeLoad struct {
	logs, batchBytes int
	inFlight         int     // batches of a closed loop
	rate             float64 // or batches a second, at random times
	shards           int
	config           LogConfig
}

// writeResult is measured in simulated time.
type writeResult struct {
	megabytes    float64 // acknowledged per second
	p50, p99     time.Duration
	bytesPerByte float64 // written to the device
	changes      int     // between saturated and not
	saturated    bool    // at the end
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
}

type timedAppend struct {
	AppendGroup
	rig    *writeRig
	sentAt time.Duration
}

func (*timedAppend) Consumed(*AppendGroup) {}

func (a *timedAppend) Answered(*AppendGroup) {
	if r := a.rig; a.Appends[0].Err == nil {
		r.inFlight, r.latencies = r.inFlight-1, append(r.latencies, r.now-a.sentAt)
	}
}

func newWriteRig(t *testing.T, model deviceModel, load writeLoad) *writeRig {
	r := &writeRig{rig: newRig(t)}
	r.tail, r.config, r.device = buffer.NewPool("tail", 192<<20), load.config, newTimedDevice(model, &r.now)
	files := crash.New(crash.Options{Seed: 1})
	r.opened = func() (disk.Disk, error) {
		return &timedDisk{Disk: files.Sibling(), device: r.device, segments: map[disk.File]*segmentFile{}}, nil
	}
	r.tune = func(o *Options) {
		o.Shards = max(load.shards, 1)
		o.JournalBytes, o.TrimFilesMax = 128<<20/int64(o.Shards), 32
	}
	r.start()
	t.Cleanup(func() { r.step.Abandon(); r.tail.Close() })
	r.step.EnableStaging()
	r.targets = r.openLogs(load.logs)
	r.settle()
	for _, s := range r.step.shards { // startup measures this on a real clock
		s.queue.policy.Calibrate(model.trip())
	}
	r.now++
	return r
}

func (r *writeRig) run(load writeLoad, duration time.Duration) (result writeResult) {
	batch, random := batchOf(1, 1, load.batchBytes, 1), r.device.random
	r.latencies, r.device.written, result.saturated = nil, 0, r.step.shards[0].saturated()
	maySend := func() bool { return load.rate > 0 || r.inFlight < load.inFlight }
	for sendAt, end := r.now, r.now+duration; r.now < end; {
		if r.now >= sendAt && maySend() {
			a := &timedAppend{rig: r, sentAt: r.now}
			a.Owner, a.Appends = a, []Append{{Log: r.targets[random.IntN(load.logs)], Batch: batch}}
			r.inFlight++
			r.step.Append(&a.AppendGroup)
			sendAt = r.now + load.gap(random)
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
		r.now = max(r.now+time.Microsecond, next)
	}
	slices.Sort(r.latencies)
	stored := float64(len(r.latencies) * len(batch))
	result.megabytes, result.bytesPerByte = stored/1e6/duration.Seconds(), float64(r.device.written)/stored
	result.p50, result.p99 = r.latencies[len(r.latencies)/2], r.latencies[len(r.latencies)*99/100]
	return result
}

func (l writeLoad) gap(random *rand.Rand) time.Duration {
	if l.rate > 0 {
		return time.Duration(random.ExpFloat64() / l.rate * 1e9)
	}
	return time.Duration(l.batchBytes) / 2 // a network of 2 GB/s
}

var smallVolume = deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 125, operations: 3000, burst: 10 * time.Millisecond}

// gridDevices have the part of throughputBound that every load must reach, and the trips that a median commit may take.
// The lowest parts come from few batches in flight, which the bound assumes to share one write.
// The quick tier has the slower devices, which take less CPU time to fill.
var gridDevices = []struct {
	name         string
	quick        bool
	share, trips float64
	deviceModel
}{
	{"small volume", true, 0.75, 1.05, smallVolume},
	{"large volume", false, 0.7, 1.05, deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 600, operations: 16000, burst: 10 * time.Millisecond}},
	{"distant volume", false, 0.5, 1.25, deviceModel{latency: 4 * time.Millisecond, jitter: 0.25, parallel: 64, megabytes: 200, operations: 5000}},
	{"few operations", true, 0.3, 1.05, deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 100, operations: 600, burst: 10 * time.Millisecond}},
	{"few bytes", true, 0.75, 1.15, deviceModel{latency: 500 * time.Microsecond, jitter: 0.25, parallel: 64, megabytes: 40, operations: 10000, burst: time.Millisecond}},
	{"one request at a time", false, 0.5, 1.75, deviceModel{latency: 400 * time.Microsecond, parallel: 1, megabytes: 150, operations: 1e6}},
	{"protected SSD", false, 0.55, 1.25, deviceModel{latency: 60 * time.Microsecond, jitter: 0.25, parallel: 16, megabytes: 500, operations: 80000}},
	{"cached SSD", true, 0.45, 1.75, deviceModel{latency: 60 * time.Microsecond, parallel: 16, flush: time.Millisecond, megabytes: 150, operations: 50000}},
	{"cgroup limit", true, 0.5, 1.05, deviceModel{latency: 100 * time.Microsecond, parallel: 16, megabytes: 125, operations: 3000, burst: 100 * time.Millisecond, sliced: true}},
}

// requests is how many the device completes in a second.
func (m deviceModel) requests() float64 {
	return min(m.operations, float64(m.parallel)/m.latency.Seconds())
}

// throughputBound returns the MB/s that the device allows a closed loop: the best mix of the journal and direct
// writes, where a direct write takes the log's share of what is in flight, and its commit four trips on average.
func (m deviceModel) throughputBound(l writeLoad) (bound float64) {
	window := float64(l.inFlight * l.batchBytes)
	size := max(window/float64(l.logs), float64(l.batchBytes))
	for direct := 0.0; direct <= 1; direct += 1.0 / 16 {
		bytes := direct*(1+writepolicy.DirectOverhead/size) + (1-direct)*2
		requests := direct*max(2/size, 1.0/operationBytesMax) + (1-direct)*2/operationBytesMax
		latency := m.trip().Seconds()*(1+3*direct) + direct*size/1e6/m.megabytes
		bound = max(bound, min(m.megabytes*1e6/bytes, m.requests()/requests, window/latency))
	}
	return bound / 1e6
}

func TestThroughputIsNearTheDevicesBound(t *testing.T) {
	for i, device := range gridDevices {
		for k, c := range []struct {
			name string
			load writeLoad
		}{
			{"one producer", writeLoad{logs: 1, batchBytes: 16_000, inFlight: 5}},
			{"one log", writeLoad{logs: 1, batchBytes: 16_000, inFlight: 80}},
			{"few logs", writeLoad{logs: 12, batchBytes: 16_000, inFlight: 80}},
			{"many logs", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 80}},
			{"bulk", writeLoad{logs: 4, batchBytes: 64_000, inFlight: 80}},
			{"four shards", writeLoad{logs: 24, batchBytes: 16_000, inFlight: 400, shards: 4}},
			{"deep queue", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 2400}},
			{"relaxed", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 2400, config: relaxedConfig}},
		} {
			if !device.quick && !testenv.Soak() || skipsCombination(i, k) {
				continue
			}
			t.Run(device.name+"/"+c.name, func(t *testing.T) {
				r := newWriteRig(t, device.deviceModel, c.load)
				r.run(c.load, 3*time.Second)
				got, bound, share := r.run(c.load, 2*time.Second), device.throughputBound(c.load), device.share
				if c.load.inFlight > 1000 {
					share = 0.85
				}
				t.Logf("%.2f of the bound: %v", got.megabytes/bound, got)
				if got.megabytes < share*bound || got.changes > 0 {
					t.Errorf("want %.2f of %.1f MB/s, and no change", share, bound)
				}
			})
		}
	}
}

func TestCommitTakesOneTripWhileTheDeviceHasRoom(t *testing.T) {
	for i, device := range gridDevices {
		for k, bytes := range []int{1000, 16_000, 64_000} {
			if skipsCombination(i, k) {
				continue
			}
			t.Run(fmt.Sprint(device.name, "/", bytes), func(t *testing.T) {
				load := writeLoad{logs: 12, batchBytes: bytes, rate: min(device.requests()/2, device.megabytes*1e6/4/float64(bytes+4096), 3000)}
				got := newWriteRig(t, device.deviceModel, load).run(load, time.Second)
				trip := device.trip() + max(time.Duration(float64(bytes)*1e3/device.megabytes)-device.burst, 0)
				t.Logf("%.2f trips: %v", got.p50.Seconds()/trip.Seconds(), got)
				if got.p50.Seconds() > device.trips*trip.Seconds() || got.changes > 0 {
					t.Errorf("want %.2f times %v, and no saturation", device.trips, trip)
				}
			})
		}
	}
}

func TestLatencyRecoversAfterSaturation(t *testing.T) {
	steady := writeLoad{logs: 12, batchBytes: 64_000, rate: 400}
	for name, saturate := range map[string]func(*writeRig) writeResult{
		"overload": func(r *writeRig) writeResult {
			return r.run(writeLoad{logs: 12, batchBytes: 64_000, inFlight: 80}, time.Second)
		},
		"slow device": func(r *writeRig) writeResult {
			defer func() { r.device.deviceModel = smallVolume }()
			r.device.megabytes = 20
			return r.run(steady, time.Second)
		},
	} {
		r := newWriteRig(t, smallVolume, steady)
		r.run(steady, time.Second)
		during := saturate(r)
		r.run(steady, 2*time.Second)
		if after := r.run(steady, time.Second); !during.saturated || after.saturated || after.p50 > smallVolume.trip()*11/10 {
			t.Errorf("%s: %v; then %v", name, during, after)
		}
	}
}

func TestRelaxedBatchesAreWrittenOnce(t *testing.T) {
	load := writeLoad{logs: 12, batchBytes: 16_000, rate: 6250, config: relaxedConfig}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, time.Second)
	if got := r.run(load, 2*time.Second); got.megabytes < 97 || got.bytesPerByte > 1.05 {
		t.Error(got)
	}
}

func TestBusyLogDoesNotKeepItsTurn(t *testing.T) {
	load := writeLoad{logs: 1, batchBytes: 64_000, inFlight: 700}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, 2*time.Second)
	turns := &r.step.shards[0].counters.writeGroups
	before := turns.Load()
	if r.run(load, 3*time.Second); turns.Load()-before < 8 { // the device needs 360 ms for all that is in flight
		t.Errorf("%d turns in three seconds", turns.Load()-before)
	}
}

func TestLongQueueStopsStagingUnderFlushMillis(t *testing.T) {
	load := writeLoad{logs: 120, batchBytes: 16_000, inFlight: 2400, config: relaxedConfig}
	slow := smallVolume
	slow.megabytes, load.config.FlushMillis = 30, 1000
	r := newWriteRig(t, slow, load)
	r.run(load, 3*time.Second)
	staged := &r.step.shards[0].counters.stagedAppends
	before := staged.Load()
	if r.run(load, 3*time.Second); staged.Load() > before {
		t.Errorf("%d batches were staged behind a queue of over a second", staged.Load()-before)
	}
}

func TestJournalReturnsAfterLatencyRises(t *testing.T) {
	slow, slower, uneven := smallVolume, smallVolume, smallVolume
	slow.latency, slower.latency, uneven.jitter = 5*time.Millisecond, 12*time.Millisecond, 3
	for _, model := range []deviceModel{slow, slower, uneven} {
		for _, load := range []writeLoad{
			{logs: 12, batchBytes: 8000, rate: 1000},
			{logs: 12, batchBytes: 16_000, rate: 1875},
			{logs: 12, batchBytes: 64_000, rate: 470},
		} {
			t.Run(fmt.Sprint(model.trip(), "/", load.batchBytes), func(t *testing.T) {
				r := newWriteRig(t, smallVolume, load)
				r.run(load, time.Second)
				r.device.deviceModel = model
				if got := r.run(load, 5*time.Second); got.changes > 4 || got.p50 > 2*model.trip() {
					t.Error(got)
				}
			})
		}
	}
}

func TestCommitTakesOneTripAfterLatencyRises(t *testing.T) {
	for name, load := range map[string]writeLoad{
		"small batches": {logs: 12, batchBytes: 1000, rate: 3000},
		"steady":        {logs: 12, batchBytes: 16_000, rate: 1875},
		"one producer":  {logs: 1, batchBytes: 16_000, inFlight: 5},
	} {
		for _, jitter := range []float64{0, 0.25} {
			t.Run(fmt.Sprint(name, "/", jitter), func(t *testing.T) {
				model := smallVolume
				model.megabytes, model.operations, model.jitter = 250, 16000, jitter
				r := newWriteRig(t, model, load)
				r.run(load, time.Second/2)
				r.device.latency *= 2
				r.run(load, 2*time.Second)
				if got := r.run(load, time.Second); got.p50 > r.device.trip()*5/4 {
					t.Errorf("%v, with a trip of %v", got, r.device.trip())
				}
			})
		}
	}
}

func TestOtherShardsQueueIsNotTakenForLatency(t *testing.T) {
	load := writeLoad{logs: 24, shards: 4, batchBytes: 1000, inFlight: 50}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, 2*time.Second)
	if got := r.run(load, time.Second); got.megabytes < 22 { // more frames in flight would be smaller, and operations are the limit
		t.Error(got)
	}
}
