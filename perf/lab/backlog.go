package lab

// A backlog is written before the run. The groups wait at its start during the warm-up, and
// read from the beginning of the measured period while the producers continue. Their lag is
// the difference between the records produced and those that the average group has consumed.

import (
	"context"
	"fmt"
	"time"

	"ringlog/internal/base/chart"
	"ringlog/internal/base/pacing"
)

const (
	// caughtUpLag is the lag, in time of production, at which a backlog counts as drained.
	caughtUpLag       = 500 * time.Millisecond
	drainPollInterval = 10 * time.Millisecond
)

// Drain is how the average group read a backlog, until it caught up or the measured period ended.
type Drain struct {
	CaughtUp bool `json:"caught_up"`
	// BacklogRecords and RemainingRecords are the lag at the start and after Seconds.
	BacklogRecords   int64   `json:"backlog_records"`
	RemainingRecords int64   `json:"remaining_records"`
	Seconds          float64 `json:"seconds"`
	// The rates include the records that were produced meanwhile.
	RecordsPerSecond float64 `json:"records_per_s"`
	MBPerSecond      float64 `json:"mb_per_s"`
}

// advance takes the records produced and consumed since the drain began.
func (d *Drain) advance(seconds float64, produced, consumed int64, recordBytes float64) {
	d.Seconds, d.RemainingRecords = seconds, max(0, d.BacklogRecords+produced-consumed)
	d.RecordsPerSecond = float64(consumed) / seconds
	d.MBPerSecond = d.RecordsPerSecond * recordBytes / 1e6
	d.CaughtUp = consumed >= d.BacklogRecords && float64(d.RemainingRecords) <= float64(produced)/seconds*caughtUpLag.Seconds()
}

// completedSeconds is 0 unless the groups caught up.
func (d Drain) completedSeconds() float64 {
	if !d.CaughtUp {
		return 0
	}
	return d.Seconds
}

type backlog struct {
	records     int64
	recordBytes float64
	released    chan struct{}
}

// awaitRelease holds a consumer back until the drain begins, if there is a backlog.
func (b *backlog) awaitRelease(ctx context.Context) {
	if b == nil {
		return
	}
	select {
	case <-b.released:
	case <-ctx.Done():
	}
}

// drainBacklog releases the groups and follows their lag during the measured period.
func (r *run) drainBacklog(ctx context.Context) (drain Drain) {
	b := r.job.backlog
	if b == nil {
		return drain
	}
	start, warmUp := time.Now(), r.produce.records()
	drain.BacklogRecords = b.records + warmUp
	close(b.released)
	for !drain.CaughtUp && time.Since(start) < r.job.Duration.Duration && pacing.Sleep(ctx, drainPollInterval) == nil {
		drain.advance(time.Since(start).Seconds(), r.produce.records()-warmUp, r.consume.records()/int64(r.job.Groups), b.recordBytes)
	}
	return drain
}

// backlogRemains reports whether the groups had a backlog and did not catch up, or fell behind
// again by more than a run without a backlog may.
func (r Result) backlogRemains() bool {
	allowed := r.Produce.RecordsPerSecond * (caughtUpLag.Seconds() + (1-keepsUpShare)*r.Seconds)
	return r.Workload.BacklogBytes > 0 && (!r.Drain.CaughtUp || float64(r.finalLag()) > allowed)
}

// finalLag is the average group's lag at the end of the measured period. Drain ends when the group first catches up.
func (r Result) finalLag() int64 {
	if !r.Drain.CaughtUp {
		return r.Drain.RemainingRecords
	}
	return r.Drain.BacklogRecords + r.Produce.Records - r.Consume.Records/int64(max(1, r.Workload.Groups))
}

// drainNotes says why a drain's figures may not be what the reader takes them for.
func (r Result) drainNotes() []string {
	switch {
	case r.backlogRemains() && r.Drain.CaughtUp:
		return []string{"the groups drained the backlog, but then fell behind again"}
	case r.backlogRemains():
		return []string{fmt.Sprintf("the backlog was not drained: it went from %s to %s records; raise duration or consumers",
			chart.Number(float64(r.Drain.BacklogRecords)), chart.Number(float64(r.Drain.RemainingRecords)))}
	}
	return nil
}
