package lab

// A merge adds up what the workers' clients did, and takes percentiles from the sum of their
// histograms. Every worker observed the same brokers, so their figures come from one worker only.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/HdrHistogram/hdrhistogram-go"

	"ringlog/internal/base/chart"
	"ringlog/perf"
)

// Merge joins the reports of all workers of one run, of which there is at least one.
func Merge(parts []WorkerReport) (Report, error) {
	if err := checkWorkers(parts); err != nil {
		return Report{}, err
	}
	runs := make(Runs, len(parts))
	for _, p := range parts {
		runs[p.Runs[0].Worker.Index] = p.Runs[0]
	}
	first := runs[0]
	sum := Result{Label: first.Label, Workload: first.Workload.times(len(runs)), Started: first.Started, Workers: len(runs),
		Congestion: runs.distinct(condition{value: func(r Result) string { return r.Congestion }}), Drain: Drain{CaughtUp: first.Drain.CaughtUp}}
	for _, r := range runs {
		sum.addWorker(r)
	}
	sum.Series = mergeSeries(runs)
	sum.Conclude()
	sum.setObjective(first.Objective.MaxP99Micros)
	note := fmt.Sprintf("Merged from %d workers. The machine is that of worker %d. Latencies over time and generator lateness are the highest of any worker.", len(runs), parts[0].Runs[0].Worker.Index)
	return Report{Kind: reportKind, Environment: parts[0].Environment, Notes: []string{note}, Runs: Runs{sum}}, nil
}

func (r *Result) addWorker(part Result) {
	name := fmt.Sprint("worker ", part.Worker.Index)
	r.Sample.merge(part.Sample)
	r.Drain.merge(part.Drain)
	r.Evidence.merge(part.Evidence, name)
	r.Cluster.merge(part.Cluster)
	if r.Disturbance == nil {
		r.Disturbance = part.Disturbance
	}
	r.Lateness = highestLatency(r.Lateness, part.Lateness)
	r.AcknowledgedRecords += part.AcknowledgedRecords
	r.DeletedRecords += part.DeletedRecords
	r.KeptTopics = append(r.KeptTopics, part.KeptTopics...)
	r.StolenCPUSeconds = max(r.StolenCPUSeconds, part.StolenCPUSeconds)
	r.OtherCPUSeconds = max(r.OtherCPUSeconds, part.OtherCPUSeconds)
	if s := part.LongestStall; s != nil && (r.LongestStall == nil || s.Seconds > r.LongestStall.Seconds) {
		r.LongestStall = s
	}
	summary := part.Primary(part.Workload).String()
	if part.Workload.Paced() && !part.KeptUp() {
		r.MissedWorkers = append(r.MissedWorkers, part.Worker.Index)
		summary += fmt.Sprintf("; its share of %s records/s was not sustained", chart.Number(part.Workload.Rate))
	}
	r.Notes = append(r.Notes, name+": "+summary)
	derived := part.facts().conditions() // Conclude derives them again, for the whole run
	for _, c := range WithCaveats(part.Conditions, part.Notes) {
		if !states(derived, c.Message) {
			c.Message = name + ": " + c.Message
			r.Conditions, r.Notes = append(r.Conditions, c), append(r.Notes, c.Message)
		}
	}
}

// mergeSeries adds the samples that cover the same seconds. A paused worker has fewer and longer ones, which ends the series.
func mergeSeries(runs Runs) (series []Sample) {
	for i, first := range runs[0].Series {
		var sum Sample
		for _, r := range runs {
			if i >= len(r.Series) || max(first.Seconds, r.Series[i].Seconds) >= 2 {
				return series
			}
			sum.merge(r.Series[i])
		}
		series = append(series, sum)
	}
	return series
}

// merge omits the generators' network, which workers on one host share.
func (s *Sample) merge(other Sample) {
	s.Seconds = max(s.Seconds, other.Seconds)
	s.Produce.merge(other.Produce)
	s.Consume.merge(other.Consume)
	s.Scan.merge(other.Scan)
	s.Generator.CPUSeconds += other.Generator.CPUSeconds
	s.Generator.RSSBytes += other.Generator.RSSBytes
	if len(other.Brokers) > len(s.Brokers) {
		s.Brokers = other.Brokers
	}
}

func (f *Flow) merge(other Flow) {
	f.Totals.add(other.Totals)
	f.RecordsPerSecond += other.RecordsPerSecond
	f.MBPerSecond += other.MBPerSecond
	f.Batches += other.Batches
	f.CatchUpRecords += other.CatchUpRecords
	if other.Histogram == "" {
		f.Latency = highestLatency(f.Latency, other.Latency)
		return
	}
	sum := perf.NewHistogram()
	for _, encoded := range []string{f.Histogram, other.Histogram} {
		if h, err := hdrhistogram.Decode([]byte(encoded)); err == nil { // empty, or checked by ReadReport
			sum.Merge(h)
		}
	}
	f.Latency, f.Histogram = perf.Summarise(sum), encodeHistogram(sum)
}

// highestLatency is an upper bound for where reports hold no histogram.
func highestLatency(a, b *perf.Latency) *perf.Latency {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return &perf.Latency{P50: max(a.P50, b.P50), P99: max(a.P99, b.P99), P999: max(a.P999, b.P999), Max: max(a.Max, b.Max), Count: a.Count + b.Count}
}

// merge spreads what both drains read over the longer one.
func (d *Drain) merge(other Drain) {
	seconds := max(d.Seconds, other.Seconds)
	*d = Drain{CaughtUp: d.CaughtUp && other.CaughtUp, Seconds: seconds,
		BacklogRecords: d.BacklogRecords + other.BacklogRecords, RemainingRecords: d.RemainingRecords + other.RemainingRecords,
		RecordsPerSecond: quotient(d.RecordsPerSecond*d.Seconds+other.RecordsPerSecond*other.Seconds, seconds),
		MBPerSecond:      quotient(d.MBPerSecond*d.Seconds+other.MBPerSecond*other.Seconds, seconds)}
}

func (e *Evidence) merge(other Evidence, worker string) {
	for _, generator := range other.Generators {
		generator.Name = worker
		e.Generators = append(e.Generators, generator)
	}
	if len(other.Brokers) >= len(e.Brokers) {
		e.Brokers, e.Gaps = other.Brokers, slices.Clone(other.Gaps)
	}
}
