package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"ringlog/internal/base/limits"
)

var limitReached = prometheus.NewDesc("ringlog_limit_reached_total",
	"Times a limit in this process delayed, rejected or evicted something. docs/operating/limits.md describes each limit.", []string{"limit"}, nil)

// collectLimits also sends zeros, so that the first event shows as an increase.
func collectLimits(out chan<- prometheus.Metric) {
	for limit := range limits.All {
		out <- prometheus.MustNewConstMetric(limitReached, counter, float64(limit.Total()), limit.String())
	}
}

var limitUsed = prometheus.NewDesc("ringlog_limit_used_ratio",
	"Share of a bounded table that is in use. For the lag monitor, it is what the groups with members need. docs/operating/limits.md describes each table.", []string{"limit"}, nil)

func collectTableUses(uses []limits.Use, out chan<- prometheus.Metric) {
	for _, u := range uses {
		out <- prometheus.MustNewConstMetric(limitUsed, gauge, ratio(u.Used, u.Max), string(u.Table))
	}
}
