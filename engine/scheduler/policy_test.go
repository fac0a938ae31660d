package scheduler

import (
	"testing"
	"time"

	"ringlog/engine/plan"
)

func TestDecide(t *testing.T) {
	room := Conditions{FrameBytes: plan.FrameBytesMax, DirectFrom: directMax}
	local, saturated, stuck := room, room, room
	local.ShortTrips, saturated.DirectFrom, stuck.JournalStuck = true, 80<<10, true
	for name, c := range map[string]struct {
		log        Log
		conditions Conditions
		want       State
	}{
		"fits a frame":          {Log{Pending: 400 << 10}, room, Queued},
		"exceeds a frame":       {Log{Pending: 512 << 10}, room, Writing},
		"entries in flight":     {Log{Pending: 512 << 10, InFrames: true}, room, Draining},
		"drained":               {Log{State: Draining, Pending: 100}, saturated, Writing},
		"recycled":              {Log{Pending: 64 << 10, Overwrite: true, Serial: serialMin}, room, Writing},
		"recycled, pipelined":   {Log{Pending: 64 << 10, Overwrite: true}, room, Queued},
		"slow copy":             {Log{Pending: 300 << 10, Serial: serialMin}, local, Writing},
		"staged":                {Log{Pending: DirectMin, Relaxed: true, Staged: true}, room, Writing},
		"waits for its turn":    {Log{Pending: 400 << 10}, saturated, Queued},
		"reaches the limit":     {Log{State: Queued, HasTurn: true, Pending: 80 << 10}, saturated, Writing},
		"below the limit":       {Log{State: Queued, HasTurn: true, Pending: 79 << 10}, saturated, Journaling},
		"write-back is due":     {Log{State: Queued, HasTurn: true, Pending: 100, Unwritten: 300 << 10}, saturated, Writing},
		"waits for its fsync":   {Log{State: Syncing, Pending: 64 << 10}, saturated, Syncing},
		"overlaps its fsync":    {Log{State: Syncing, Pending: 1 << 20}, saturated, Writing},
		"unsynced stays direct": {Log{State: Syncing, Light: true, Pending: 100}, room, Syncing},
		"stuck journal":         {Log{State: Queued, HasTurn: true, Light: true, Pending: DirectMin}, stuck, Writing},
		"light":                 {Log{State: Queued, HasTurn: true, Light: true, Pending: 100 << 10}, saturated, Journaling},
	} {
		if got := Decide(c.log, c.conditions); got != c.want {
			t.Errorf("%s: state %d, want %d", name, got, c.want)
		}
	}
}

// disk reports for one shard.
type disk struct {
	Device
	shard Shard
	now   time.Duration
}

// write reports large direct writes at so many MB/s.
func (d *disk) write(duration time.Duration, megabytes int64, busy bool) {
	for end := d.now + duration; d.now < end; {
		d.now += reportInterval
		bytes := megabytes * reportInterval.Microseconds()
		if d.shard.sample = (sample{written: bytes, direct: bytes, writes: 1}); busy {
			d.shard.sample.busy, d.shard.sample.queued = reportInterval, reportInterval
		}
		d.Report(d.now, 0, &d.shard)
	}
}

func TestStatesOfADevice(t *testing.T) {
	var d disk
	for _, step := range []struct {
		name      string
		duration  time.Duration
		megabytes int64
		busy      bool
		load      Load
		capacity  float64
	}{
		{"burst", Period, 100, true, Spare, 0},
		{"overload", time.Minute, 100, true, Saturated, 100e6},
		{"slower device", time.Second, 80, true, Saturated, 80e6},
		{"fits once", 20 * time.Second, 60, false, Rationed, 80e6},
		{"fits twice", time.Second, 30, false, Spare, 80e6},
		{"overload again", time.Second, 80, true, Saturated, 80e6},
		{"faster device", time.Minute, 60, false, Spare, 80e6},
	} {
		if d.write(step.duration, step.megabytes, step.busy); d.Load != step.load || d.Capacity != step.capacity {
			t.Fatalf("%s: %v with a capacity of %.0f", step.name, d.Load, d.Capacity)
		}
	}
}

func TestLightLogsAreAFewBytesOfTheLoad(t *testing.T) {
	const small, crowd, bulk = 20, 30, 50
	for crowdBytes, crowdIsLight := range map[int64]bool{1 << 20: true, 50 << 20: false} {
		var d disk
		d.shard.Appended(small, 1000, 0)
		d.shard.Appended(crowd, crowdBytes, 0)
		d.shard.Appended(bulk, 100<<20, 0)
		d.write(reportInterval, 0, false)
		if s := &d.shard; !s.Light(small) || s.Light(crowd) != crowdIsLight || s.Light(bulk) {
			t.Errorf("with %d bytes of the crowd, logs are light up to a weight of %d", crowdBytes, s.lightMax)
		}
	}
}

func TestLogStaysLightWhileHeavyLogsWaitForATrim(t *testing.T) {
	const small, bulk = 30, 50
	var d disk
	d.shard.Appended(bulk, 100<<20, 0)
	for range 20 {
		d.shard.Appended(small, 100<<10, 0)
		d.write(Period, 100, true)
	}
	if !d.shard.Light(small) {
		t.Errorf("logs are light up to a weight of %d", d.shard.lightMax)
	}
}

func TestMissedProbeIsRetried(t *testing.T) {
	s := Shard{Limits: Limits{contended: true}}
	if !s.drains(0, 0) || s.drains(waitMax, 0) || !s.drains(probeRetry*waitMax, 0) {
		t.Error("the device must be drained for a limited time, and again later")
	}
}

func TestHungWriteDoesNotStopTheQueue(t *testing.T) {
	var d disk
	d.write(time.Second, 0, false)
	d.shard.Submitted(Operation{Bytes: windowMax, At: d.now})
	if at := d.shard.AdmitsAt(d.now, 0, 0); at != d.now+waitMax {
		t.Errorf("next write at %v", at)
	}
}

func TestIdleTimeFollowsAStepButNotAPause(t *testing.T) {
	const ms = time.Millisecond
	probe, queued := Operation{Bytes: plan.PieceBytes, Probe: true}, Operation{Bytes: plan.PieceBytes}
	times, steps := idleTimes{small: ms, large: 2 * ms}, stepDetector{}
	for _, step := range []struct {
		name      string
		operation Operation
		took      []time.Duration
		large     time.Duration
	}{
		{"a queue", queued, []time.Duration{300 * ms, 300 * ms}, 2 * ms},
		{"a pause", probe, []time.Duration{300 * ms, 3 * ms}, 3 * ms},
		{"a brownout", probe, []time.Duration{400 * ms, 300 * ms}, 300 * ms},
		{"a burst credit", queued, []time.Duration{ms, ms, ms, 300 * ms}, 300 * ms},
		{"the recovery", queued, []time.Duration{ms, 2 * ms, ms, ms}, 2 * ms},
	} {
		for _, took := range step.took {
			steps.observe(&times, step.operation, took)
		}
		if times.large != step.large {
			t.Fatalf("after %s: %v, want %v", step.name, times.large, step.large)
		}
	}
	if got := times.idle(Operation{Bytes: 1}); got != 2*ms {
		t.Errorf("a small write has kept its estimate of %v", got)
	}
}

func TestRecoveredDeviceLosesItsCapacity(t *testing.T) {
	var d disk
	d.write(time.Minute, 2, true)
	if d.write(3*Period, 10, false); d.Load != Spare || d.Capacity != 0 {
		t.Errorf("%v with a capacity of %.0f", d.Load, d.Capacity)
	}
}

func TestTransfersUseADiskOnWhichWritesAreStuck(t *testing.T) {
	var d disk
	d.write(time.Second, 0, true) // as when a full disk prevents the journal's trim
	d.shard.charge(Background, Operation{Bytes: plan.PieceBytes, At: d.now})
	if !d.BackgroundYields() || d.shard.TransferAt(d.now, Background, Probes{Write: time.Hour}) <= d.now || !d.shard.FillsIdleDisk(d.now, Background) {
		t.Error("background work must yield, and still fill the idle disk")
	}
}

func TestSlowWriteDoesNotCountAsHung(t *testing.T) {
	var d disk
	d.write(time.Second, 0, false)
	d.shard.writes.idle = 2 * time.Second
	d.shard.Submitted(Operation{Bytes: windowMax, At: d.now})
	if at := d.shard.AdmitsAt(d.now, 0, 0); at <= d.now+d.shard.writes.idle {
		t.Errorf("next write after %v", at-d.now)
	}
}

func TestBurstCreditDoesNotInflateTheTransferWindow(t *testing.T) {
	const idle, bytesPerReport = 2 * time.Millisecond, 2 << 20
	for _, appended := range []int64{0, 1000} {
		d := disk{}
		d.times.largeRead = idle
		for ; d.now < time.Second; d.now += reportInterval {
			d.shard.sample = sample{idle: idle, appended: appended, classes: [Classes]classSample{Foreground: {cost: bytesPerReport}}}
			d.shard.transfers.bytes += plan.PieceBytes // no piece has met a queue
			d.Report(d.now, 0, &d.shard)
		}
		queue := time.Duration(d.shard.TransferWindow()) * reportInterval / bytesPerReport
		if bounded := queue < 2*idle; bounded != (appended > 0) {
			t.Errorf("with %d appended bytes, the window holds %v of transfers", appended, queue)
		}
	}
}

func TestReadsDoNotMatchSecondCopies(t *testing.T) {
	for _, c := range []struct{ appended, written, want float64 }{{30, 60, 30}, {60, 60, 60}, {0, 60, 30}, {60, 0, 0}} {
		d := Device{rates: rates{appended: c.appended, written: c.written}}
		d.shares[Foreground].yields = true
		d.setRates(0)
		if got := d.shares[Foreground].floor; got != c.want {
			t.Errorf("%+v: reads get %v", c, got)
		}
	}
}

func TestOnlyAFastDeviceHasACeiling(t *testing.T) {
	for idle, want := range map[time.Duration]bool{time.Millisecond: true, 6 * time.Millisecond: true, 20 * time.Millisecond: false} {
		var d disk
		for ; d.now < time.Second; d.now += reportInterval {
			d.shard.sample = sample{idle: idle, classes: [Classes]classSample{Foreground: {cost: 1 << 20, waited: reportInterval}}}
			d.Report(d.now, 0, &d.shard)
		}
		if got := d.ceiling.rate > 0; got != want {
			t.Errorf("with an idle time of %v: a ceiling of %.0f", idle, d.ceiling.rate)
		}
	}
}

func TestWritesThatTakeTwoLongTripsDoNotShrinkTheWindow(t *testing.T) {
	const trip = 300 * time.Millisecond
	for pieces, grows := range map[int64]bool{2: false, 8: true} {
		s := Shard{times: idleTimes{large: trip}, writes: window{bytes: pieces * plan.PieceBytes, inFlight: pieces * plan.PieceBytes}}
		s.Completed(2*trip, Operation{Bytes: plan.PieceBytes}, true)
		if got := s.writes.bytes > pieces*plan.PieceBytes; got != grows {
			t.Errorf("a window of %d pieces now has %d bytes", pieces, s.writes.bytes)
		}
	}
}

func TestAFastShardWritesSmallerBatchesOnce(t *testing.T) {
	for _, c := range []struct {
		rate, writers float64
		want          int64
	}{{copyRateMax / 2, 1, directMax}, {copyRateMax, 1, fastDirectFrom}, {copyRateMax, 4, directMax}} {
		d := Device{Limits: Limits{AppendRate: c.rate, writers: c.writers}}
		if d.ration(time.Second, 0); d.directFrom != c.want {
			t.Errorf("%.0f bytes a second on %.0f shards: direct from %d", c.rate, c.writers, d.directFrom)
		}
	}
}
