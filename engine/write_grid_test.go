package engine

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"ringlog/test/kit/testenv"
)

var smallVolume = deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 125, operations: 3000, burst: 10 * time.Millisecond}

// jitteryVolume has a p99 of over twice its median.
var jitteryVolume = deviceModel{latency: time.Millisecond, sigma: 0.35, stream: 400, parallel: 64, megabytes: 250, operations: 6000, burst: 100 * time.Millisecond}

// gridDevices are judged by the bounds in write_bounds_test.go.
// The quick tier has the slower devices, which take less CPU time to fill.
var gridDevices = []struct {
	name  string
	quick bool
	deviceModel
}{
	{"small volume", true, smallVolume},
	{"jittery volume", true, jitteryVolume},
	{"slow transfers", false, deviceModel{latency: 500 * time.Microsecond, sigma: 0.2, stream: 60, parallel: 64, megabytes: 300, operations: 10000, burst: 10 * time.Millisecond}},
	{"pausing volume", false, deviceModel{latency: time.Millisecond, sigma: 0.3, stream: 400, pause: 250 * time.Millisecond, every: 2130 * time.Millisecond, parallel: 64, megabytes: 125, operations: 3000, burst: time.Second}},
	{"fast SSD", false, deviceModel{latency: 20 * time.Microsecond, sigma: 0.3, stream: 3000, parallel: 64, megabytes: 1500, operations: 400_000}},
	{"deep cache", true, deviceModel{latency: 100 * time.Microsecond, sigma: 0.3, parallel: 16, flush: 100 * time.Microsecond, drain: 200, megabytes: 480, operations: 50000}},
	{"large volume", false, deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 600, operations: 16000, burst: 10 * time.Millisecond}},
	{"distant volume", false, deviceModel{latency: 4 * time.Millisecond, jitter: 0.25, parallel: 64, megabytes: 200, operations: 5000}},
	{"few operations", true, deviceModel{latency: time.Millisecond, parallel: 64, megabytes: 100, operations: 600, burst: 10 * time.Millisecond}},
	{"few bytes", true, deviceModel{latency: 500 * time.Microsecond, jitter: 0.25, parallel: 64, megabytes: 40, operations: 10000, burst: time.Millisecond}},
	{"one request at a time", false, deviceModel{latency: 400 * time.Microsecond, parallel: 1, megabytes: 150, operations: 1e6}},
	{"protected SSD", false, deviceModel{latency: 60 * time.Microsecond, jitter: 0.25, parallel: 16, megabytes: 500, operations: 80000}},
	{"cached SSD", true, deviceModel{latency: 60 * time.Microsecond, parallel: 16, flush: time.Millisecond, megabytes: 150, operations: 50000}},
	{"cgroup limit", true, deviceModel{latency: 100 * time.Microsecond, parallel: 16, megabytes: 125, operations: 3000, burst: 100 * time.Millisecond, sliced: true}},
}

// knownShortfalls are the cases that miss their floor, with the part of it that they must keep. All have little in flight for
// each log. The floor assumes that it is written together, although part of it is always being committed.
var knownShortfalls = map[string]float64{
	"cached SSD/few logs": 0.7, "deep cache/few logs": 0.8, "fast SSD/few logs": 0.9, "protected SSD/few logs": 0.9,
	"few operations/few logs": 0.8, "few operations/many logs": 0.7, "distant volume/one log": 0.9, "distant volume/four shards": 0.8,
	"few operations/one log": 0.9, "pausing volume/few logs": 0.9,
}

func TestThroughputIsNearTheDevicesBound(t *testing.T) {
	for _, device := range gridDevices {
		for _, c := range []struct {
			name        string
			quickDevice string // the only one in the quick tier, because a case copies about a gigabyte
			load        writeLoad
		}{
			{"one producer", "cached SSD", writeLoad{logs: 1, batchBytes: 16_000, inFlight: 5}},
			{"one log", "jittery volume", writeLoad{logs: 1, batchBytes: 16_000, inFlight: 80}},
			{"few logs", "few operations", writeLoad{logs: 12, batchBytes: 16_000, inFlight: 80}},
			{"many logs", "few bytes", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 80}},
			{"bulk", "small volume", writeLoad{logs: 4, batchBytes: 64_000, inFlight: 80}},
			{"four shards", "cgroup limit", writeLoad{logs: 24, batchBytes: 16_000, inFlight: 400, shards: 4}},
			{"one hot shard", "cached SSD", writeLoad{logs: 4, batchBytes: 256_000, inFlight: 40, shards: 8, hot: true}},
			{"slow CPU", "jittery volume", writeLoad{logs: 4, batchBytes: 1_000_000, inFlight: 40, cpuMegabytes: 200}},
			{"deep queue", "few operations", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 2400}},
			{"relaxed", "deep cache", writeLoad{logs: 120, batchBytes: 16_000, inFlight: 2400, config: relaxedConfig}},
		} {
			if device.name != c.quickDevice && !testenv.Soak() {
				continue
			}
			t.Run(device.name+"/"+c.name, func(t *testing.T) {
				r := newWriteRig(t, device.deviceModel, c.load)
				r.run(c.load, 3*time.Second)
				got, floor := r.run(c.load, 2*time.Second), device.throughputFloor(c.load)
				t.Logf("%.2f of the floor: %v", got.megabytes/floor, got)
				if floor *= cmp.Or(knownShortfalls[device.name+"/"+c.name], 1); got.megabytes < floor {
					t.Errorf("want %.1f MB/s", floor)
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
				load := writeLoad{logs: 12, batchBytes: bytes, rate: min(device.requests()/2, device.bandwidth()/4/float64(bytes+4096), 3000)}
				got := newWriteRig(t, device.deviceModel, load).run(load, time.Second+2*device.every)
				bound := device.commitBound(load)
				t.Logf("%.2f of the bound: %v", got.p50.Seconds()/bound.Seconds(), got)
				if got.p50 > bound || got.changes > 0 {
					t.Errorf("want %v, and no saturation", bound)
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
		r.run(steady, 4*time.Second)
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
				r.run(load, 10*time.Second)
				if got := r.run(load, time.Second); got.saturated || got.p50 > 2*model.trip() {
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

func TestShardsShareFewOperations(t *testing.T) {
	load := writeLoad{logs: 24, shards: 4, batchBytes: 1000, inFlight: 50}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, 2*time.Second)
	twoFramesEach := smallVolume.operations * float64(load.inFlight*load.batchBytes) / float64(2*load.shards+1) / 1e6
	if got := r.run(load, time.Second); got.megabytes < twoFramesEach {
		t.Errorf("%v, want %.1f MB/s", got, twoFramesEach)
	}
}
