package lab

// The lines of evidence. Each function returns nothing for what was not measured.

import (
	"fmt"
	"slices"

	"ringlog/internal/base/chart"
	"ringlog/internal/base/resources"
)

func asPercent(share float64) string  { return fmt.Sprintf("%.0f %%", 100*share) }
func asMillis(seconds float64) string { return chart.Number(1000*seconds) + " ms" }

// survey describes the most used resource of each kind.
func (r Result) survey() []string {
	e := r.Evidence
	tightest, _ := e.tightestCap()
	lines := slices.Concat(tightest.evidence, e.describeBusiest(), highest(e.Brokers, Witness.requestSeconds).describeRequests(),
		highest(e.Brokers, Witness.diskWaitShare).describeDiskWait(),
		highest(e.Brokers, func(w Witness) float64 { return w.busiestDevice().BusySeconds }).describeDevice(),
		highest(e.Generators, func(w Witness) float64 { return w.SendQueues.WaitSeconds }).describeQueues())
	if late, all := r.Lateness, r.Produce.Latency; late != nil && all != nil && 2*late.P99 > all.P99 {
		lines = append(lines, fmt.Sprintf("the generator woke up %s late at p99, which the latency includes", asMillis(float64(late.P99)/1e6)))
	}
	return lines
}

func (r Result) describeConsumers() []string {
	if r.backlogRemains() {
		return []string{fmt.Sprintf("the average group was still %s records behind at the end", chart.Number(float64(r.finalLag())))}
	}
	if !r.consumersBehind() {
		return nil
	}
	return []string{fmt.Sprintf("producers wrote %s records/s, and the average group read %s", chart.Number(r.Produce.RecordsPerSecond), chart.Number(r.CarriedRate()))}
}

func (w Witness) describeCap(c resources.Cap) string {
	scale, unit := 1.0, "operations/s"
	switch c.Unit {
	case resources.DiskBytes:
		scale, unit = 1e-6, "MB/s"
	case resources.LinkBytes:
		scale, unit = 8e-6, "Mbps"
	}
	return fmt.Sprintf("%s: %s of %s %s, the %s", w.Name, chart.Number(scale*w.rate(c.Used)), chart.Number(scale*c.PerSecond), unit, c.Name)
}

func (e Evidence) describeBusiest() []string {
	return describeCPUs(highest(e.Brokers, Witness.cpuShare), highest(e.Generators, Witness.cpuShare))
}

func describeCPUs(a, b Witness) (lines []string) {
	for _, w := range []Witness{a, b} {
		if w.CPU.Cores() == 0 {
			continue
		}
		line := fmt.Sprintf("%s: %.2f of %.3g cores, busiest thread %s", w.Name, w.rate(w.CPU.Seconds), w.CPU.Cores(), asPercent(w.rate(w.CPU.BusiestThreadSeconds)))
		if w.CPU.ThrottledSeconds > 0 {
			line += fmt.Sprintf(", cgroup quota exhausted in %s of its periods", asPercent(min(1, w.rate(w.CPU.ThrottledSeconds))))
		}
		lines = append(lines, line)
	}
	if a.sharesCores(b) {
		lines = append(lines, fmt.Sprintf("%s and %s share cores: %.2f of %d idle", a.Name, b.Name, a.rate(a.CPU.IdleSeconds), len(a.CPU.Allowed)))
	}
	return lines
}

func (w Witness) describeRequests() []string {
	p := w.Produce
	if p.Requests <= 0 {
		return nil
	}
	line := fmt.Sprintf("%s: the mean produce request took %s, %s of it in storage", w.Name, asMillis(w.requestSeconds()), asPercent(quotient(p.StorageSeconds, p.Seconds)))
	if share := quotient(p.ReplicationSeconds, p.Seconds); share >= 0.01 {
		line += fmt.Sprintf(" and %s waiting for followers", asPercent(share))
	}
	return []string{line}
}

func (w Witness) describeDiskWait() []string {
	share := w.diskWaitShare()
	if share < 0.01 {
		return nil
	}
	return []string{fmt.Sprintf("%s: work waited for a disk during %s of the run", w.Name, asPercent(share))}
}

func (w Witness) describeDevice() []string {
	d := w.busiestDevice()
	operations := d.ReadOperations + d.WriteOperations
	if operations == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s was %s busy with %s MB/s in %s operations/s, each of %s kB and %s", w.Name, d.Name, asPercent(min(1, w.rate(d.BusySeconds))),
		chart.Number(w.rate(d.ReadBytes+d.WriteBytes)/1e6), chart.Number(w.rate(operations)), chart.Number(operationBytes(d)/1000), asMillis(d.WaitSeconds/operations))}
}

func (w Witness) describeQueues() []string {
	q := w.SendQueues
	if q.WaitSeconds < linkWaitSecondsMin {
		return nil
	}
	return []string{fmt.Sprintf("%s: at %s Mbps, data spent %s in send queues (idle round trip %s; receive windows full %s of the time)",
		w.Name, chart.Number(8e-6*q.BytesPerSecond), asMillis(q.WaitSeconds), asMillis(q.PathSeconds), asPercent(q.ReceiverShare))}
}

func describeWindow(records, tripSeconds float64) string {
	return fmt.Sprintf("%s record(s) in flight and a round trip of %s allow about %s records/s", chart.Number(records), asMillis(tripSeconds), chart.Number(records/tripSeconds))
}

// describeNarrowMiss explains the misses that the total rate does not show.
func (r Result) describeNarrowMiss() (lines []string) {
	if len(r.MissedWorkers) > 0 {
		lines = append(lines, fmt.Sprintf("%d of %d workers did not sustain their share", len(r.MissedWorkers), r.Workers))
	}
	if r.queueGrows() && r.CarriedRate() >= keepsUpShare*r.Workload.Rate {
		lines = append(lines, "the shortfall is small, but the median latency shows a growing queue")
	}
	return lines
}

// describeMissingLatency covers a rate so high that the producers never got past the warm-up's schedule.
func (r Result) describeMissingLatency() []string {
	expected := r.Workload.Paced() && r.Workload.Acks.Code != 0 && r.Produce.Records > 0
	if !expected || r.Produce.Latency != nil || r.KeptUp() {
		return nil
	}
	return []string{"no latency: only overdue records of the warm-up were acknowledged; --rate max finds a sustained rate and its latency"}
}
