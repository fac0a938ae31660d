package niclab

import (
	"cmp"
	"math"
	"runtime"
	"slices"

	"ringlog/admin/drill/loopdev"
	"ringlog/admin/sizing"
	"ringlog/perf"
	"ringlog/perf/calibrate"
	"ringlog/perf/lab"
)

// tcpEfficiency is the payload of a full Ethernet frame, as a share of what the shaper counts.
const tcpEfficiency = 1448.0 / 1514

// unlimitedDisk stands for a volume in memory without a limit on its bytes per second.
const unlimitedDisk = 1e12

// result is one configuration, measured and predicted. IperfBits and Measured are medians of the rounds.
type result struct {
	Gbps       float64      `json:"gbps"`
	Congestion congestion   `json:"tcp_congestion_control"`
	Volume     loopdev.Spec `json:"volume,omitzero"`
	Offered    float64      `json:"offered_records_per_s,omitempty"` // 0 if the lab searched
	IperfBits  float64      `json:"iperf_bits_per_s,omitempty"`
	Measured   float64      `json:"measured_records_per_s"`
	Predicted  float64      `json:"predicted_records_per_s,omitempty"`
	Low        float64      `json:"predicted_low_records_per_s,omitempty"`
	High       float64      `json:"predicted_high_records_per_s,omitempty"`
	Binding    string       `json:"binding_resource"`
	Observed   string       `json:"observed_limit"`
	Run        lab.Result   `json:"run"` // of the first round
	Rounds     []round      `json:"rounds"`
	// Conditions are those of all rounds.
	Conditions perf.Conditions `json:"conditions,omitempty"`
}

type results []result

// round is one search for the saturation rate.
type round struct {
	IperfBits float64    `json:"iperf_bits_per_s,omitempty"`
	Run       lab.Result `json:"run"`
	TCP       []tcpStats `json:"tcp,omitempty"`
	// Limiting is the verdict that explains why the search ended at Run.
	Limiting lab.RunVerdict `json:"limiting"`
	// steps are all runs of the search.
	steps lab.Runs
}

// linkBits is the TCP throughput of a link: from iperf3, or else from its speed.
func (r result) linkBits() float64 {
	return cmp.Or(r.IperfBits, cmp.Or(r.Gbps, calibrationGbps)*1e9*tcpEfficiency)
}

// linkUse is the traffic of the busiest link and direction, as a share of linkBits.
func (r result) linkUse(o round) (use float64) {
	for _, broker := range o.Run.Brokers {
		link := broker.Network["eth0"]
		use = max(use, float64(max(link.RxBytes, link.TxBytes))*8/o.Run.Seconds/r.linkBits())
	}
	return use
}

func (o round) generatorUse() float64 {
	return o.Run.Generator.CPUSeconds / o.Run.Seconds / float64(runtime.NumCPU())
}

func (o round) cpuUse() float64 {
	seconds := o.Run.OtherCPUSeconds
	for _, broker := range o.Run.Brokers {
		seconds += broker.CPUSeconds
	}
	return o.generatorUse() + seconds/o.Run.Seconds/float64(runtime.NumCPU())
}

// sustained is the record rate that a run is judged by.
func sustained(run lab.Result) float64 {
	if run.Workload.Producers == 0 && run.Workload.Scanners > 0 {
		return run.Scan.RecordsPerSecond
	}
	return run.CarriedRate()
}

func (r result) workload() lab.Workload { return r.Rounds[0].Run.Workload }

func (r result) each(value func(round) float64) (values []float64) {
	for _, o := range r.Rounds {
		values = append(values, value(o))
	}
	return values
}

func (r result) median(value func(round) float64) float64 {
	return lab.Median(r.each(value))
}

func (r *result) summarize() {
	r.Run, r.Conditions = r.Rounds[0].Run, r.reportedRuns().Conditions()
	r.IperfBits = r.median(func(o round) float64 { return o.IperfBits })
	r.Measured = r.median(func(o round) float64 { return sustained(o.Run) })
	r.Observed = limitName(r.typical().Limiting.Limit)
}

// typical is the round with the median rate.
func (r result) typical() round {
	byRate := func(a, b round) int { return cmp.Compare(sustained(a.Run), sustained(b.Run)) }
	return slices.SortedFunc(slices.Values(r.Rounds), byRate)[len(r.Rounds)/2]
}

// predict compares the rounds with the plan for a calibration. Brokers, clients and the kernel share
// the machine's cores and disk, so all CPU time counts and each broker gets a share of both.
func (r *result) predict(calibration lab.Runs) error {
	if len(calibration) == 0 {
		return nil
	}
	var runs lab.Runs
	for _, run := range calibration {
		run.Conditions = nil // the prediction is for this machine, under the same conditions
		run.Brokers = slices.Clone(run.Brokers)
		run.Brokers[0].CPUSeconds += run.Generator.CPUSeconds + run.OtherCPUSeconds
		if !r.Volume.Limited() {
			run.Device = nil // calibrates one shared disk, not one per broker
		}
		runs = append(runs, run)
	}
	measured, err := calibrate.FromRuns(runs)
	if err != nil {
		return err
	}
	whole, err := sizing.Evaluate(measured...)
	if err != nil {
		return err
	}
	n, disk := float64(r.workload().Replicas), max(whole[0].Inputs["disk_throughput"].Value, whole[0].Inputs["measured_writes"].Value)
	inputs := map[string]float64{"cores": float64(runtime.NumCPU()) / n, "disk_throughput": disk / n, "replicas": n, "broker_count": n,
		"nic": r.linkBits(), "nic_efficiency": 1, "groups": float64(r.workload().Groups)}
	if r.Volume.Limited() {
		inputs["disk_throughput"], inputs["disk_spread"] = cmp.Or(float64(r.Volume.BytesPerSecond), unlimitedDisk), 0
		inputs["disk_iops"], inputs["disk_write_bytes"] = float64(r.Volume.OperationsPerSecond), meanWriteBytes(runs)
		inputs["read_interference"] = 0 // reads have their own budget
	}
	if !slices.ContainsFunc(runs, lab.Result.DiskLimited) { // the model derives the writes from the batches
		inputs["batch_bytes"] = float64(r.workload().BatchBytes)
	}
	plans, err := sizing.Evaluate(slices.Concat(measured, sizing.Assign("lab", inputs))...)
	if err != nil {
		return err
	}
	r.Predicted, r.Binding = plans[0].Saturation()
	r.Low, r.High = r.Predicted, r.Predicted
	if spread := plans[0].Range; spread != nil {
		r.Low, r.High = spread.RateLow, spread.RateHigh
	}
	return nil
}

// meanWriteBytes is 0 if no observed device limited a run.
func meanWriteBytes(runs lab.Runs) float64 {
	var bytes, operations int64
	for _, run := range runs {
		if run.Device != nil && run.DiskLimited() {
			bytes, operations = bytes+run.Device.WriteBytes, operations+run.Device.WriteOperations
		}
	}
	return float64(bytes) / float64(max(1, operations))
}

// sameLimitRatio bounds how much faster than the lowest missed rate a run may be, and still explain that miss.
const sameLimitRatio = 1.25

// limiting returns the verdict of the best run. If only its offered rate limited that run, it returns the verdict of
// the run that missed the lowest rate. A narrow miss may leave no evidence, so a run with more load and a similar
// throughput can name the limit instead.
func limiting(best lab.Result, runs lab.Runs) lab.RunVerdict {
	atLimit := func(run lab.Result) bool { return run.Verdict != nil && run.Verdict.Limit != lab.LimitOfferedRate }
	offered := func(run lab.Result) float64 { return cmp.Or(run.Workload.Rate, math.Inf(1)) }
	missed := runs.Filter(atLimit)
	if atLimit(best) || len(missed) == 0 {
		return *cmp.Or(best.Verdict, &lab.RunVerdict{Limit: lab.LimitUnknown})
	}
	slices.SortStableFunc(missed, func(a, b lab.Result) int { return cmp.Compare(offered(a), offered(b)) })
	for _, run := range missed {
		similar := run.Produce.RecordsPerSecond <= sameLimitRatio*offered(missed[0])
		if similar && run.Verdict.Limit != lab.LimitUnknown {
			return *run.Verdict
		}
	}
	return *missed[0].Verdict
}
