package engine

import (
	"fmt"
	"testing"
	"time"

	"ringlog/engine/scheduler"
	"ringlog/internal/base/stages"
	"ringlog/test/kit/testenv"
)

var (
	noAppends = writeLoad{logs: 1, batchBytes: 1000}
	trickle   = writeLoad{logs: 1, batchBytes: 1000, rate: 200}
)

// pieceRate returns the MB/s that the device moves in whole pieces.
func (m deviceModel) pieceRate() float64 {
	piece := m.latency + m.transfer(operationBytesMax)
	requests := min(m.operations, float64(m.parallel)/piece.Seconds())
	working := 1.0
	if m.every > 0 {
		working -= m.pause.Seconds() / m.every.Seconds()
	}
	return working * min(m.megabytes, requests*operationBytesMax/1e6)
}

// trickleRate is pieceRate for what a trickle of appends leaves.
func (m deviceModel) trickleRate() float64 {
	requests := m.requests() - trickle.rate
	return min(m.pieceRate(), requests*operationBytesMax/1e6)
}

func forGridDevices(t *testing.T, test func(t *testing.T, device deviceModel)) {
	for _, device := range gridDevices {
		if device.quick || testenv.Soak() {
			t.Run(device.name, func(t *testing.T) { test(t, device.deviceModel) })
		}
	}
}

func TestTransfersFillAnIdleDevice(t *testing.T) {
	forGridDevices(t, func(t *testing.T, device deviceModel) {
		r := newWriteRig(t, device, noAppends)
		moved := r.startTransfers(compaction)
		r.run(noAppends, time.Second)
		got, floor := r.runMixed(noAppends, 2*time.Second, moved), 0.95*device.pieceRate()
		if t.Log(got); got.moved[0] < floor {
			t.Errorf("want %.1f MB/s", floor)
		}
	})
}

func TestTransfersTakeWhatATrickleLeaves(t *testing.T) {
	for name, load := range map[string]transferLoad{"consumers": consumers, "compaction on another shard": compaction.on(1)} {
		t.Run(name, func(t *testing.T) {
			forGridDevices(t, func(t *testing.T, device deviceModel) {
				appends := trickle.with(func(l *writeLoad) { l.shards, l.hot = 2, true })
				r := newWriteRig(t, device, appends)
				moved := r.startTransfers(load)
				r.run(appends, time.Second)
				got, floor := r.runMixed(appends, 2*time.Second, moved), 0.8*device.trickleRate()
				bound, _ := device.lightBounds(appends)
				if t.Log(got); got.moved[0] < floor || got.p50 > bound {
					t.Errorf("want %.1f MB/s, and a p50 of %v", floor, bound)
				}
			})
		})
	}
}

func TestCommitsDoNotFlushACacheFullOfBackgroundWrites(t *testing.T) {
	forGridDevices(t, func(t *testing.T, device deviceModel) {
		r := newWriteRig(t, device, trickle)
		moved := r.startTransfers(transferLoad{work: stages.Compaction, jobs: 1, writes: true})
		r.run(trickle, time.Second)
		got, floor := r.runMixed(trickle, time.Second, moved), 0.4*min(device.trickleRate(), device.bandwidth()/1e6)
		bound, _ := device.lightBounds(trickle)
		if t.Log(got); got.moved[0] < floor || got.p50 > bound {
			t.Errorf("want %.1f MB/s, and a p50 of %v", floor, bound)
		}
	})
}

// checkShares runs bulk appends, a light log, consumers and background work together.
func checkShares(t *testing.T, device deviceModel, appends writeLoad, reads, background transferLoad) {
	appends.lightRate = min(200, device.requests()/20)
	r := newWriteRig(t, device, appends)
	read, cleaned := r.startTransfers(reads), r.startTransfers(background)
	r.run(appends, 2*time.Second)
	got := r.runMixed(appends, 2*time.Second, read, cleaned)
	t.Log(got)
	foreground := got.megabytes + got.moved[0]
	if floor := device.throughputFloor(appends); foreground+got.moved[1] < floor {
		t.Errorf("want %.1f MB/s in all", floor)
	}
	if min(got.megabytes, got.moved[0]) < foreground/3 {
		t.Error("appends and reads must each have a third")
	}
	if share := foreground / scheduler.BackgroundShare; got.moved[1] < share/2 || got.moved[1] > 2*share {
		t.Errorf("background work must have about %.1f MB/s", share)
	}
	if bound, _ := device.lightBounds(appends); got.lightP50 > bound*3/2 {
		t.Errorf("want a light p50 of %v", bound*3/2)
	}
}

func TestClassesShareABusyDevice(t *testing.T) {
	forGridDevices(t, func(t *testing.T, device deviceModel) { checkShares(t, device, bulkLoad, consumers, compaction) })
}

func TestClassesShareADeviceAcrossShards(t *testing.T) {
	for name, hot := range map[string]bool{"appends on one shard": true, "appends on all": false} {
		t.Run(name, func(t *testing.T) {
			appends := bulkLoad.with(func(l *writeLoad) { l.logs, l.shards, l.hot = 8, 4, hot })
			checkShares(t, jitteryVolume, appends, consumers.on(1), compaction.on(2))
		})
	}
}

func TestBackgroundWorkYieldsToConsumers(t *testing.T) {
	appends := noAppends.with(func(l *writeLoad) { l.shards = 2 })
	r := newWriteRig(t, jitteryVolume, appends)
	read, cleaned := r.startTransfers(transferLoad{work: stages.ColdRead, jobs: 8}), r.startTransfers(compaction.on(1))
	r.run(appends, time.Second)
	got, rate := r.runMixed(appends, time.Second, read, cleaned), jitteryVolume.pieceRate()
	if got.moved[0] < 0.8*rate || got.moved[1] < rate/scheduler.BackgroundShare/2 {
		t.Error(got)
	}
	if pace, m := r.step.BackgroundPace(), r.metrics(); pace.Slowdown != scheduler.BackgroundShare || m.BackgroundSlowdown != pace.Slowdown {
		t.Errorf("the slowdown is %d, and its metric %d", pace.Slowdown, m.BackgroundSlowdown)
	}
	if waited := r.step.Disks()[0].WaitedFor; waited < time.Second {
		t.Errorf("consumers have waited for %v", waited)
	}
}

func TestBackgroundWorkYieldsToASteadyLoad(t *testing.T) {
	forGridDevices(t, func(t *testing.T, device deviceModel) {
		load := writeLoad{logs: 12, batchBytes: 16_000, rate: min(device.requests()/4, device.bandwidth()/5/16_000)}
		r := newWriteRig(t, device, load)
		alone := r.run(load, time.Second)
		moved := r.startTransfers(compaction)
		r.run(load, time.Second)
		got := r.runMixed(load, 2*time.Second, moved)
		bound, _ := device.lightBounds(load)
		if t.Log(alone.p50, got); got.p50 > 2*bound || got.moved[0] < device.pieceRate()/4 {
			t.Errorf("want a p50 of %v, and a quarter of the device for background work", 2*bound)
		}
	})
}

func TestBackgroundWorkKeepsUpWithTheAppendsThatCauseIt(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*Log)
		factor  float64 // the fewest bytes that the work moves for each appended one
	}{
		"compaction": {func(l *Log) { l.config.Compact, l.shard.cleaner.running = true, true }, 3},
		"upload":     {func(l *Log) { l.uploadsUntil = time.Hour }, 1.1},
		"move":       {func(l *Log) { l.copying = true }, 1.1},
	} {
		r := newWriteRig(t, jitteryVolume, bulkLoad)
		for _, l := range r.targets {
			c.prepare(l)
		}
		moved := r.startTransfers(compaction)
		r.run(bulkLoad, 3*time.Second)
		if got := r.runMixed(bulkLoad, 2*time.Second, moved); got.moved[0] < c.factor*got.megabytes || got.megabytes < jitteryVolume.megabytes/8 {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// stepLatency and stepBandwidth return the device after it has degraded by a factor.
func stepLatency(m deviceModel, factor int) deviceModel {
	m.latency *= time.Duration(factor)
	return m
}

func stepBandwidth(m deviceModel, factor int) deviceModel {
	m.megabytes /= float64(factor)
	return m
}

// degradedFloor returns the MB/s that a closed loop must reach by writing directly. A commit waits for the one before it,
// and each takes the slowest of a log's pieces and the file system's two trips.
func (m deviceModel) degradedFloor(l writeLoad) float64 {
	window := float64(l.inFlight * l.batchBytes)
	commit := m.slowestOf(window/float64(l.logs)/operationBytesMax, 0) + 2*m.trip()
	return 0.85 * min(m.bandwidth(), window/(2*commit.Seconds())) / 1e6
}

// forSteps passes the degraded device, and the time in which the scheduler must adapt to it: some round trips, after the
// device has worked off what it was given at full speed.
func forSteps(t *testing.T, test func(t *testing.T, healthy, degraded deviceModel, settle time.Duration)) {
	healthy := jitteryVolume
	healthy.parallel, healthy.burst = 1024, 10*time.Millisecond
	for name, degrade := range map[string]func(deviceModel, int) deviceModel{"latency": stepLatency, "bandwidth": stepBandwidth} {
		for _, factor := range []int{10, 100, 300, 1000} {
			if factor != 300 && !testenv.Soak() {
				continue
			}
			degraded := degrade(healthy, factor)
			trip := degraded.trip() + time.Duration(operationBytesMax/degraded.bandwidth()*1e9)
			t.Run(fmt.Sprint(name, "/", factor), func(t *testing.T) { test(t, healthy, degraded, time.Second+16*trip) })
		}
	}
}

func TestAppendsFollowADeviceThatChanges(t *testing.T) {
	for name, load := range map[string]writeLoad{
		"small batches": {logs: 4, batchBytes: 16_000, inFlight: 1000},
		"bulk":          {logs: 8, batchBytes: 1_000_000, inFlight: 24, shards: 2},
	} {
		t.Run(name, func(t *testing.T) {
			forSteps(t, func(t *testing.T, healthy, degraded deviceModel, settle time.Duration) {
				r := newWriteRig(t, healthy, load)
				r.run(load, time.Second/2)
				r.device.deviceModel = degraded
				r.run(load, settle)
				got, floor := r.run(load, 4*settle), degraded.degradedFloor(load)
				if t.Logf("degraded: %.2f of the floor: %v", got.megabytes/floor, got); got.megabytes < floor {
					t.Errorf("want %.2f MB/s", floor)
				}
				if pending := r.step.Disks()[0].Pending; pending >= SlowAfter {
					t.Errorf("an operation has been at the device for %v", pending)
				}
				r.device.deviceModel = healthy
				r.run(load, settle/4+time.Second)
				got, floor = r.run(load, time.Second/2), healthy.throughputFloor(load)
				if t.Logf("healthy: %.2f of the floor: %v", got.megabytes/floor, got); got.megabytes < floor {
					t.Errorf("want %.1f MB/s", floor)
				}
			})
		})
	}
}

func TestTransfersFollowADeviceThatChanges(t *testing.T) {
	const jobs = 16
	appends := trickle.with(func(l *writeLoad) { l.rate = 10 })
	forSteps(t, func(t *testing.T, healthy, degraded deviceModel, settle time.Duration) {
		r := newWriteRig(t, healthy, appends)
		moved := r.startTransfers(transferLoad{work: stages.Compaction, jobs: jobs})
		check := func(device deviceModel, settle, duration time.Duration) {
			t.Helper()
			r.device.deviceModel = device
			r.run(appends, settle)
			offered := jobs * coldBytesMax / 1e6 / device.slowestOf(coldBytesMax/operationBytesMax, operationBytesMax).Seconds()
			got, floor := r.runMixed(appends, duration, moved), 0.6*min(device.pieceRate(), offered)
			if t.Logf("%.2f of the floor: %v", got.moved[0]/floor, got); got.moved[0] < floor {
				t.Errorf("want %.2f MB/s", floor)
			}
		}
		r.run(appends, time.Second/2)
		check(degraded, 2*settle, 4*settle)
		check(healthy, settle/4+6*time.Second, time.Second/2) // the ceiling is measured again after five
	})
}

func TestTransfersStayBelowASlicedLimit(t *testing.T) {
	device := deviceModel{latency: 100 * time.Microsecond, parallel: 16, megabytes: 125, operations: 3000, burst: 100 * time.Millisecond, sliced: true}
	for _, load := range []transferLoad{compaction, {work: stages.DiskMove, jobs: 1, writes: true}} {
		r := newWriteRig(t, device, trickle)
		moved := r.startTransfers(load)
		r.run(trickle, time.Second)
		if got := r.runMixed(trickle, 2*time.Second, moved); got.p50 > 2*device.trip() || got.moved[0] < 0.75*device.megabytes {
			t.Errorf("%+v: %v", load, got)
		}
	}
}

func TestAppendsEarnNothingForWorkThatIsNotRunning(t *testing.T) {
	r := newWriteRig(t, jitteryVolume, bulkLoad)
	for _, l := range r.targets {
		l.config.Compact = true
	}
	moved := r.startTransfers(transferLoad{work: stages.Scrub, jobs: 4})
	r.run(bulkLoad, time.Second)
	if got := r.runMixed(bulkLoad, time.Second, moved); got.moved[0] > 2*got.megabytes/scheduler.BackgroundShare {
		t.Error(got)
	}
}

func TestOneSlowReadDoesNotSlowTheScheduler(t *testing.T) {
	r := newWriteRig(t, jitteryVolume, bulkLoad)
	r.device.latency = 3 * time.Second
	r.step.shards[0].start("read", func(j *job) { _ = j.readPieces(endlessFile, make([]byte, 8<<10), 0) })
	r.run(noAppends, 20*time.Second)
	r.device.deviceModel = jitteryVolume
	if got := r.run(bulkLoad, time.Second); !got.saturated {
		t.Error(got)
	}
}

func TestTransfersFillADistantDeviceBesideATrickle(t *testing.T) {
	for _, factor := range []int{20, 30, 100} {
		device := stepLatency(jitteryVolume, factor)
		device.parallel = 1024
		r := newWriteRig(t, device, trickle)
		moved := r.startTransfers(transferLoad{work: stages.ColdRead, jobs: 40})
		r.run(trickle, time.Second+80*device.trip())
		if got := r.runMixed(trickle, 2*time.Second, moved); got.moved[0] < 0.7*device.pieceRate() {
			t.Errorf("with a latency of %v: %v", device.latency, got)
		}
	}
}

func TestTransfersSlowDownForCommitsThatFlushTheirWrites(t *testing.T) {
	device := deviceModel{latency: 100 * time.Microsecond, sigma: 0.3, parallel: 16, flush: 100 * time.Microsecond, drain: 200, megabytes: 480, operations: 50000}
	r := newWriteRig(t, device, trickle)
	alone := r.run(trickle, time.Second)
	moved := r.startTransfers(transferLoad{work: stages.Compaction, jobs: 1, writes: true})
	r.run(trickle, 2*time.Second)
	if got := r.runMixed(trickle, 4*time.Second, moved); got.p50 > 2*alone.p50 || got.moved[0] < device.drain/scheduler.BackgroundShare*0.9 {
		t.Errorf("alone: p50 %v; then %v", alone.p50, got)
	}
}

func TestTransfersLeaveAVolumeTokensForCommits(t *testing.T) {
	r := newWriteRig(t, jitteryVolume, trickle)
	alone := r.run(trickle, 2*time.Second)
	moved := r.startTransfers(consumers)
	r.run(trickle, time.Second)
	if got := r.runMixed(trickle, 3*time.Second, moved); got.p50 > alone.p50*115/100 {
		t.Errorf("alone: p50 %v; then %v", alone.p50, got)
	}
}

func TestRareCommitFindsLittleInTheCache(t *testing.T) {
	device := deviceModel{latency: 100 * time.Microsecond, parallel: 16, flush: 100 * time.Microsecond, drain: 200, megabytes: 480, operations: 50000}
	rare := trickle.with(func(l *writeLoad) { l.rate = 4 })
	r := newWriteRig(t, device, rare)
	r.startTransfers(transferLoad{work: stages.Compaction, jobs: 1, writes: true})
	r.run(rare, 2*time.Second)
	if bound, _ := device.lightBounds(rare); r.run(rare, 3*time.Second).p50 > bound {
		t.Errorf("a commit waits for over %v", bound)
	}
}

func TestTransfersMakeRoomAsSoonAsAppendsBegin(t *testing.T) {
	r := newWriteRig(t, jitteryVolume, noAppends)
	r.startTransfers(transferLoad{work: stages.ColdRead, jobs: 8})
	r.run(noAppends, 2*time.Second)
	r.run(trickle, 25*time.Millisecond)
	if bound, _ := jitteryVolume.lightBounds(trickle); r.run(trickle, 30*time.Millisecond).p50 > bound/2 {
		t.Errorf("commits still wait for over %v", bound/2)
	}
}

func TestConsumersDoNotSaturateADiskThatHasRoomForItsAppends(t *testing.T) {
	load := writeLoad{logs: 12, batchBytes: 16_000, rate: 1875}
	r := newWriteRig(t, smallVolume, load)
	r.run(load, time.Second)
	read := r.startTransfers(consumers)
	r.run(load, time.Second)
	bound, _ := smallVolume.lightBounds(load)
	if got := r.runMixed(load, 2*time.Second, read); got.p50 > bound || got.moved[0] < got.megabytes {
		t.Errorf("%v, want a p50 of %v and reads that keep up", got, bound)
	}
}
