package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/resources"
)

// threeWorkers have latencies of 1, 2 and 3 ms, and clocks that are all a minute ahead of the broker's.
func threeWorkers() (parts []WorkerReport) {
	w, _ := Load("ping", "rate=300", "warm_up=1s", "duration=10s")
	for i := range 3 {
		r := Result{Worker: Worker{Index: i, Count: 3, StartAt: epoch, Clock: &ClockOffset{Seconds: 60}}, Started: epoch.Add(time.Second), AcknowledgedRecords: 1100}
		r.Workload, _ = r.Worker.Share(w)
		m := newMeter()
		m.open(epoch, epoch.Add(10*time.Second))
		m.add(epoch, epoch.Add(time.Duration(i+1)*time.Millisecond), Totals{Records: 1000})
		r.Series = []Sample{{Seconds: 1, Produce: m.sample(10)}}
		r.Sample = Sample{Seconds: 10, Produce: m.result(10), Brokers: []Usage{{CPUSeconds: 2}}}
		r.Evidence.Brokers = []Witness{{Use: resources.Use{Seconds: 10, Devices: []resources.Device{{WriteBytes: 5000}}}}}
		parts = append(parts, WorkerReport{fmt.Sprint(i, ".json"), Report{Runs: Runs{r}}})
	}
	return parts
}

func TestMergeAddsClientsAndNotBrokers(t *testing.T) {
	report, err := Merge(threeWorkers())
	if err != nil {
		t.Fatal(err)
	}
	r := report.Runs[0]
	if l := r.Produce.Latency; l.P50 != 2000 || l.P99/10 != 300 || l.Count != 3000 {
		t.Errorf("latency %+v", l)
	}
	if r.Workload.Rate != 300 || r.Verdict.Outcome != Sustained || r.Verdict.RecordsPerSecond != 300 || r.AcknowledgedRecords != 3300 || r.Series[0].Produce.RecordsPerSecond != 300 {
		t.Errorf("%+v, %+v", r.Verdict, r)
	}
	if r.BrokerTotal().CPUSeconds != 2 || r.Device.Brokers != 1 || r.Device.WriteBytes != 5000 {
		t.Errorf("brokers %+v, device %+v", r.Brokers, r.Device)
	}
}

func TestMergeRejectsWhatIsNotOneRun(t *testing.T) {
	for want, spoil := range map[string]func(*Result){
		"worker 1 is missing":               func(r *Result) { r.Worker.Index = 2 },
		"(1.json) is a duplicate of 0.json": func(r *Result) { r.Worker.Index = 0 },
		"not the report of a worker":        func(r *Result) { r.Worker = Worker{} },
		"workload.partitions":               func(r *Result) { r.Workload.Partitions = 0 },
		"failed":                            func(r *Result) { r.Error = "timeout" },
		"--workers 4":                       func(r *Result) { r.Worker.Count = 4 },
		"another run":                       func(r *Result) { r.Worker.StartAt = epoch.Add(time.Hour) },
		"another cluster":                   func(r *Result) { r.Worker.Cluster = "other" },
		"record_bytes differs":              func(r *Result) { r.Workload.RecordBytes++ },
		"1s late":                           func(r *Result) { r.Started = r.Started.Add(time.Second) },
		"measured for 12.00 s":              func(r *Result) { r.Seconds = 12 },
		"did not compare its clock":         func(r *Result) { r.Worker.Clock = nil },
		"skewed clocks":                     func(r *Result) { r.Worker.Clock.Seconds-- },
	} {
		parts := threeWorkers()
		spoil(&parts[1].Runs[0])
		if _, err := Merge(parts); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestOneMissedWorkerIsAMiss(t *testing.T) {
	parts := threeWorkers()
	parts[2].Runs[0].Produce.RecordsPerSecond = 92
	if report, err := Merge(parts); err != nil || report.RequireSustained() == nil {
		t.Errorf("%+v, %v", report.Runs.verdicts(), err)
	}
}
