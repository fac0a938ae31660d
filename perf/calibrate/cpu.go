package calibrate

// What runs show about CPU. CPU time per byte is a cost and not a capacity, so any run under load gives it. A nearly
// idle broker spends most of its time on waking up, which does not grow with the load.

import (
	"fmt"
	"math"
	"slices"

	"ringlog/admin/sizing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// loadedCoresMin is the use per broker from which a run below saturation gives a CPU cost.
const loadedCoresMin = 0.5

type cpuEvidence struct {
	*ledger
	costs    []flows
	wasLimit bool
	// withoutBroker has the reports of commands that run no broker.
	withoutBroker []string
}

// watchedAll reports whether --server-pid covered every broker of a run.
func watchedAll(run lab.Result) bool {
	return len(run.Brokers) >= max(1, run.Workload.Replicas, len(run.Evidence.Brokers))
}

// reportedTotal sums what the brokers reported of themselves, scaled to the run's period. It is 0 unless all did.
func reportedTotal(run lab.Result, amount func(lab.Witness) float64) (sum float64) {
	if len(run.Evidence.Gaps) > 0 || len(run.Evidence.Brokers) < run.Workload.Replicas {
		return 0
	}
	for _, b := range run.Evidence.Brokers {
		if b.Seconds < run.Seconds/2 {
			return 0
		}
		sum += amount(b) * run.Seconds / b.Seconds
	}
	return sum
}

func (e *cpuEvidence) add(name string, run lab.Result) {
	limit, seconds := limitOf(run), run.BrokerTotal().CPUSeconds
	if !watchedAll(run) || seconds == 0 {
		seconds = reportedTotal(run, func(b lab.Witness) float64 { return b.CPU.Seconds })
	}
	e.wasLimit = e.wasLimit || limit == lab.LimitBrokerCPU
	brokers := max(1, run.Workload.Replicas, len(run.Brokers), len(run.Evidence.Brokers))
	switch {
	case e.discardInvalid(name, run.Conditions, perf.ResourceCPU, cpuCost):
	case limit == limitTooShort:
		e.discard(name, otherLimits[limit], cpuCost)
	case seconds <= 0 && brokers > 1:
		e.record(sizing.Missing, name, fmt.Sprintf("the run lacks the CPU time of some of its %d brokers; use ringlog perf run with a --server-pid for each", brokers), cpuCost)
	case seconds <= 0:
		e.record(sizing.Missing, name, "the run lacks the broker's CPU time; repeat it on the broker's host with --server-pid", cpuCost)
	case limit == lab.LimitOfferedRate && seconds/run.Seconds < loadedCoresMin*float64(brokers):
		e.discard(name, "a light load overstates the cost per byte; measure with --rate 0", cpuCost)
	default:
		produced, consumed := float64(run.Produce.BatchBytes)/1e9/seconds, float64(run.Consume.BatchBytes+run.Scan.BatchBytes)/1e9/seconds
		e.costs = append(e.costs, flows{produced, produced * float64(max(0, run.Workload.Replicas-1)), consumed})
	}
}

func (e *cpuEvidence) inputs() []sizing.Assignment {
	unmeasured := sizing.Origin{Basis: sizing.Assumed}
	if len(e.costs) == 0 {
		for _, name := range e.withoutBroker {
			e.record(sizing.Missing, name, "no broker took part; add a report of ringlog perf run", cpuCost)
		}
		if !e.wasLimit {
			return nil
		}
		unmeasured.Finding = "The plan ignores broker CPU, although it limited a run."
		return unmeasured.Assign("measured", map[string]float64{"cpu_produce": 0})
	}
	cost := fit(e.costs)
	values, assumed := map[string]float64{"cpu_spread": costSpread(e.costs, cost)}, map[string]float64{}
	for i, name := range []string{"cpu_produce", "cpu_replicate", "cpu_consume"} {
		if slices.ContainsFunc(e.costs, func(run flows) bool { return run[i] > 0 }) {
			values[name] = cost[i]
		} else {
			assumed[name] = cost[i]
		}
	}
	return append(sizing.Assign("measured", values), unmeasured.Assign("measured", assumed)...)
}

// flows has one value each for producing, replicating and consuming.
type flows [3]float64

// fit returns the non-negative CPU seconds per GB that best explain runs, given as GB per CPU
// second. It is a least-squares fit by projected gradient descent from equal costs, so that
// flows the runs cannot tell apart, or do not contain, keep the average cost.
func fit(runs []flows) flows {
	var sum, norm float64
	for _, run := range runs {
		for _, gb := range run {
			sum, norm = sum+gb, norm+gb*gb
		}
	}
	average := float64(len(runs)) / sum
	cost := flows{average, average, average}
	for range 5000 {
		next := cost
		for _, run := range runs {
			residual := 1 - run[0]*cost[0] - run[1]*cost[1] - run[2]*cost[2]
			for i, gb := range run {
				next[i] += residual * gb / norm
			}
		}
		for i := range cost {
			cost[i] = math.Max(0, next[i])
		}
	}
	return cost
}
