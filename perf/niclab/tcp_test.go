package niclab

import (
	"maps"
	"strings"
	"testing"
	"time"
)

const ssOutput = `0 9000 198.18.0.1:9092 198.18.0.254:40000 bbr wscale:10,10 rtt:0.5/0.1 cwnd:48 bytes_sent:9000000 bytes_received:700 bbr:(bw:800000bps,mrtt:0.004) pacing_rate 9.5Mbps busy:100ms rwnd_limited:4ms(4.0%) minrtt:0.004
0 0 198.18.0.1:9092 198.18.0.254:40001 bbr cwnd:10 bytes_sent:1000000 bytes_received:900000000
0 0 198.18.0.1:9092 198.18.0.254:40002 bbr cwnd:10 bytes_sent:900 bytes_received:90
`

func TestSendersAreSampled(t *testing.T) {
	first, err := parseSenders(ssOutput, "bbr", time.Second)
	if err != nil || len(first) != 1 {
		t.Fatalf("%v: %v", first, err)
	}
	second, _ := parseSenders(strings.Replace(ssOutput, "busy:100ms", "busy:600ms", 1), "bbr", 3*time.Second)
	want := map[string]float64{"cwnd": 48, "Pacing Mbps": 9.5, "RTT ms": 0.5, "Min RTT ms": 0.004, "Sending %": 25}
	for _, column := range tcpColumns {
		if got := column.value(tcpStats{Sockets: append(first, second...)}); got != want[column.title] {
			t.Errorf("%s = %g, want %g", column.title, got, want[column.title])
		}
	}
	if _, err := parseSenders(ssOutput, "reno", 0); err == nil {
		t.Error("a BBR connection was reported as Reno")
	}
}

func TestCountersIncludeEveryShaper(t *testing.T) {
	got, err := parseCounters([]byte(`{"kernel":{"TcpRetransSegs":7}}`), []byte(`[{"kind":"tbf","drops":2,"overlimits":5},{"kind":"bfifo","drops":2},{"kind":"tbf","drops":1}]`))
	if !maps.Equal(got, map[string]float64{"TcpRetransSegs": 7, "QdiscDrops": 3, "QdiscOverlimits": 5}) {
		t.Errorf("%v: %v", got, err)
	}
}
