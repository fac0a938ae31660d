package stalls

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/internal/base/stages"
)

const (
	// HistoryLength is how far back a report can reach.
	HistoryLength = time.Hour
	// ListedMax bounds Query.Limit.
	ListedMax = 200
)

// Query selects a report. Like the report, it is exchanged as JSON between releases: add fields, and change none.
type Query struct {
	Window time.Duration `json:"window"`
	// Limit is how many of the longest stalls to list.
	Limit int `json:"limit"`
}

// Report describes the slow produce requests of one or more brokers.
type Report struct {
	Requests     int64   `json:"requests" about:"all produce requests, estimated from a sample"`
	SlowRequests int64   `json:"slow_requests" about:"those that were slower than their broker's recent p99"`
	SlowSeconds  float64 `json:"slow_seconds" about:"the sum of their durations"`
	// Causes and Background are sorted by time, the largest first.
	Causes     []Share     `json:"causes" about:"slow_seconds by cause and broker"`
	Background []WorkShare `json:"background" about:"the part of slow_seconds that is from requests during background work"`
	Stalls     []Stall     `json:"stalls" about:"the longest stalls"`
}

// Share is the time that a cause took.
type Share struct {
	Cause   string  `json:"cause"`
	Broker  int32   `json:"broker" about:"where the cause was: the follower, or else the leader"`
	Seconds float64 `json:"seconds"`
	Share   float64 `json:"share" about:"from 0 to 1"`
}

// WorkShare is the time of the slow requests that overlapped a kind of background work. The work need not be their cause.
type WorkShare struct {
	Work    string  `json:"work"`
	Seconds float64 `json:"seconds"`
	Share   float64 `json:"share" about:"from 0 to 1"`
}

// Stall is slow requests that overlapped and had the same main cause. It describes the slowest of them.
type Stall struct {
	At         time.Time `json:"at" about:"when the slowest request began"`
	AgeSeconds float64   `json:"age_seconds" about:"how long ago that was, even if the broker's clock is wrong"`
	Broker     int32     `json:"broker"`
	Seconds    float64   `json:"seconds" about:"how long it took"`
	Requests   int64     `json:"requests" about:"slow requests in this stall"`
	Topic      string    `json:"topic" about:"of the batch that was answered last; empty without Describe on it"`
	Partition  int32     `json:"partition"`
	Client     string    `json:"client" about:"client id"`
	Disk       string    `json:"disk" about:"data directory"`
	Causes     []Share   `json:"causes"`
	Background []string  `json:"background" about:"background work at that time"`
	Pause      bool      `json:"pause,omitempty" about:"this describes a period in which the broker did not run, instead of a request"`
}

// Merge combines the reports of several brokers, and keeps the longest stalls up to a limit.
func Merge(limit int, reports ...Report) Report {
	sum := Report{Causes: []Share{}, Background: []WorkShare{}, Stalls: []Stall{}}
	for _, r := range reports {
		sum.Requests, sum.SlowRequests, sum.SlowSeconds = sum.Requests+r.Requests, sum.SlowRequests+r.SlowRequests, sum.SlowSeconds+r.SlowSeconds
		sum.Stalls = append(sum.Stalls, r.Stalls...)
		for _, share := range r.Causes {
			if i := slices.IndexFunc(sum.Causes, func(s Share) bool { return s.Cause == share.Cause && s.Broker == share.Broker }); i >= 0 {
				sum.Causes[i].Seconds += share.Seconds
			} else {
				sum.Causes = append(sum.Causes, share)
			}
		}
		for _, share := range r.Background {
			if i := slices.IndexFunc(sum.Background, func(s WorkShare) bool { return s.Work == share.Work }); i >= 0 {
				sum.Background[i].Seconds += share.Seconds
			} else {
				sum.Background = append(sum.Background, share)
			}
		}
	}
	rank(sum.Causes, sum.SlowSeconds)
	for i := range sum.Background {
		sum.Background[i].Share = ratio(sum.Background[i].Seconds, sum.SlowSeconds)
	}
	slices.SortFunc(sum.Background, func(a, b WorkShare) int {
		return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.Work, b.Work))
	})
	slices.SortFunc(sum.Stalls, func(a, b Stall) int { return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), a.At.Compare(b.At)) })
	sum.Stalls = sum.Stalls[:min(len(sum.Stalls), max(limit, 0), ListedMax)]
	return sum
}

// ShareOf returns the part of the slow requests' time that a cause took, on all brokers.
func (r Report) ShareOf(cause string) (sum float64) {
	for _, share := range r.Causes {
		if share.Cause == cause {
			sum += share.Share
		}
	}
	return sum
}

// rank sorts shares and sets their parts of a total.
func rank(shares []Share, seconds float64) {
	for i := range shares {
		shares[i].Share = ratio(shares[i].Seconds, seconds)
	}
	slices.SortFunc(shares, func(a, b Share) int {
		return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Broker, b.Broker))
	})
}

func ratio(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return min(part/whole, 1)
}

// Visible returns a copy without the names and clients of topics that may not be described.
func (r Report) Visible(allowed func(topic string) bool) Report {
	r.Stalls = slices.Clone(r.Stalls)
	for i := range r.Stalls {
		if s := &r.Stalls[i]; !allowed(s.Topic) {
			s.Topic, s.Partition, s.Client = "", -1, ""
		}
	}
	return r
}

// Summary lists the causes that took a twentieth of the stall or more, such as "follower 3 (91 %), cpu (8 %)".
func (s Stall) Summary() string { return Summarize(s.Causes) }

// Summarize is Stall.Summary for any shares, which must be sorted.
func Summarize(shares []Share) string {
	var parts []string
	for i, share := range shares {
		if i > 0 && share.Share < 0.05 {
			break
		}
		name := share.Cause
		if name == Descriptions[stages.Follower].Name {
			name += fmt.Sprint(" ", share.Broker)
		}
		parts = append(parts, fmt.Sprintf("%s (%.0f %%)", name, 100*share.Share))
	}
	return strings.Join(parts, ", ")
}

// SummarizeWork lists background work, such as "deletion (80 %), journal-trim (3 %)".
func SummarizeWork(shares []WorkShare) string {
	var parts []string
	for _, share := range shares {
		parts = append(parts, fmt.Sprintf("%s (%.0f %%)", share.Work, 100*share.Share))
	}
	return strings.Join(parts, ", ")
}
