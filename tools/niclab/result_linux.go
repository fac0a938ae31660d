package main

import (
	"runtime"
	"slices"

	"ringlog/internal/bench/calibrate"
	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/sizing"
)

// A resource is the observed limit from this use on. The disk's is relative to the calibration.
const (
	linkBusy = 0.95
	cpuBusy  = 0.9
	diskBusy = 0.85
)

// result is one configuration, measured and predicted. IperfBits and Measured are medians of the rounds.
type result struct {
	Gbps       float64    `json:"gbps"`
	Congestion congestion `json:"tcp_congestion_control"`
	IperfBits  float64    `json:"iperf_bits_per_s"`
	Measured   float64    `json:"measured_records_per_s"`
	Predicted  float64    `json:"predicted_records_per_s"`
	Low        float64    `json:"predicted_low_records_per_s"`
	High       float64    `json:"predicted_high_records_per_s"`
	Binding    string     `json:"binding_resource"`
	Observed   string     `json:"observed_limit"`
	Run        lab.Result `json:"run"` // of the first round
	Rounds     []round    `json:"rounds"`
}

type results []result

// round is one search for the saturation rate.
type round struct {
	IperfBits float64    `json:"iperf_bits_per_s"`
	Run       lab.Result `json:"run"`
	TCP       []tcpStats `json:"tcp"`
}

// linkUse is the traffic of the busiest link and direction, as a share of what iperf3 achieved.
func (o round) linkUse() (use float64) {
	for _, broker := range o.Run.Brokers {
		link := broker.Network["eth0"]
		use = max(use, float64(max(link.RxBytes, link.TxBytes))*8/o.Run.Seconds/o.IperfBits)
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

func (o round) diskRate() (bytesPerSecond float64) {
	for _, broker := range o.Run.Brokers {
		bytesPerSecond += float64(broker.DiskWriteBytes) / o.Run.Seconds
	}
	return bytesPerSecond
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

// predict compares the rounds with the plan for a calibration. Brokers, clients and the kernel share
// the machine's cores and disk, so all CPU time counts and each broker gets a share of both.
func (r *result) predict(calibration lab.Runs) error {
	r.Run = r.Rounds[0].Run
	r.IperfBits = r.median(func(o round) float64 { return o.IperfBits })
	r.Measured = r.median(func(o round) float64 { return sustained(o.Run) })
	var runs lab.Runs
	for _, run := range calibration {
		run.Brokers = slices.Clone(run.Brokers)
		run.Brokers[0].CPUSeconds += run.Generator.CPUSeconds + run.OtherCPUSeconds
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
	disk, n := whole[0].Inputs["disk_throughput"].Value, float64(r.workload().Replicas)
	plans, err := sizing.Evaluate(slices.Concat(measured, sizing.Assign("lab", map[string]float64{
		"cores": float64(runtime.NumCPU()) / n, "disk_throughput": disk / n, "replicas": n, "broker_count": n,
		"nic": r.IperfBits, "nic_efficiency": 1, "groups": float64(r.workload().Groups)}))...)
	if err != nil {
		return err
	}
	r.Predicted, r.Binding = plans[0].Saturation()
	r.Low, r.High = r.Predicted, r.Predicted
	if spread := plans[0].Range; spread != nil {
		r.Low, r.High = spread.RateLow, spread.RateHigh
	}
	consumed := r.median(func(o round) float64 { return float64(o.Run.Consume.BatchBytes) / o.Run.Seconds })
	r.Observed = r.limit(disk - consumed*whole[0].Inputs["read_interference"].Value)
	return nil
}

// limit names what the runs exhausted.
func (r result) limit(diskBytesPerSecond float64) string {
	switch {
	case r.median(round.linkUse) >= linkBusy:
		return "network"
	case r.median(round.cpuUse) >= cpuBusy:
		return "CPU"
	case r.median(round.diskRate) >= diskBusy*diskBytesPerSecond:
		return "disk throughput"
	}
	return "cannot tell"
}
