package lab

import (
	"testing"

	"ringlog/internal/base/resources"
)

func TestVerdictAndConditionAgreeOnTheDisk(t *testing.T) {
	var r Result
	var b *Witness
	waited := func(share float64) { b.DiskWaitSeconds = new(10 * share) }
	device := func(busyShare, operationSeconds float64) {
		b.Devices = []resources.Device{{WriteOperations: 15_000, WriteBytes: 15_000 * 320e3, BusySeconds: 10 * busyShare, WaitSeconds: 15_000 * operationSeconds}}
	}
	queue := func() { b.Produce = resources.Produce{Requests: 70_000, Seconds: 3000, StorageSeconds: 2800} } // 40 ms each
	slowConsumers := func(offered float64) {
		r.Workload.Rate, r.Workload.Groups, r.Consume.RecordsPerSecond = offered, 1, 4000
		waited(0.9)
	}
	for _, c := range []struct {
		name      string
		arrange   func()
		want      Limit
		saturated bool
	}{
		{"waits in the scheduler", func() { waited(0.6); device(0.79, 0.004) }, LimitDiskBytes, true},
		{"device without counters", func() { waited(0.9) }, LimitDisk, true},
		{"short waits", func() { waited(0.2); device(1, 0.004) }, LimitUnknown, false},
		{"waits after the scheduler", func() { waited(0.3); queue(); device(0.83, 0.004) }, LimitDiskBytes, true},
		{"release 0.7.0, saturated", func() { b.SaturatedSeconds = 6 }, LimitDisk, true},
		{"release 0.7.0, queue", func() { queue(); device(0.83, 0.004) }, LimitDiskBytes, true},
		{"high latency without a queue", func() { waited(0); queue(); device(1, 0.02) }, LimitUnknown, false},
		{"foreign CPU load, idle device", func() { waited(0.9); device(0.2, 0.004); b.CPU.IdleSeconds = 0 }, LimitUnknown, false},
		{"foreign CPU load, busy device", func() { waited(0.9); device(0.9, 0.004); b.CPU.IdleSeconds = 0 }, LimitDiskBytes, true},
		{"exhausted thread, idle device", func() { waited(0.85); device(0.2, 0.004); b.CPU.BusiestThreadSeconds = 9.8 }, LimitBrokerCPU, false},
		{"follower's disk", func() {
			follower := Witness{Name: "broker 2", Use: resources.Use{Seconds: 10, DiskWaitSeconds: new(9.0)}}
			r.Evidence.Brokers = append(r.Evidence.Brokers, follower)
		}, LimitDisk, true},
		{"slow consumers, served from memory", func() { slowConsumers(0) }, LimitUnknown, true},
		{"slow consumers, served from the disk", func() { slowConsumers(0); b.Storage.ReadBytes, b.Storage.WriteBytes = 4e7, 1e8 }, LimitDisk, true},
		{"slow consumers and producers", func() { slowConsumers(20_000) }, LimitDisk, true},
		{"too short", func() { waited(0.9); b.Seconds = 0.3 }, LimitUnknown, false},
	} {
		r = unexplainedMiss()
		b = &r.Evidence.Brokers[0]
		c.arrange()
		r.Conclude()
		if saturated := HasKind(r.Conditions, DiskSaturated); r.Verdict.Limit != c.want || saturated != c.saturated {
			t.Errorf("%s: got %+v and saturated=%t, want %s and %t", c.name, r.Verdict, saturated, c.want, c.saturated)
		}
		if want := c.want == LimitDisk || c.want == LimitDiskBytes; r.DiskLimited() != want {
			t.Errorf("%s: DiskLimited is not %t", c.name, want)
		}
	}
}
