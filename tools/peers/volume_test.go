package main

import (
	"testing"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

func TestRunsSetTheLengthAndTheVolumeSize(t *testing.T) {
	o := &options{profile: short, sections: "volume,volume-xfs", runs: map[string]runLength{}}
	for _, bad := range []string{"volume", "volume=0x5s", "volume=2x5", "volumes=2x5s"} {
		if o.setRuns(bad) == nil {
			t.Errorf("-runs %s is accepted", bad)
		}
	}
	if err := o.setRuns("stock-120=4x80s,volume=2x15s"); err != nil {
		t.Fatal(err)
	}
	rows, err := o.missingRows(nil)
	if err != nil {
		t.Fatal(err)
	}
	ext4, kafka := sharingDisks(rows), system{name: "kafka"}
	for got, want := range map[runLength]runLength{
		rows[0].lengthFor(kafka):                       {2, 15 * time.Second},
		rows[1].lengthFor(kafka):                       {4, 80 * time.Second},
		rows[1].lengthFor(system{name: "kafka-fsync"}): {1, 10 * time.Second},
		rows[len(ext4)].lengthFor(kafka):               {3, 20 * time.Second},
	} {
		if got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	if size := o.volumeBytes(ext4); len(ext4) != len(rows)/2 || size < 11e9 || size > 13e9 {
		t.Errorf("%d rows share a volume of %d bytes for runs of 10 GB", len(ext4), size)
	}
}

func TestVolumePageHasDeviceFiguresAndDrift(t *testing.T) {
	run := lab.Result{Label: "ringlog", Workload: lab.Workload{Name: "retention-12", Producers: 1, Duration: lab.Duration{Duration: 10 * time.Second}},
		Sample: lab.Sample{Seconds: 10, Produce: lab.Flow{Totals: lab.Totals{Bytes: 1e9}, MBPerSecond: 100}},
		Device: &lab.DeviceUse{WriteBytes: 1.5e9, WriteOperations: 7000}}
	for second := range int64(10) {
		run.Series = append(run.Series, lab.Sample{Seconds: 1, Produce: lab.Flow{Totals: lab.Totals{Bytes: second * 2e6}, Latency: &perf.Latency{P99: second * 4000}}})
	}
	e := &experiment{}
	e.record(t.Name(), run, nil)
	e.addDrift(run)
	page, _ := outcomes{e.current}.summary().divide(1)
	wantAll(t, page, "| ringlog | 1 x 10s | 100 | 1.5 | 700 |", "| ringlog, first 2 s | 1 | 2 | 4 |", "| ringlog, last 2 s | 17 | 34 | 36 |")
}
