package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"ringlog/internal/base/limits"
)

var limitReached = prometheus.NewDesc("ringlog_limit_reached_total",
	"Times a limit in this process delayed, rejected or evicted something. docs/limits.md describes each limit.", []string{"limit"}, nil)

// collectLimits also sends zeros, so that the first event shows as an increase.
func collectLimits(out chan<- prometheus.Metric) {
	for limit := range limits.All {
		out <- prometheus.MustNewConstMetric(limitReached, counter, float64(limit.Total()), limit.String())
	}
}
