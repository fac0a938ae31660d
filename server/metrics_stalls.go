package server

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/internal/base/stages"
	"ringlog/internal/base/stalls"
)

var (
	stallThreshold = prometheus.NewDesc("ringlog_stall_threshold_seconds",
		"Duration from which a produce request counts as slow: the recent p99, from 1 to 100 ms.", nil, nil)
	stallRequests = prometheus.NewDesc("ringlog_stall_requests_total", "Slow produce requests.", nil, nil)
	stallSeconds  = prometheus.NewDesc("ringlog_stall_seconds_total",
		"Time of slow produce requests, by cause. Only the cause follower has a follower, which is a broker id.", []string{"cause", "follower"}, nil)
	stallBackground = prometheus.NewDesc("ringlog_stall_background_seconds_total",
		"Time of the slow produce requests that overlapped a kind of background work.", []string{"work"}, nil)
	stallDescriptions = []*prometheus.Desc{stallThreshold, stallRequests, stallSeconds, stallBackground}
)

// collectStalls also sends zeros, so that a first stall shows as an increase.
func collectStalls(monitor *stalls.Monitor, out chan<- prometheus.Metric) {
	totals, threshold := monitor.Totals()
	out <- prometheus.MustNewConstMetric(stallThreshold, gauge, threshold.Seconds())
	out <- prometheus.MustNewConstMetric(stallRequests, counter, float64(totals.SlowRequests))
	for cause, d := range stalls.Descriptions {
		seconds := 0.0
		for _, share := range totals.Causes {
			switch {
			case share.Cause != d.Name:
			case stages.Cause(cause) == stages.Follower:
				out <- prometheus.MustNewConstMetric(stallSeconds, counter, share.Seconds, d.Name, strconv.Itoa(int(share.Broker)))
			default:
				seconds = share.Seconds
			}
		}
		out <- prometheus.MustNewConstMetric(stallSeconds, counter, seconds, d.Name, "")
	}
	for _, work := range stalls.WorkNames[stages.NoWork+1:] {
		seconds := 0.0
		if i := slices.IndexFunc(totals.Background, func(s stalls.WorkShare) bool { return s.Work == work }); i >= 0 {
			seconds = totals.Background[i].Seconds
		}
		out <- prometheus.MustNewConstMetric(stallBackground, counter, seconds, work)
	}
}
