package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/internal/bench/pacer"
	"ringlog/internal/bench/watchdog"
	"ringlog/perf"
)

const (
	pollInterval = 100 * time.Millisecond
	// timeout bounds each wait for the system under test.
	timeout = 2 * time.Minute
	// fetchWait is how long a broker may hold a fetch at the log end.
	fetchWait = 500 * time.Millisecond
	// coolDown keeps the load on while the last sample is taken, and then lets consumers finish.
	coolDown = 100 * time.Millisecond
)

// Retry calls try until it succeeds, for at most two minutes.
func Retry(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if ended := pacer.Sleep(ctx, pollInterval); ended != nil {
			return fmt.Errorf("%w: %w", ended, err)
		}
	}
}

// WithTopic calls use with a job for a new topic, and deletes the topic afterwards unless the target keeps it.
func WithTopic(ctx context.Context, w Workload, target Target, use func(Job) error) error {
	if target.Driver == nil {
		target.Driver = drivers[w.Protocol]
	}
	job := Job{Workload: w, Target: target, Topic: "perf-" + strings.ToLower(rand.Text()[:10]), flow: newMeter(), lateness: newMeter()}
	if err := job.Driver.CreateTopic(ctx, job); err != nil {
		return fmt.Errorf("create topic %s: %w", job.Topic, err)
	}
	err := use(job)
	if target.KeepTopic {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if failed := job.Driver.DeleteTopic(ctx, job); failed != nil {
		return errors.Join(err, fmt.Errorf("delete topic %s: %w", job.Topic, failed))
	}
	return err
}

// Run measures one of a workload's Steps on a temporary topic. progress receives a status
// line every second. With an error, the result holds what was measured until then.
func Run(ctx context.Context, w Workload, target Target, progress func(string)) (Result, error) {
	r := run{progress: progress, produce: newMeter(), consume: newMeter(), scan: newMeter(),
		result: Result{Label: target.Label, Workload: w, Worker: target.Worker, Started: time.Now(), Congestion: perf.CurrentEnvironment().Congestion}}
	err := checkProcesses(target.PIDs)
	if err == nil {
		err = WithTopic(ctx, w, target, func(job Job) error {
			job.Dial, job.NativeDial = r.sockets.track(job.Dial), r.sockets.track(job.NativeDial)
			r.job = job
			r.setOffers()
			r.noteKeptTopics()
			return r.execute(ctx)
		})
	}
	if err != nil {
		r.result.Error = err.Error()
	}
	r.result.Conclude()
	return r.result, err
}

func (r *run) noteKeptTopics() {
	if r.job.KeepTopic {
		r.result.KeptTopics = r.job.topics()
		r.progress("topic " + r.job.Topic + " will be kept")
	}
}

// keptTopics says what --keep-topic left on the brokers.
func (runs Runs) keptTopics() (lines []string) {
	const listedMax = 10
	for _, r := range runs.Filter(func(r Result) bool { return len(r.KeptTopics) > 0 }) {
		names := strings.Join(r.KeptTopics[:min(listedMax, len(r.KeptTopics))], ", ")
		if more := len(r.KeptTopics) - listedMax; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		lines = append(lines, fmt.Sprintf("kept %s: %d records were acknowledged in all, including the warm-up", names, r.AcknowledgedRecords))
	}
	return lines
}

func checkProcesses(pids []int) error {
	for _, pid := range pids {
		if _, err := readUsage(pid); err != nil {
			return fmt.Errorf("cannot sample broker process %d: %w", pid, err)
		}
	}
	return nil
}

type run struct {
	job                    Job
	progress               func(string)
	produce, consume, scan *meter
	result                 Result
	allocation             *allocation
	sockets                sockets

	workers sync.WaitGroup
	fail    context.CancelCauseFunc
}

func (r *run) execute(ctx context.Context) error {
	ctx, r.fail = context.WithCancelCause(ctx)
	defer r.workers.Wait()
	defer r.fail(nil)
	r.join(ctx)
	r.prefill(ctx)
	r.startConsumers(ctx)
	if r.job.Scanners > 0 && r.job.Timeout > 0 { // client libraries retry fetches forever, and there may be no producer to notice
		defer watchdog.Start(r.job.Timeout+fetchWait, r.fail, func() (int64, bool) { return r.scan.records(), true })()
	}
	r.awaitStart(ctx)
	measured := false
	load := func() { measured = r.applyLoad(ctx) }
	if r.job.AroundLoad == nil {
		load()
	} else if err := r.job.AroundLoad(load); err != nil {
		r.fail(err)
	}
	if !measured {
		return context.Cause(ctx)
	}
	if r.job.Groups > 0 {
		_ = pacer.Sleep(ctx, coolDown) // the cause is returned below
	}
	r.summarise()
	r.result.AcknowledgedRecords = r.job.flow.records() + r.produce.records() // the job's own meter counts the prefill
	r.checkRetention(ctx)
	r.result.Notes = slices.Concat(r.job.Caveats, r.result.Notes, r.result.drainNotes())
	r.findLongestStall(ctx)
	r.classifyBlocks()
	return context.Cause(ctx)
}

// applyLoad runs the warm-up and the measured period. It reports false if the run failed before them.
func (r *run) applyLoad(ctx context.Context) bool {
	finish := r.startProducers(ctx)
	if ctx.Err() != nil {
		return false
	}
	r.measure(ctx, "warm-up", r.remainingWarmUp())
	defer r.watchCluster(ctx)()
	var observer sync.WaitGroup
	observer.Go(func() { r.collectEvidence(ctx) })
	observer.Go(func() { r.observe(ctx) })
	var drain Drain
	observer.Go(func() { drain = r.drainBacklog(ctx) })
	r.measure(ctx, "measuring", r.job.Duration.Duration)
	observer.Wait()
	r.result.Drain = drain
	finish()
	return true
}

func (r *run) observe(ctx context.Context) {
	if r.job.Observe == nil {
		return
	}
	if err := r.job.Observe(ctx, r.job.Duration.Duration); err != nil {
		r.fail(err)
	}
}
