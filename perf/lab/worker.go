package lab

// Workers share a run without talking to each other. Each runs the workload's clients on topics of
// its own, with an equal part of the rate and of the stored bytes. So no worker waits for another to
// create or delete a topic, a group's reads are spread over the hosts too, and every latency comes from
// one clock. Only the start time needs their clocks to agree, which Merge checks against the brokers'.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/internal/base/pacing"
)

// WorkersMax bounds Worker.Count.
const WorkersMax = 1000

// Worker is one of the generators that share a run. Its zero value is a generator that runs alone.
type Worker struct {
	Index int `json:"index"`
	Count int `json:"count"`
	// StartAt is when the warm-up begins. It also identifies the run.
	StartAt time.Time `json:"start_at"`
	// Run sets Cluster and Clock.
	Cluster string       `json:"cluster_id,omitempty"`
	Clock   *ClockOffset `json:"clock_offset,omitempty"`
}

// Share returns the part of a workload that each worker runs.
func (k Worker) Share(w Workload) (Workload, error) {
	steps, n := w.Steps(), int64(k.Count)
	if len(steps) > 1 {
		return w, errors.New("workers share a single run: choose one rate with --rate")
	}
	w = steps[0]
	if w.Rate /= float64(n); w.Rate > 0 && w.Rate < 1 {
		return w, errors.New("the rate must be at least 1 record per second for each worker")
	}
	for _, bytes := range w.sharedBytes() {
		if *bytes > 0 {
			*bytes = max(1, *bytes/n)
		}
	}
	return w, nil
}

func (w *Workload) sharedBytes() []*int64 {
	return []*int64{&w.RetentionBytes, &w.PrefillBytes, &w.BacklogBytes}
}

// times is the workload that n workers with this share run together.
func (w Workload) times(n int) Workload {
	w.Rate, w.Topics, w.Producers, w.Consumers = w.Rate*float64(n), w.topicCount()*n, w.Producers*n, w.Consumers*n
	for _, bytes := range w.sharedBytes() {
		*bytes *= int64(n)
	}
	return w
}

// join records what Merge needs to know of a worker.
func (r *run) join(ctx context.Context) {
	k := r.job.Worker
	if k.Count == 0 {
		return
	}
	if err := k.inspectCluster(ctx, r.job); err != nil {
		r.fail(fmt.Errorf("compare this host's clock with the brokers': %w", err))
	}
	r.result.Worker = k
}

// awaitStart holds a worker's producers back until the shared start time.
func (r *run) awaitStart(ctx context.Context) {
	k := r.result.Worker
	if k.Count == 0 || ctx.Err() != nil {
		return
	}
	wait := time.Until(k.StartAt)
	clock := fmt.Sprintf("its clock differs from the brokers' by %+.2f s", k.Clock.Seconds)
	if -wait.Seconds() > r.job.alignmentSeconds() {
		r.fail(fmt.Errorf("worker %d was ready %v after the start time (%s): choose a later --start-at", k.Index, -wait.Round(time.Millisecond), clock))
		return
	}
	r.progress(fmt.Sprintf("worker %d of %d starts in %v; %s", k.Index, k.Count, max(0, wait).Round(time.Millisecond), clock))
	_ = pacing.Sleep(ctx, wait) // the caller checks ctx
}

// remainingWarmUp ends the warm-up of all workers together, however long their producers took to connect.
func (r *run) remainingWarmUp() time.Duration {
	if r.job.Worker.Count == 0 {
		return r.job.WarmUp.Duration
	}
	return r.job.WarmUp.Duration - time.Since(r.job.Worker.StartAt).Round(time.Millisecond)
}

// alignmentSeconds is how far apart the workers' measured periods may be.
func (w Workload) alignmentSeconds() float64 { return max(0.25, w.Duration.Seconds()/50) }
