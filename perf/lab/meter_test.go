package lab

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
)

// queueDriver is a system that stalls at first, and then serves capacity records per second in their order.
type queueDriver struct {
	Bare
	stall    time.Duration
	capacity float64
}

func (d queueDriver) Produce(ctx context.Context, job Job) error {
	job.Started(0)
	start := time.Now()
	free := start.Add(d.stall)
	for due := start; job.Length == 0 || due.Sub(start) < job.Length; {
		if err := pacing.Sleep(ctx, max(0, time.Until(free), time.Until(due))+time.Duration(1e9/d.capacity)); err != nil {
			return err
		}
		job.Completed(due, time.Now(), 1, 1)
		if job.Rate == 0 {
			due = time.Now()
		} else {
			due = due.Add(time.Duration(1e9 / job.Rate))
		}
	}
	return nil
}

func (d queueDriver) Consume(ctx context.Context, job Job) error { return d.Produce(ctx, job) }

func TestRatesExcludeTheBacklogOfTheWarmUp(t *testing.T) {
	for _, test := range []struct{ capacity, rate, catchUp float64 }{{5000, 1000, 1000}, {200, 200, 0}} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := Load("ping", "rate=1000", "warm_up=1s", "duration=3s", "groups=1")
			r, err := Run(t.Context(), w, Target{Driver: queueDriver{stall: time.Second, capacity: test.capacity}}, func(string) {})
			for _, f := range []Flow{r.Produce, r.Consume} {
				if err != nil || math.Abs(f.RecordsPerSecond-test.rate) > 1 || math.Abs(1000*f.MBPerSecond-test.rate) > 1 || math.Abs(float64(f.CatchUpRecords)-test.catchUp) > 2 {
					t.Errorf("%+v: %v, %d caught up, %v", test, f, f.CatchUpRecords, err)
				}
			}
		})
	}
}

func TestRatesIncludeADeliberateBacklog(t *testing.T) {
	r := run{job: Job{Workload: Workload{Rate: 10, Groups: 1, BacklogBytes: 1}}, produce: newMeter(), consume: newMeter()}
	r.setOffers()
	r.consume.add(epoch, epoch, Totals{Records: 500})
	r.consume.sample(1)
	if f := r.consume.result(1); f.RecordsPerSecond != 500 {
		t.Errorf("drained at %v", f)
	}
}
