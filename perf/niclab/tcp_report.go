package niclab

import (
	"ringlog/internal/base/chart"
	"ringlog/perf/lab"
)

// tcpColumns are computed for each round; the table shows the median.
var tcpColumns = []struct {
	title string
	value func(tcpStats) float64
}{
	{"Retransmitted segments", counter("TcpRetransSegs")},
	{"Timeouts", counter("TcpExtTCPTimeouts")},
	{"Qdisc drops", counter("QdiscDrops")},
	{"Qdisc overlimits", counter("QdiscOverlimits")},
	{"cwnd", gauge("cwnd", 1)},
	{"Pacing Mbps", gauge("pacing_rate", 1e6)},
	{"Delivery Mbps", gauge("delivery_rate", 1e6)},
	{"RTT ms", gauge("rtt", 1)},
	{"Min RTT ms", gauge("minrtt", 1)},
	{"Unsent kB", gauge("notsent", 1e3)},
	{"Sending %", timeShare("busy")},
	{"Receive window full %", timeShare("rwnd_limited")},
	{"Send buffer full %", timeShare("sndbuf_limited")},
}

func counter(name string) func(tcpStats) float64 {
	return func(s tcpStats) float64 { return s.Counters[name] }
}

// gauge is the median over connections and samples.
func gauge(name string, unit float64) func(tcpStats) float64 {
	return func(s tcpStats) float64 {
		var values []float64
		for _, sample := range s.Sockets {
			values = append(values, sample.Info[name]/unit)
		}
		return lab.Median(values)
	}
}

// timeShare is the percentage of the time between samples that a connection spent in a state.
func timeShare(name string) func(tcpStats) float64 {
	return func(s tcpStats) float64 {
		var spentMillis, totalMillis float64
		last := map[[2]string]socket{}
		for _, now := range s.Sockets {
			key := [2]string{now.Local, now.Peer}
			if before, seen := last[key]; seen {
				spentMillis += now.Info[name] - before.Info[name]
				totalMillis += 1000 * (now.Seconds - before.Seconds)
			}
			last[key] = now
		}
		return 100 * spentMillis / max(1, totalMillis)
	}
}

func (all results) tcpTable() chart.Table {
	table := chart.Table{Header: []string{"Configuration", "Sender"}}
	for _, column := range tcpColumns {
		table.Header = append(table.Header, column.title)
	}
	for _, r := range all {
		for i, host := range r.Rounds[0].TCP {
			row := []string{r.name(), host.Host}
			for _, column := range tcpColumns {
				row = append(row, chart.Number(r.median(func(o round) float64 { return column.value(o.TCP[i]) })))
			}
			if len(host.Sockets) > 0 {
				table.Rows = append(table.Rows, row)
			}
		}
	}
	return table
}
