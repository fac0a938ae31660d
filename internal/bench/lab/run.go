package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"ringlog/internal/bench/chart"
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

// WithTopic calls use with a job for a new topic, and deletes the topic afterwards.
func WithTopic(ctx context.Context, w Workload, target Target, use func(Job) error) error {
	if target.Driver == nil {
		target.Driver = drivers[w.Protocol]
	}
	job := Job{Workload: w, Target: target, Topic: "perf-" + strings.ToLower(rand.Text()[:10]), flow: newMeter(), lateness: newMeter()}
	if err := job.Driver.CreateTopic(ctx, job); err != nil {
		return fmt.Errorf("create topic %s: %w", job.Topic, err)
	}
	err := use(job)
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
		result: Result{Label: target.Label, Workload: w, Started: time.Now(), Congestion: perf.CurrentEnvironment().Congestion}}
	err := checkProcesses(target.PIDs)
	if err == nil {
		err = WithTopic(ctx, w, target, func(job Job) error {
			r.job = job
			return r.execute(ctx)
		})
	}
	if err != nil {
		r.result.Error = err.Error()
	}
	return r.result, err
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

	workers sync.WaitGroup
	fail    context.CancelCauseFunc
}

func (r *run) execute(ctx context.Context) error {
	ctx, r.fail = context.WithCancelCause(ctx)
	defer r.workers.Wait()
	defer r.fail(nil)
	r.prefill(ctx)
	r.startConsumers(ctx)
	if r.job.Scanners > 0 && r.job.Timeout > 0 { // client libraries retry fetches forever, and there may be no producer to notice
		defer watchdog.Start(r.job.Timeout+fetchWait, r.fail, func() (int64, bool) { return r.scan.records(), true })()
	}
	finish := r.startProducers(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r.measure(ctx, "warm-up", r.job.WarmUp.Duration)
	var observer sync.WaitGroup
	observer.Go(func() { r.observe(ctx) })
	r.measure(ctx, "measuring", r.job.Duration.Duration)
	observer.Wait()
	finish()
	if r.job.Groups > 0 {
		_ = pacer.Sleep(ctx, coolDown) // the cause is returned below
	}
	r.summarise()
	r.checkRetention(ctx)
	r.findLongestStall(ctx)
	r.classifyBlocks()
	return context.Cause(ctx)
}

func (r *run) observe(ctx context.Context) {
	if r.job.Observe == nil {
		return
	}
	if err := r.job.Observe(ctx, r.job.Duration.Duration); err != nil {
		r.fail(err)
	}
}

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
		if err != nil && !errors.Is(err, ErrOverloaded) {
			r.fail(err)
		}
		done <- err
	})
	return started, done
}

// await receives from events, and fails the run if that takes too long.
func await[T comparable](ctx context.Context, r *run, what string, events <-chan T) (event T) {
	select {
	case event = <-events:
	case <-ctx.Done():
	case <-time.After(timeout):
		r.fail(fmt.Errorf("timed out after %v waiting for %s", timeout, what))
	}
	return event
}

func (r *run) prefill(ctx context.Context) {
	job := r.job
	if job.PrefillBytes == 0 {
		return
	}
	job.Rate, job.Acks, job.Producers, job.Depth, job.BatchBytes = 0, Acks{-1}, 4, 16, 64<<10
	job.Count = max(1, 2*job.PrefillBytes/int64(job.RecordBytes+max(job.RecordBytes, job.RecordBytesMax)))
	_, done := r.start(ctx, job.Driver.Produce, job)
	for sent := int64(0); ; {
		select {
		case <-done:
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
		job.Group, job.flow = fmt.Sprintf("%s-%d", job.Topic, i), r.consume
		if i >= job.Groups {
			job.Scan, job.flow = true, r.scan
		}
		started, _ := r.start(ctx, job.Driver.Consume, job)
		pending = append(pending, started)
	}
	for _, started := range pending {
		await(ctx, r, "consumers to start", started)
	}
}

// startProducers returns a function that waits for their last acknowledgement.
func (r *run) startProducers(ctx context.Context) (finish func()) {
	job := r.job
	if job.Producers == 0 {
		return func() {}
	}
	job.flow, job.Length = r.produce, job.WarmUp.Duration+job.Duration.Duration+coolDown
	started, done := r.start(ctx, job.Driver.Produce, job)
	if pid := await(ctx, r, "producers to start", started); pid != 0 {
		r.job.PIDs = []int{pid}
	}
	return func() {
		if errors.Is(await(ctx, r, "acknowledgements", done), ErrOverloaded) {
			r.result.Notes = append(r.result.Notes, "overdue records were never sent, so latencies are lower bounds")
		}
	}
}

// measure samples the run every second, replacing the samples of any earlier phase.
func (r *run) measure(ctx context.Context, phase string, duration time.Duration) {
	r.allocation = watchAllocation(r.job)
	generator, machine := watch(os.Getpid()), perf.StartCPUMeter(0)
	var brokers []*process
	for _, pid := range r.job.PIDs {
		brokers = append(brokers, watch(pid))
	}
	start, result := time.Now(), &r.result
	for _, m := range []*meter{r.produce, r.consume, r.scan, r.job.lateness} {
		m.open(start, start.Add(duration))
	}
	result.Started, result.Sample, result.Series = start, Sample{}, nil
	for elapsed := time.Duration(0); elapsed < duration; {
		next := min(elapsed.Truncate(time.Second)+time.Second, duration)
		if pacer.Sleep(ctx, next-time.Since(start)) != nil {
			break
		}
		elapsed = time.Since(start)
		sample := r.sample(elapsed.Seconds()-result.Seconds, generator, brokers)
		r.allocation.sample()
		result.Seconds, result.Series = elapsed.Seconds(), append(result.Series, sample)
		r.progress(fmt.Sprintf("%s %v/%v: %v", phase, next, duration, sample.Primary(result.Workload)))
	}
	result.Generator = generator.total()
	result.DirtyBytes = (perf.ProcessFigure("/proc/meminfo", "Dirty:") + perf.ProcessFigure("/proc/meminfo", "Writeback:")) << 10
	for _, broker := range brokers {
		result.Brokers = append(result.Brokers, broker.total())
	}
	cpu := machine.Stop()
	result.StolenCPUSeconds = cpu.Stolen / 100 * result.Seconds
	result.OtherCPUSeconds = max(0, cpu.Foreign/100*result.Seconds-result.BrokerTotal().CPUSeconds)
}

func (r *run) sample(seconds float64, generator *process, brokers []*process) Sample {
	sample := Sample{seconds, r.produce.sample(seconds), r.consume.sample(seconds), r.scan.sample(seconds), generator.sample(), nil}
	for _, broker := range brokers {
		sample.Brokers = append(sample.Brokers, broker.sample())
	}
	return sample
}

func (r *run) summarise() {
	result, seconds := &r.result, r.result.Seconds
	result.Produce, result.Consume, result.Scan = r.produce.result(seconds), r.consume.result(seconds), r.scan.result(seconds)
	result.Lateness = r.job.lateness.result(seconds).Latency
	if r.job.Producers > 0 && result.Produce.RecordsPerSecond < 0.95*r.job.Rate {
		result.Notes = append(result.Notes, ErrOverloaded.Error())
	}
	if float64(result.Consume.Records) < 0.95*float64(result.Produce.Records)*float64(r.job.Groups) {
		result.Notes = append(result.Notes, "consumers fell behind, so end-to-end latencies are lower bounds")
	}
	if len(result.Brokers) > 0 && result.OtherCPUSeconds > 0.5*seconds {
		result.Notes = append(result.Notes, "other processes and the kernel used more than half a core")
	}
	if result.StolenCPUSeconds > 0 {
		result.Notes = append(result.Notes, perf.CPU{Stolen: 100 * result.StolenCPUSeconds / seconds}.Warnings()...)
	}
}

// String formats a flow for progress lines.
func (f Flow) String() string {
	text := fmt.Sprintf("%s MB/s, %s records/s", chart.Number(f.MBPerSecond), chart.Number(f.RecordsPerSecond))
	if l := f.Latency; l != nil {
		text += fmt.Sprintf(", p50 %s ms, p99 %s ms", chart.Number(float64(l.P50)/1000), chart.Number(float64(l.P99)/1000))
	}
	return text
}
