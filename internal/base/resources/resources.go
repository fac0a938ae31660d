// Package resources reads what a process uses of its CPUs, block devices and network interfaces, and the limits that
// Linux publishes for them. A Reading holds counters; the difference of two is a Use. What cannot be read is left out.
package resources

import (
	"slices"

	"ringlog/internal/base/affinity"
)

// Reading is a process's counters at one time. It is exchanged as JSON between releases: add fields, and change none.
type Reading struct {
	Use
	// Process differs after a restart.
	Process int64 `json:"process"`
	// Threads has the CPU seconds of each thread.
	Threads map[string]float64 `json:"threads,omitempty"`
	// Saturated has the seconds for which each of a broker's disks was saturated.
	Saturated []float64 `json:"saturated,omitempty"`
	// Waited has the seconds in which work waited for each of a broker's disks. Brokers before 0.8.0 omit it.
	Waited []float64 `json:"waited,omitempty"`
}

// Use is what a process and its host did during Seconds.
type Use struct {
	// Host is equal for processes under one kernel.
	Host    string   `json:"host,omitempty"`
	Seconds float64  `json:"seconds"`
	CPU     CPU      `json:"cpu,omitzero"`
	Devices []Device `json:"devices,omitempty"`
	Caps    []Cap    `json:"caps,omitempty"`
	Produce Produce  `json:"produce,omitzero"`
	Storage Storage  `json:"storage,omitzero"`
	// SaturatedSeconds is the longest time for which one of a broker's disks was saturated.
	SaturatedSeconds float64 `json:"saturated_seconds,omitempty"`
	// DiskWaitSeconds is the longest time in which work waited for one of a broker's disks, or nil if it is not reported.
	DiskWaitSeconds *float64 `json:"disk_wait_seconds,omitempty"`
}

// CPU is the processor time of a process.
type CPU struct {
	Seconds              float64 `json:"seconds"`
	BusiestThreadSeconds float64 `json:"busiest_thread_seconds"`
	// Allowed is the CPUs that its threads may run on, and IdleSeconds the time that no process used them.
	Allowed     affinity.Set `json:"allowed"`
	IdleSeconds float64      `json:"idle_seconds"`
	// StolenSeconds is the time for which a hypervisor withheld them.
	StolenSeconds float64 `json:"stolen_seconds,omitempty"`
	// QuotaCores is the lowest quota of its cgroups, or 0. ThrottledSeconds is the length of the periods that exhausted it.
	QuotaCores       float64 `json:"quota_cores,omitempty"`
	ThrottledSeconds float64 `json:"throttled_seconds,omitempty"`
}

// Cores is how many cores affinity and quota allow.
func (c CPU) Cores() float64 {
	if c.QuotaCores > 0 {
		return min(c.QuotaCores, float64(len(c.Allowed)))
	}
	return float64(len(c.Allowed))
}

// Device is the work of a block device, for all processes. Its times exclude the wait in a cgroup's throttle.
type Device struct {
	Name            string  `json:"name"`
	ReadBytes       float64 `json:"read_bytes"`
	ReadOperations  float64 `json:"read_operations"`
	WriteBytes      float64 `json:"write_bytes"`
	WriteOperations float64 `json:"write_operations"`
	BusySeconds     float64 `json:"busy_seconds"`
	// WaitSeconds is the sum over the operations.
	WaitSeconds float64 `json:"wait_seconds"`
}

// Unit is what a Cap counts.
type Unit string

// The units.
const (
	DiskBytes      Unit = "disk-bytes"
	DiskOperations Unit = "disk-operations"
	LinkBytes      Unit = "link-bytes"
)

// Cap is a published limit on a rate, and the amount that was counted against it.
type Cap struct {
	Unit      Unit    `json:"unit"`
	Name      string  `json:"name"`
	PerSecond float64 `json:"per_second"`
	Used      float64 `json:"used"`
}

// Produce is the time that produce requests spent in a broker, summed over the requests.
type Produce struct {
	Requests           float64 `json:"requests"`
	Seconds            float64 `json:"seconds"`
	StorageSeconds     float64 `json:"storage_seconds"`
	ReplicationSeconds float64 `json:"replication_seconds"`
}

// Since returns the use after an earlier reading, unless the process has restarted. It omits limits that have changed.
func (r Reading) Since(before Reading) (use Use, ok bool) {
	if r.Process != before.Process || r.Seconds <= before.Seconds {
		return Use{}, false
	}
	p, q := r.Produce, before.Produce
	use = Use{Host: r.Host, Seconds: r.Seconds - before.Seconds, CPU: r.cpuSince(before), Storage: r.Storage.since(before.Storage),
		Produce: Produce{p.Requests - q.Requests, p.Seconds - q.Seconds, p.StorageSeconds - q.StorageSeconds, p.ReplicationSeconds - q.ReplicationSeconds}}
	use.SaturatedSeconds = largestIncrease(before.Saturated, r.Saturated)
	if len(r.Waited) > 0 {
		use.DiskWaitSeconds = new(largestIncrease(before.Waited, r.Waited))
	}
	for _, d := range r.Devices {
		if i := slices.IndexFunc(before.Devices, func(b Device) bool { return b.Name == d.Name }); i >= 0 {
			b := before.Devices[i]
			use.Devices = append(use.Devices, Device{d.Name, d.ReadBytes - b.ReadBytes, d.ReadOperations - b.ReadOperations,
				d.WriteBytes - b.WriteBytes, d.WriteOperations - b.WriteOperations, d.BusySeconds - b.BusySeconds, d.WaitSeconds - b.WaitSeconds})
		}
	}
	for _, c := range r.Caps {
		if i := slices.IndexFunc(before.Caps, c.sameLimit); i >= 0 && c.Used > before.Caps[i].Used {
			c.Used -= before.Caps[i].Used
			use.Caps = append(use.Caps, c)
		}
	}
	return use, true
}

// largestIncrease compares two readings of one counter for each disk.
func largestIncrease(before, after []float64) (largest float64) {
	for i := range min(len(before), len(after)) {
		largest = max(largest, after[i]-before[i])
	}
	return largest
}

func (c Cap) sameLimit(other Cap) bool {
	other.Used = c.Used
	return c == other
}

func (r Reading) cpuSince(before Reading) CPU {
	cpu := r.CPU
	if !slices.Equal(cpu.Allowed, before.CPU.Allowed) || cpu.QuotaCores != before.CPU.QuotaCores {
		return CPU{}
	}
	cpu.Seconds -= before.CPU.Seconds
	cpu.IdleSeconds -= before.CPU.IdleSeconds
	cpu.StolenSeconds -= before.CPU.StolenSeconds
	cpu.ThrottledSeconds -= before.CPU.ThrottledSeconds
	for id, seconds := range r.Threads {
		if earlier, known := before.Threads[id]; known {
			cpu.BusiestThreadSeconds = max(cpu.BusiestThreadSeconds, seconds-earlier)
		}
	}
	return cpu
}
