package scale

import (
	"cmp"
	"slices"
	"strings"
)

// samplesMin is the fewest samples that resolve a share of a few percent.
const samplesMin = 100

// Stage is the CPU use of the goroutines that run one function, over the brokers and rounds of one shard count.
type Stage struct {
	Name string `json:"name"`
	// Goroutines is the most that had a sample in one broker.
	Goroutines int `json:"goroutines"`
	// Share is of all CPU samples, and BusiestShare the part of each broker's busiest goroutine.
	Share        float64 `json:"cpu_share"`
	BusiestShare float64 `json:"busiest_goroutine_cpu_share"`
	Serial       bool    `json:"serial"`
}

// width is the number of cores that the stage can keep busy.
func (s Stage) width() float64 { return max(1, ratio(s.Share, s.BusiestShare)) }

// Serial is the busiest goroutine whose work more shards do not divide. Stage is empty if there is none.
type Serial struct {
	Stage string `json:"stage"`
	// Share is of the brokers' CPU samples, whose number is Samples.
	Share   float64   `json:"cpu_share"`
	Rounds  []float64 `json:"cpu_share_by_round"`
	Samples int       `json:"samples"`
	// Coverage is the part of the brokers' CPU time that was sampled. The kernel's io_uring workers are not.
	Coverage float64 `json:"sampled_cpu_share"`
	// SecondsPerGB is Share of all CPU time per GB that a broker stores, as leader or follower.
	SecondsPerGB float64 `json:"cpu_seconds_per_gb"`
}

// ratio is 0 if the divisor was not measured.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// pool adds up the samples of all brokers and rounds.
func pool(trials ...Trial) (stages map[string]Samples, total int) {
	stages = map[string]Samples{}
	for _, t := range trials {
		for _, profile := range t.Profiles {
			for name, more := range profile.Stages {
				sum := stages[name]
				stages[name] = Samples{sum.Total + more.Total, sum.Busiest + more.Busiest, max(sum.Goroutines, more.Goroutines)}
				total += more.Total
			}
		}
	}
	return stages, total
}

// stagesOf returns the stages, largest first.
func stagesOf(trials []Trial) (stages []Stage) {
	pooled, total := pool(trials...)
	for name, s := range pooled {
		stages = append(stages, Stage{Name: name, Goroutines: s.Goroutines, Share: float64(s.Total) / float64(total), BusiestShare: float64(s.Busiest) / float64(total)})
	}
	slices.SortFunc(stages, func(a, b Stage) int { return cmp.Or(cmp.Compare(b.Share, a.Share), strings.Compare(a.Name, b.Name)) })
	return stages
}

func findStage(stages []Stage, name string) Stage {
	if i := slices.IndexFunc(stages, func(s Stage) bool { return s.Name == name }); i >= 0 {
		return stages[i]
	}
	return Stage{}
}

// isSerial compares a stage at the fewest and the most shards. It is serial unless its work was seen to spread.
func isSerial(name string, fewest, most Point) bool {
	if name == loopStage || name == runtimeStage {
		return false // their number follows the cores, which a sweep cannot vary
	}
	if name == shardStage && !slices.ContainsFunc(most.Trials, Trial.saturatesShard) {
		return false // further shards come into use only when the load needs them
	}
	before, after := findStage(fewest.Stages, name), findStage(most.Stages, name)
	grew := after.Goroutines > before.Goroutines && after.width() >= 1.5*before.width()
	// Connections are wide at every count. Two links to each of two peers are not.
	return !grew && after.width() <= max(4, float64(most.Shards)/2)
}

// saturatesShard reports whether a shard was saturated although the load could spread no further.
func (t Trial) saturatesShard() bool {
	stages, _ := t.busiest()
	return stages[shardStage] >= cpuSaturated && t.ShardsInUse >= min(t.Shards, t.Run.Workload.TotalPartitions())
}

// largestSerial returns nil if there are too few samples to tell.
func largestSerial(stages []Stage, trials []Trial) *Serial {
	_, total := pool(trials...)
	if total < samplesMin {
		return nil
	}
	serial := &Serial{Samples: total}
	for _, stage := range stages {
		if stage.Serial && stage.BusiestShare > serial.Share {
			serial.Stage, serial.Share = stage.Name, stage.BusiestShare
		}
	}
	var stored, cpu float64
	for _, t := range trials {
		if own, all := pool(t); all > 0 {
			serial.Rounds = append(serial.Rounds, float64(own[serial.Stage].Busiest)/float64(all))
			cpu += t.Traced.BrokerTotal().CPUSeconds
			stored += float64(cmp.Or(t.Traced.Produce.BatchBytes, t.Traced.Produce.Bytes)) * float64(t.Traced.Workload.Replicas)
		}
	}
	serial.SecondsPerGB = ratio(serial.Share*cpu, stored/1e9)
	serial.Coverage = min(1, ratio(float64(total)*sampleSeconds, cpu))
	return serial
}
