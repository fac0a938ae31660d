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

	"ringlog/internal/base/pacing"
	"ringlog/perf"
	"ringlog/perf/ending"
	"ringlog/perf/watchdog"
	"ringlog/perf/wiretap"
)

const (
	pollInterval = 100 * time.Millisecond
	// timeout bounds a wait for the system under test if Target.Timeout does not.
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
	return retryUntilDone(ctx, try)
}

func retryUntilDone(ctx context.Context, try func(context.Context) error) error {
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if ended := pacing.Sleep(ctx, pollInterval); ended != nil {
			return fmt.Errorf("%w: %w", ended, err)
		}
	}
}

// WithTopic calls use with a job for a new topic, and deletes the topic afterwards unless the target keeps it.
func WithTopic(ctx context.Context, w Workload, target Target, use func(Job) error) error {
	job := newJob(w, target)
	if err := job.createTopics(ctx); err != nil {
		return err
	}
	return errors.Join(use(job), job.removeTopics(ctx))
}

func newJob(w Workload, target Target) Job {
	if target.Driver == nil {
		target.Driver = drivers[w.Protocol]
	}
	return Job{Workload: w, Target: target, Topic: "perf-" + strings.ToLower(rand.Text()[:10]), flow: newMeter(), lateness: newMeter()}
}

func (j *Job) createTopics(ctx context.Context) error {
	if err := j.Driver.CreateTopic(ctx, *j); err != nil {
		return fmt.Errorf("create topic %s: %w", j.Topic, err)
	}
	return nil
}

// Run measures one of a workload's Steps on a temporary topic. progress receives a status
// line every second. An error is an *ending.Ending, and the result holds what was measured until then.
func Run(ctx context.Context, w Workload, target Target, progress func(string)) (Result, error) {
	r := run{progress: progress, produce: newMeter(), consume: newMeter(), scan: newMeter(),
		result: Result{Label: target.Label, Workload: w, Worker: target.Worker, Started: time.Now(), Congestion: perf.CurrentEnvironment().Congestion}}
	r.untapped = target.Dial
	target.Dial, target.NativeDial = r.sockets.track(target.Dial), r.sockets.track(target.NativeDial)
	if target.Driver == nil { // another driver may use another protocol
		target.Dial, target.NativeDial = r.tap.Wrap(target.Dial, true), r.tap.Wrap(target.NativeDial, false)
	}
	r.job, r.phase = newJob(w, target), duringSetup
	r.end(ctx, r.executeOnNewTopics(ctx))
	r.result.Conclude()
	if r.result.Ending != nil {
		return r.result, r.result.Ending
	}
	return r.result, nil
}

func (r *run) executeOnNewTopics(ctx context.Context) error {
	if err := checkProcesses(r.job.PIDs); err != nil {
		return err
	}
	if err := r.job.createTopics(ctx); err != nil {
		if errors.Is(err, watchdog.ErrTimeout) {
			r.progress("a slow broker may still create topics named " + r.job.Topic + "*")
		}
		return err
	}
	r.setOffers()
	r.noteKeptTopics()
	if err := r.checkStored(ctx, r.execute(ctx)); err != nil {
		r.end(ctx, err) // before the clean-up adds to the wiretap's events
	} else if d := ending.Disturbance(&r.tap, r.result.Started); d != nil {
		r.result.Disturbance, r.result.Conditions = d, append(r.result.Conditions, d.DisturbedCondition())
	}
	r.phase = duringCleanUp
	return r.cleanUp(ctx)
}

// checkStored returns the error of a run, given that of its load.
func (r *run) checkStored(ctx context.Context, err error) error {
	reporter, canCount := r.job.Driver.(storageReporter)
	if !canCount || r.job.Acks.Code != 0 || r.result.AcknowledgedRecords == 0 {
		return err
	}
	count := func(ctx context.Context) (int64, error) { return reporter.StoredRecords(ctx, r.observerJob()) }
	return perf.CheckStored(ctx, count, 0, r.result.AcknowledgedRecords, err)
}

// observerJob is the job for clients that only watch. Their errors say nothing about the load, so the wiretap skips them.
func (r *run) observerJob() Job {
	job := r.job
	job.Dial = r.untapped
	return job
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
		verb := "acknowledged"
		if r.Workload.Acks.Code == 0 {
			verb = "sent"
		}
		lines = append(lines, fmt.Sprintf("kept %s: %d records were %s in all, including the warm-up", names, r.AcknowledgedRecords, verb))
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
	tap                    wiretap.Tap
	untapped               perf.Dialer
	phase                  string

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
	measured := r.applyLoad(ctx)
	r.result.AcknowledgedRecords = r.job.flow.records() + r.produce.records() // the job's own meter counts the prefill
	if !measured {
		return context.Cause(ctx)
	}
	if r.job.Groups > 0 {
		_ = pacing.Sleep(ctx, coolDown) // the cause is returned below
	}
	r.summarise()
	if ctx.Err() != nil {
		r.result.Notes = slices.Clone(r.job.Caveats) // the others would blame the load
		return context.Cause(ctx)
	}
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
	r.enter(ctx, duringWarmUp)
	r.measure(ctx, "warm-up", r.remainingWarmUp())
	defer r.watchCluster(ctx)()
	r.enter(ctx, duringStart)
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
