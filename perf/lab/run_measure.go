package lab

import (
	"context"
	"fmt"
	"os"
	"time"

	"ringlog/internal/base/chart"
	"ringlog/internal/base/pacing"
	"ringlog/perf"
)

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
		if pacing.Sleep(ctx, next-time.Since(start)) != nil {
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
	if r.job.Producers > 0 && result.Produce.RecordsPerSecond < keepsUpShare*r.job.Rate {
		result.Notes = append(result.Notes, errOverloaded.Error())
	}
	if float64(result.Consume.Records) < 0.95*float64(result.Produce.Records)*float64(r.job.Groups) {
		result.Notes = append(result.Notes, "consumers fell behind, so end-to-end latencies are lower bounds")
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
