package main

import (
	"testing"
	"time"

	"ringlog/perf"
	"ringlog/test/kit/ringlogtest"
)

func TestPerfNativeProduceCountsRequests(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	var inWindows int64
	load := perf.Load{Count: 20_000, RecordBytes: 100, Acks: -1, Interval: time.Hour, OnWindow: func(w perf.Window) { inWindows += w.Requests }}
	report, err := perf.ProduceNative(t.Context(), perf.ProduceOptions{Load: load, Brokers: []string{address}, MetricsURL: "off"})
	if err != nil {
		t.Fatal(err)
	}
	received := int64(broker.Metric(`ringlog_kafka_requests_total{api="Produce"}`))
	if report.Records != load.Count || report.Requests != received || inWindows != received {
		t.Errorf("%d records in %d requests, %d in the windows; the broker received %d", report.Records, report.Requests, inWindows, received)
	}
}
