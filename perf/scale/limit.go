package scale

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
)

// A CPU is saturated from this use on. A closed loop leaves even its bottleneck idle now and then.
const cpuSaturated = 0.85

// The values of Limit.Stage.
const (
	limitUnknown   = "cannot tell"
	limitGenerator = "load generator"
	limitCPU       = "machine CPU"
	limitDisk      = "disk"
	limitShard     = "shard"
	limitLoops     = "event loops"
	limitSerial    = "serial stage"
	limitParallel  = "parallel stage"
)

// Limit names what saturated, and the measurement that shows it.
type Limit struct {
	Stage    string `json:"stage"`
	Evidence string `json:"evidence"`
}

// IsDisk reports whether a block device was the limit, which it never is on tmpfs.
func (l Limit) IsDisk() bool { return l.Stage == limitDisk }

// machine has all cores, of which CPU affinity and quota leave the usable ones.
type machine struct{ usable, all float64 }

// UsableCores applies a cgroup quota, or 0 for none. GOMAXPROCS would not do: it limits only one
// process, and rounds the quota up to at least 2.
func UsableCores(quota float64) float64 {
	cores := float64(runtime.NumCPU())
	return min(cores, cmp.Or(quota, cores))
}

func currentMachine(quota float64) machine {
	stat, _ := os.ReadFile("/proc/stat")
	return machine{UsableCores(quota), float64(max(runtime.NumCPU(), strings.Count(string(stat), "\ncpu")))}
}

func (t Trial) brokerCores() float64    { return ratio(t.Run.BrokerTotal().CPUSeconds, t.Run.Seconds) }
func (t Trial) generatorCores() float64 { return ratio(t.Run.Generator.CPUSeconds, t.Run.Seconds) }
func (t Trial) otherCores() float64     { return ratio(t.Run.OtherCPUSeconds, t.Run.Seconds) }
func (t Trial) diskRate() float64 {
	return ratio(float64(t.Run.BrokerTotal().DiskWriteBytes)/1e6, t.Run.Seconds)
}

// busiest returns, as shares of the time, the CPU use of each stage's busiest goroutine and the waits for each lock.
func (t Trial) busiest() (stages, locks map[string]float64) {
	stages, locks = map[string]float64{}, map[string]float64{}
	for _, profile := range t.Profiles {
		for name, samples := range profile.Stages {
			stages[name] = max(stages[name], ratio(float64(samples.Busiest)*sampleSeconds, t.Traced.Seconds))
		}
		for name, seconds := range profile.LockSeconds {
			locks[name] = max(locks[name], ratio(seconds, t.Traced.Seconds))
		}
	}
	delete(stages, runtimeStage) // the sum over all threads
	return stages, locks
}

// limit judges one trial.
func (t Trial) limit(m machine, stages []Stage) Limit {
	w := t.Run.Workload
	goroutines, locks := t.busiest()
	stage, use := largest(goroutines)
	locker, waited := largest(locks)
	brokers, generator, others := t.brokerCores(), t.generatorCores(), t.otherCores()
	full := brokers+generator >= cpuSaturated*m.usable || brokers+generator+others >= cpuSaturated*m.all
	cpu := fmt.Sprintf("of %g cores, brokers used %.2f, the generator %.2f and other processes %.2f", m.usable, brokers, generator, others)
	goroutine := fmt.Sprintf("the busiest goroutine (%s) used %.0f %% of a core", stage, 100*use)
	disk := fmt.Sprintf("the device was busy %.0f %% of the time at %.0f MB/s", 100*t.DiskBusy, t.diskRate())
	diskWait, diskSaturated := t.Run.Evidence.DiskSaturation()
	switch {
	case t.Run.Produce.Records == 0:
		return Limit{limitUnknown, "no record was acknowledged"}
	case w.Rate > 0 && t.Run.Produce.RecordsPerSecond >= 0.95*w.Rate:
		return Limit{limitGenerator, "the brokers sustained the offered rate"}
	case use >= cpuSaturated:
		return Limit{limitOf(findStage(stages, stage)), goroutine}
	case others > m.all/4:
		return Limit{limitUnknown, "the machine was not idle: " + cpu}
	case full && generator > brokers, generator >= cpuSaturated*float64(w.Producers+(w.Groups+w.Scanners)*w.Consumers):
		return Limit{limitGenerator, cpu}
	case full: // also explains waits for locks, whose holders are then preempted
		return Limit{limitCPU, cpu}
	case stage == "":
		return Limit{limitUnknown, "there are no CPU samples"}
	case waited >= cpuSaturated:
		return Limit{limitSerial, fmt.Sprintf("goroutines waited for a mutex in %s %.0f %% of the time", locker, 100*waited)}
	case diskSaturated:
		return Limit{limitDisk, diskWait + "; " + disk}
	}
	return Limit{limitUnknown, fmt.Sprintf("nothing was saturated, so try a larger depth: %s; %s; %s", cpu, goroutine, disk)}
}

func limitOf(saturated Stage) string {
	switch {
	case saturated.Name == shardStage:
		return limitShard
	case saturated.Name == loopStage:
		return limitLoops
	case saturated.Serial:
		return limitSerial
	}
	return limitParallel
}

// majority returns the limit of more than half of the rounds.
func majority(rounds []Limit) Limit {
	votes, names := map[string]int{}, []string{}
	for _, limit := range rounds {
		votes[limit.Stage]++
		names = append(names, limit.Stage)
	}
	if name, count := largest(votes); 2*count > len(rounds) {
		return rounds[slices.Index(names, name)]
	}
	return Limit{limitUnknown, "the rounds disagree: " + strings.Join(names, ", ")}
}
