package perf

import (
	"regexp"
	"strconv"

	"ringlog/internal/base/stalls"
)

// StallReport says why the broker's slowest produce requests were slow during a run. It includes those of other clients.
type StallReport struct {
	SlowRequests int64   `json:"slow_requests"`
	SlowSeconds  float64 `json:"slow_s"`
	// Causes and Background are sorted by time. Broker is 0 in a cause, unless that is a follower.
	Causes     []stalls.Share     `json:"causes"`
	Background []stalls.WorkShare `json:"background"`
	Remedies   []stalls.Remedy    `json:"remedies"`
}

// misses reports whether the longest latency is well above all slow requests together.
func (r *StallReport) misses(latency *Latency) bool {
	const marginSeconds = 0.1
	return r != nil && latency != nil && float64(latency.Max)/1e6 > r.SlowSeconds+marginSeconds
}

// stallCounts are the broker's metrics that begin with ringlog_stall_, by the rest of their names.
type stallCounts map[string]float64

var (
	causeSeries = regexp.MustCompile(`^seconds_total\{cause="([a-z-]+)",follower="(\d*)"\}$`)
	workSeries  = regexp.MustCompile(`^background_seconds_total\{work="([a-z-]+)"\}$`)
)

// since returns nil if no request was slow, or the broker keeps no record.
func (c stallCounts) since(before stallCounts) *StallReport {
	r := stalls.Report{SlowRequests: int64(c["requests_total"] - before["requests_total"])}
	if r.SlowRequests <= 0 {
		return nil
	}
	for series, total := range c {
		seconds := total - before[series]
		if m := causeSeries.FindStringSubmatch(series); m != nil && seconds > 0 {
			follower, _ := strconv.ParseInt(m[2], 10, 32) // 0 if there is none
			r.Causes, r.SlowSeconds = append(r.Causes, stalls.Share{Cause: m[1], Broker: int32(follower), Seconds: seconds}), r.SlowSeconds+seconds
		} else if m := workSeries.FindStringSubmatch(series); m != nil && seconds > 0 {
			r.Background = append(r.Background, stalls.WorkShare{Work: m[1], Seconds: seconds})
		}
	}
	r = stalls.Merge(0, r)
	return &StallReport{r.SlowRequests, r.SlowSeconds, r.Causes, r.Background, r.Remedies()}
}
