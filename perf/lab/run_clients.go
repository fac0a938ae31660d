package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/perf/watchdog"
)

// checkRetention warns if a run that is long enough to publish never reached the steady state of deleting records.
func (r *run) checkRetention(ctx context.Context) {
	reporter, ok := r.job.Driver.(retentionReporter)
	if !ok || r.job.PartitionRetention() < 0 {
		return
	}
	deleted, err := reporter.DeletedRecords(ctx, r.job)
	switch {
	case err != nil:
		r.result.Notes = append(r.result.Notes, "retention could not be checked: "+err.Error())
	case deleted == 0 && r.job.Duration.Duration >= publishedDuration:
		r.result.Notes = append(r.result.Notes, "retention deleted nothing during a run")
	default:
		r.result.DeletedRecords = deleted
	}
}

// start runs a driver method in the background. Any error but overload fails the run.
func (r *run) start(ctx context.Context, method func(context.Context, Job) error, job Job) (<-chan int, <-chan error) {
	started, done := make(chan int, 1), make(chan error, 1)
	job.started = started
	r.workers.Go(func() {
		err := method(ctx, job)
		if err != nil && !errors.Is(err, errOverloaded) {
			r.fail(err)
		}
		done <- err
	})
	return started, done
}

// await receives from events, and fails the run if that takes too long.
func await[T comparable](ctx context.Context, r *run, what string, limit time.Duration, events <-chan T) (event T) {
	select {
	case event = <-events:
	case <-ctx.Done():
	case <-time.After(limit):
		r.fail(fmt.Errorf("waiting for %s: %w", what, watchdog.TimedOut(limit)))
	}
	return event
}

func (r *run) prefill(ctx context.Context) {
	job := r.job
	bytes := job.PrefillBytes + job.BacklogBytes
	if bytes == 0 {
		return
	}
	r.enter(ctx, duringPrefill)
	defer r.enter(ctx, duringSetup)
	size, err := job.meanRecordBytes()
	if err != nil {
		r.fail(err)
		return
	}
	job.Rate, job.Acks, job.Producers, job.Depth, job.BatchBytes = 0, Acks{-1}, 4, 16, 64<<10
	job.Count = max(1, int64(float64(bytes)/size))
	_, done := r.start(ctx, job.Driver.Produce, job)
	for sent := int64(0); ; {
		select {
		case <-done:
			if job.BacklogBytes > 0 {
				r.job.backlog = &backlog{records: job.Count, recordBytes: size, released: make(chan struct{})}
			}
			return
		case <-time.After(time.Second):
			sent += job.flow.sample(1).Records
			r.progress(fmt.Sprintf("prefill %d %%", 100*sent/job.Count))
		}
	}
}

func (r *run) startConsumers(ctx context.Context) {
	var pending []<-chan int
	for i := range r.job.Groups + r.job.Scanners {
		job := r.job
		job.Group, job.flow = job.groupName(i), r.consume
		if i >= job.Groups {
			job.Scan, job.flow = true, r.scan
		}
		started, _ := r.start(ctx, job.Driver.Consume, job)
		pending = append(pending, started)
	}
	for _, started := range pending {
		await(ctx, r, "consumers to start", r.job.joinTimeout(), started)
	}
}

// joinTimeout allows for the time that healthy brokers take to form groups, which each new member extends.
func (j *Job) joinTimeout() time.Duration {
	const rebalances, perMember = 12 * time.Second, 500 * time.Millisecond
	return j.stepTimeout(j.TotalPartitions()) + min(rebalances+perMember*time.Duration(j.Groups*j.Consumers), timeout)
}

// startProducers returns a function that waits for their last acknowledgement. The drivers apply Timeout themselves.
func (r *run) startProducers(ctx context.Context) (finish func()) {
	job := r.job
	if job.Producers == 0 {
		return func() {}
	}
	job.flow, job.Length = r.produce, job.WarmUp.Duration+job.Duration.Duration+coolDown
	started, done := r.start(ctx, job.Driver.Produce, job)
	if pid := await(ctx, r, "producers to start", timeout+job.stepTimeout(job.TotalPartitions()), started); pid != 0 {
		r.job.PIDs = []int{pid}
	}
	return func() {
		if errors.Is(await(ctx, r, "acknowledgements", timeout+job.Timeout, done), errOverloaded) {
			r.result.Notes = append(r.result.Notes, "overdue records were never sent, so latencies are lower bounds")
		}
	}
}
