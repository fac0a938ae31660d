package main

import (
	"fmt"
	"testing"
)

func TestParseRedisBenchmark(t *testing.T) {
	const header = "WARNING: Could not fetch server CONFIG\n" +
		`"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"` + "\n"
	line := func(rate string) string {
		return `"XADD peers * value x","` + rate + `","1.6","1.0","1.500","2.0","2.250","9.000"`
	}
	sample, err := parseRedisBenchmark(header+line("32000.00"), 64000, 100)
	if err != nil {
		t.Fatal(err)
	}
	flow := sample.Produce
	if got := fmt.Sprint(sample.Seconds, flow.MBPerSecond, flow.Latency.P50, flow.Latency.P99, flow.Latency.Max); got != "2 3.2 1500 2250 9000" {
		t.Error(got)
	}
	for _, text := range []string{"", "Error from server: ERR", header, header + line("inf"), header + line("nan"), header + line("0.00"), header + `"XADD","5"`} {
		if _, err := parseRedisBenchmark(text, 64000, 100); err == nil {
			t.Errorf("accepted %q", text)
		}
	}
}
