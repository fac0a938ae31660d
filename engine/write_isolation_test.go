package engine

import (
	"testing"
	"time"

	"ringlog/engine/plan"
	"ringlog/test/kit/testenv"
)

var bulkLoad = writeLoad{logs: 4, batchBytes: 1_000_000, inFlight: 40}

func (l writeLoad) with(change func(*writeLoad)) writeLoad {
	change(&l)
	return l
}

// checkIsolation adds a light log to a load.
func checkIsolation(t *testing.T, device deviceModel, load writeLoad) {
	load.lightRate = min(200, device.requests()/20)
	r := newWriteRig(t, device, load)
	r.run(load, 2*time.Second)
	got, floor := r.run(load, 2*time.Second), device.throughputFloor(load)
	p50, p99 := device.lightBounds(load)
	t.Logf("light p50 %v and p99 %v, with %v", got.lightP50, got.lightP99, got)
	if got.lightP50 > p50 || got.lightP99 > p99 || got.megabytes < floor {
		t.Errorf("want %v and %v, with %.1f MB/s", p50, p99, floor)
	}
}

func TestLightLogDoesNotWaitOnAnyDevice(t *testing.T) {
	for _, device := range gridDevices {
		if device.quick || testenv.Soak() {
			t.Run(device.name, func(t *testing.T) { checkIsolation(t, device.deviceModel, bulkLoad) })
		}
	}
}

func TestLightLogDoesNotWaitForAnyNeighbor(t *testing.T) {
	for name, load := range map[string]writeLoad{
		"one log":          bulkLoad.with(func(l *writeLoad) { l.logs = 1 }),
		"relaxed neighbor": bulkLoad.with(func(l *writeLoad) { l.config = relaxedConfig }),
		"relaxed itself":   bulkLoad.with(func(l *writeLoad) { l.lightConfig = relaxedConfig }),
		"both relaxed":     bulkLoad.with(func(l *writeLoad) { l.config, l.lightConfig = relaxedConfig, relaxedConfig }),
		"eight shards":     bulkLoad.with(func(l *writeLoad) { l.logs, l.shards = 16, 8 }),
		"one hot shard":    bulkLoad.with(func(l *writeLoad) { l.shards, l.hot = 8, true }),
		"slow CPU":         bulkLoad.with(func(l *writeLoad) { l.cpuMegabytes = 400 }),
		"full tail":        bulkLoad.with(func(l *writeLoad) { l.memory = 24 << 20 }),
		"pipelined":        {logs: 12, batchBytes: 16_000, inFlight: 80},
		"deep queue":       {logs: 120, batchBytes: 16_000, inFlight: 2400},
		"many topics":      {logs: 60, batchBytes: 16_000, inFlight: 2400, topics: true},
		"a thousand logs":  {logs: 1000, batchBytes: 16_000, inFlight: 4000},
	} {
		t.Run(name, func(t *testing.T) { checkIsolation(t, jitteryVolume, load) })
	}
}

func TestManyLightTopicsAreOneHeavyLoad(t *testing.T) {
	load := writeLoad{logs: 1000, batchBytes: 16_000, inFlight: 4000, topics: true}
	r := newWriteRig(t, jitteryVolume, load)
	r.run(load, 2*time.Second)
	if got, floor := r.run(load, 2*time.Second), jitteryVolume.throughputFloor(load); got.megabytes < floor {
		t.Errorf("%v, want %.1f MB/s", got, floor)
	}
}

func TestHeavyLogsShareTheDevice(t *testing.T) {
	load := bulkLoad.with(func(l *writeLoad) { l.logs = 2 })
	r := newWriteRig(t, smallVolume, load)
	load.logs = 1
	r.run(load, time.Second)
	other := r.targets[1]
	for range 4 {
		r.inFlight++
		r.send(other, batchOf(1, 1, load.batchBytes, 1), r.now)
	}
	r.run(load, 150*time.Millisecond) // half of the time that the first log's backlog takes
	if f := other.Frontiers(); f.Durable != 4 {
		t.Errorf("the second log is at %+v", f)
	}
}

func TestQueueShrinksAfterLatencyFalls(t *testing.T) {
	load, slow := bulkLoad.with(func(l *writeLoad) { l.lightRate = 100 }), jitteryVolume
	slow.latency *= 8
	r := newWriteRig(t, slow, load)
	r.run(load, time.Second/2)
	r.device.deviceModel = jitteryVolume
	r.run(load, 4*time.Second)
	if p50, _ := jitteryVolume.lightBounds(load); r.run(load, time.Second).lightP50 > p50 {
		t.Errorf("a light log still waits for over %v", p50)
	}
}

func TestLightLogUsesTheEndOfAFullJournal(t *testing.T) {
	load := writeLoad{logs: 4, batchBytes: 4000, rate: 10_000, lightRate: 100, memory: 96 << 20}
	r := newWriteRig(t, jitteryVolume, load)
	s := r.step.shards[0]
	s.journal.trim.notUntil, s.checkpointer.lock.held = time.Hour, true // no trim or checkpoint frees the ring
	for end := r.now + 5*time.Second; !s.journal.full() && r.now < end; {
		r.run(load, 20*time.Millisecond)
	}
	p50, _ := jitteryVolume.lightBounds(load)
	if got := r.run(load, 200*time.Millisecond); s.starved.count == 0 || got.lightP50 > p50 {
		t.Errorf("light p50 %v while %d logs wait", got.lightP50, s.starved.count)
	}
}

func TestDiskStatusShowsTheLoad(t *testing.T) {
	r := newWriteRig(t, smallVolume, bulkLoad)
	r.run(bulkLoad, 2*time.Second)
	if d := r.step.Disks()[0]; d.WriteLoad != 2 || d.WriteCapacity < 115e6 || d.WriteCapacity > 135e6 || d.SaturatedFor < time.Second {
		t.Errorf("under load: %+v", d)
	}
	r.run(bulkLoad.with(func(l *writeLoad) { l.inFlight = 0 }), 2*time.Second)
	if d := r.step.Disks()[0]; d.WriteLoad != 0 {
		t.Errorf("idle: %+v", d)
	}
}

func TestQuietTimeDoesNotCostALogItsTurns(t *testing.T) {
	r := newWriteRig(t, smallVolume, bulkLoad.with(func(l *writeLoad) { l.logs++ }))
	r.run(writeLoad{logs: 1, batchBytes: 100, inFlight: 1}, 2*time.Second)
	for range 2 { // without a pause in which the turns would catch up
		r.inFlight++
		r.send(r.targets[0], batchOf(1, 1, bulkLoad.batchBytes, 1), r.now)
	}
	r.run(bulkLoad, 50*time.Millisecond)
	other := r.targets[bulkLoad.logs]
	r.inFlight++
	r.send(other, batchOf(1, 1, 300_000, 1), r.now)
	if r.run(bulkLoad, 150*time.Millisecond); other.Frontiers().Durable != 1 {
		t.Errorf("the log is at %+v", other.Frontiers())
	}
}

func TestBurstStopsStagingUnderShortFlushMillis(t *testing.T) {
	load := bulkLoad.with(func(l *writeLoad) { l.lightConfig = LogConfig{FlushMessages: 1 << 40, FlushMillis: 50} })
	r := newWriteRig(t, smallVolume, load)
	before := r.light.queueDelaysFlush()
	if got := r.run(load, 50*time.Millisecond); before || got.saturated || !r.light.queueDelaysFlush() {
		t.Errorf("staging stopped before the burst: %t; during it: %t; %v", before, r.light.queueDelaysFlush(), got)
	}
}

func TestLightRelaxedLogIsStagedDuringOverload(t *testing.T) {
	load := bulkLoad.with(func(l *writeLoad) { l.config, l.lightConfig, l.lightRate = relaxedConfig, relaxedConfig, 200 })
	r := newWriteRig(t, smallVolume, load)
	if got := r.run(load, 2*time.Second); got.lightP50 >= smallVolume.trip() {
		t.Errorf("light p50 %v", got.lightP50)
	}
}

func TestHeavyLogsLeaveTailMemory(t *testing.T) {
	load := writeLoad{logs: 4, batchBytes: 64_000, inFlight: 1000, lightRate: 200, memory: 48 << 20}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, time.Second)
	var peak int64
	for range 50 {
		r.run(load, 5*time.Millisecond)
		peak = max(peak, r.step.shards[0].tail.dirtyBytes())
	}
	if peak < load.memory*7/8 || peak > load.memory*7/8+plan.ChunkBytesMax {
		t.Errorf("up to %d of %d bytes were dirty", peak, load.memory)
	}
}
