package lab

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/perf/watchdog"
	"ringlog/record"
)

// delayDriver acknowledges each record after 7 ms.
type delayDriver struct {
	Bare
	err     error
	deleted bool
}

func (d *delayDriver) DeleteTopic(ctx context.Context, _ Job) error {
	d.deleted = ctx.Err() == nil
	return nil
}

func (d *delayDriver) Produce(ctx context.Context, job Job) error {
	return job.Generate(ctx, []Sender{func(_, _ []byte, done func(error)) { time.AfterFunc(7*time.Millisecond, func() { done(d.err) }) }})
}

func TestRunMeasuresKnownLoadAndCleansUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := Load("ping", "warm_up=1s", "duration=7s")
		driver := new(delayDriver)
		r, err := Run(t.Context(), w, Target{Driver: driver}, func(string) {})
		if err != nil || r.Produce.Records != 1000 || r.Produce.Bytes != 1e6 || r.Produce.Latency.Count != 1000 ||
			r.Produce.Latency.P50/10 != 700 || len(r.Series) != 7 || !driver.deleted {
			t.Errorf("%+v, %v", r.Produce, err)
		}
		driver = &delayDriver{err: errors.New("rejected")}
		if r, err = Run(t.Context(), w, Target{Driver: driver}, func(string) {}); !errors.Is(err, driver.err) || r.Error == "" || !driver.deleted {
			t.Errorf("failed run: %v, topic deleted: %v", err, driver.deleted)
		}
	})
}

// frozenDriver connects and then gets no response.
type frozenDriver struct{ Bare }

func (frozenDriver) Produce(ctx context.Context, job Job) error {
	if job.Scanners > 0 { // the prefill
		return nil
	}
	return job.Generate(ctx, []Sender{func(_, _ []byte, _ func(error)) {}})
}

func (frozenDriver) Consume(ctx context.Context, job Job) error {
	job.Started(0)
	<-ctx.Done()
	return ctx.Err()
}

func TestRunTimesOutOnlyWithoutResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			driver    Driver
			overrides []string
			want      error
		}{
			{new(delayDriver), nil, nil},
			{frozenDriver{}, nil, watchdog.ErrTimeout},
			{frozenDriver{}, []string{"rate=1"}, watchdog.ErrTimeout},
			{frozenDriver{}, []string{"producers=0", "scanners=1", "prefill_bytes=1000"}, watchdog.ErrTimeout},
		} {
			w, err := Load("ping", append(test.overrides, "warm_up=2s", "duration=3s")...)
			if err == nil {
				_, err = Run(t.Context(), w, Target{Driver: test.driver, Timeout: 100 * time.Millisecond}, func(string) {})
			}
			if !errors.Is(err, test.want) {
				t.Errorf("%T, %v: %v, want %v", test.driver, test.overrides, err, test.want)
			}
		}
	})
}

func TestStallAtTheEndCountsAsLatencyOnly(t *testing.T) {
	m := newMeter()
	m.open(epoch, epoch.Add(time.Second))
	m.sample(1)
	m.add(epoch, epoch.Add(5*time.Second), Totals{Records: 1})
	if flow := m.result(1); flow.Records != 0 || flow.Latency.Max < 5e6 {
		t.Errorf("%+v", flow)
	}
}

func TestOpenLoopScheduleIgnoresDelays(t *testing.T) {
	for _, rate := range []float64{200, 1e6} {
		job := Job{Workload: defaultWorkload("w"), Length: time.Minute}
		job.Rate = rate
		if got := newProducer(&job, 0, nil, nil).due(int64(rate), epoch, epoch.Add(time.Hour)).Sub(epoch); got != 4*time.Second {
			t.Errorf("rate %v over four producers: due after %v", rate, got)
		}
	}
}

func TestPayloads(t *testing.T) {
	for _, share := range []float64{0, 0.5, 0.9} {
		value := newPayloads(Workload{RecordBytes: 50_000, Compressibility: share}, 0).value(nil)
		packed, err := record.Compress(nil, record.CodecZstd, value)
		if saved := 1 - float64(len(packed))/50_000; err != nil || math.Abs(saved-share) > 0.03 {
			t.Errorf("compressibility %v saved %v: %v", share, saved, err)
		}
	}
	for skew, want := range map[float64]float64{0: 0.01, 1: 0.15, 2: 0.505} {
		p, shares := newPayloads(Workload{Keys: 100, KeySkew: skew}, 0), map[string]float64{}
		for range 200_000 {
			shares[string(p.key(nil))] += 1.0 / 200_000
		}
		if len(shares) != 100 || math.Abs(shares["key-1"]/want-1) > 0.1 {
			t.Errorf("skew %v: %d keys, the first has a share of %v", skew, len(shares), shares["key-1"])
		}
	}
}

func TestBuffersFollowTheRecordsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := Load("ping", "depth=50")
		for delay, want := range map[time.Duration]int{0: 1, time.Second: 50} {
			job, buffers := Job{Workload: w, Count: 200, flow: newMeter()}, map[*byte]bool{}
			err := job.Generate(t.Context(), []Sender{func(_, value []byte, done func(error)) {
				buffers[&value[0]] = true
				time.AfterFunc(delay, func() { done(nil) })
				synctest.Wait()
			}})
			if err != nil || len(buffers) != want || job.flow.records() != 200 {
				t.Errorf("delay %v: %d buffers, %d records, %v", delay, len(buffers), job.flow.records(), err)
			}
		}
	})
}

func TestRecordsThatShareASlotAreAllCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const window = 19 * sharedSlotRecords
		w, _ := Load("ping", "record_bytes=90", fmt.Sprint("batch_bytes=", 100*window), "warm_up=0s", "duration=70ms")
		job, sent, acknowledged := Job{Workload: w, Length: w.Duration.Duration, flow: newMeter()}, 0, atomic.Int64{}
		job.flow.open(time.Now(), time.Now().Add(job.Length))
		err := job.Generate(t.Context(), []Sender{func(_, _ []byte, done func(error)) {
			sent++
			if inFlight := sent - int(acknowledged.Load()); inFlight > window {
				t.Errorf("%d records are in flight", inFlight)
			}
			delay := time.Millisecond
			if sent%sharedSlotRecords == 5 {
				delay = 7 * time.Millisecond
			}
			time.AfterFunc(delay, func() { acknowledged.Add(1); done(nil) })
		}})
		job.flow.sample(1)
		flow := job.flow.result(1)
		if err != nil || sent != 10*window || flow.Totals != (Totals{Records: 10 * window, Bytes: 900 * window}) || flow.Latency.Count != 10*window || flow.Latency.P50/10 != 700 {
			t.Errorf("sent %d, counted %+v, latency %+v: %v", sent, flow.Totals, flow.Latency, err)
		}
	})
}

func TestOnlyUnpacedSmallRecordsOfOneBatchShareASlot(t *testing.T) {
	for setting, want := range map[string]int{"rate=0": sharedSlotRecords, "rate=1000000": 1, "keys=10": 1, "topics=2": 1, "record_bytes_max=1000": 1, "batch_bytes=16384": 1} {
		w, err := Load("client", "record_bytes=100", setting)
		timed, counted := Job{Workload: w, Length: time.Second}, Job{Workload: w, Count: 5}
		if err != nil || timed.slotRecords() != want || counted.slotRecords() != 1 {
			t.Errorf("%s: %d records, and %d with a count: %v", setting, timed.slotRecords(), counted.slotRecords(), err)
		}
	}
}

func TestWideSizeRangeDoesNotMultiplyTheWindow(t *testing.T) {
	for largest, want := range map[int]int{0: 500, 2000: 500, 2<<20 - 90: 32, 64 << 20: 5} {
		if got := (Workload{Depth: 5, BatchBytes: 10_000, RecordBytes: 90, RecordBytesMax: largest}).Window(); got != want {
			t.Errorf("up to %d bytes: %d records, want %d", largest, got, want)
		}
	}
}

func TestOverloadWithoutLatencyNamesTheFlag(t *testing.T) {
	r := Result{Workload: defaultWorkload("w"), Sample: Sample{Seconds: 1, Produce: Flow{Totals: Totals{Records: 9}, RecordsPerSecond: 9}}}
	for rate, want := range map[float64]bool{2e6: true, 9: false, 0: false} {
		r.Workload.Rate = rate
		if evidence := strings.Join(Judge(r).Evidence, "; "); strings.Contains(evidence, "--rate max") != want {
			t.Errorf("rate %v: %s", rate, evidence)
		}
	}
}
