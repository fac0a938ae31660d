package main

import "testing"

func TestParseProducerPerformance(t *testing.T) {
	const text = `10 records sent, 2.0 records/sec (0.01 MB/sec), 1.0 ms avg latency, 9.0 ms max latency.
1000 records sent, 500.0 records/sec (0.48 MB/sec), 3.50 ms avg latency, 80.00 ms max latency, 2 ms 50th, 9 ms 95th, 30 ms 99th, 70 ms 99.9th.`
	s, err := parseProducerPerformance(text, 1000, 1000)
	if err != nil || s.Seconds != 2 || s.Produce.MBPerSecond != 0.5 || s.Produce.Latency.P99 != 30_000 {
		t.Errorf("%+v, %v", s, err)
	}
	if _, err := parseProducerPerformance(text, 1001, 1000); err == nil {
		t.Error("a run with a failed record counts")
	}
}
