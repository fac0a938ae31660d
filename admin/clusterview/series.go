package clusterview

import (
	"context"
	"maps"
	"slices"
	"time"

	"ringlog/internal/base/stages"
)

// History is the recent activity of a cluster. Points are oldest first. A broker that was down has no point for that time.
type History struct {
	StepSeconds float64           `json:"step_seconds"`
	Cluster     []Point           `json:"cluster"`
	Brokers     map[int32][]Point `json:"brokers"`
}

// Point is the activity during one step.
type Point struct {
	At time.Time `json:"at"`
	Rates
	DiskUsedBytes int64 `json:"disk_used_bytes"`
	DiskBytes     int64 `json:"disk_bytes"`
	// Produces counts requests that have a response. P50 and P99 are their durations, nil if there were none.
	Produces float64  `json:"produces_per_second"`
	P50      *float64 `json:"produce_p50_seconds"`
	P99      *float64 `json:"produce_p99_seconds"`
}

// interval is a Point with a histogram in place of its percentiles, which cannot be added.
type interval struct {
	Point
	Latency stages.Histogram `json:",omitzero"`
}

func (i *interval) point() Point {
	p := i.Point
	if i.Latency.Requests() > 0 {
		p.P50, p.P99 = new(i.Latency.Quantile(0.5)), new(i.Latency.Quantile(0.99))
	}
	return p
}

// History returns up to 120 points for a window of up to an hour.
func (v *View) History(ctx context.Context, window time.Duration) (History, []Missing) {
	return merged(ctx, v.intervals, clampWindow(window), func(reports map[int32][]interval) History {
		return mergeIntervals(window, withCopies(v, reports, func(h *history) []interval { return h.intervals(window, time.Now()) }))
	})
}

func mergeIntervals(window time.Duration, reports map[int32][]interval) History {
	history := History{StepSeconds: stepOf(window).Seconds(), Brokers: map[int32][]Point{}}
	for node, intervals := range reports {
		for i := range intervals {
			history.Brokers[node] = append(history.Brokers[node], intervals[i].point())
		}
	}
	sums := mergeByTime(reports, func(i *interval) time.Time { return i.At }, func(sum, i *interval) {
		sum.Rates.Add(i.Rates, 1)
		sum.DiskUsedBytes += i.DiskUsedBytes
		sum.DiskBytes += i.DiskBytes
		sum.Produces += i.Produces
		sum.Latency.Add(&i.Latency)
	})
	for i := range sums {
		history.Cluster = append(history.Cluster, sums[i].point())
	}
	return history
}

// mergeByTime combines the points of all brokers that have the same time. It leaves out the newest point while fewer
// brokers have it than have the one before: the others are about to take their sample.
func mergeByTime[P any](reports map[int32][]P, timeOf func(*P) time.Time, add func(sum, point *P)) (points []P) {
	sums, brokers := map[int64]*P{}, map[int64]int{}
	for _, report := range reports {
		for i := range report {
			at := timeOf(&report[i]).Unix()
			if brokers[at]++; sums[at] == nil {
				sums[at] = new(report[i])
			} else {
				add(sums[at], &report[i])
			}
		}
	}
	times := slices.Sorted(maps.Keys(sums))
	if last := len(times) - 1; last > 0 && brokers[times[last]] < brokers[times[last-1]] {
		times = times[:last]
	}
	for _, at := range times[max(len(times)-pointsMax, 0):] {
		points = append(points, *sums[at])
	}
	return points
}

func (v *View) serveIntervals(_ context.Context, window time.Duration) ([]interval, error) {
	return v.history.intervals(window, time.Now()), nil
}

func (h *history) intervals(window time.Duration, now time.Time) (intervals []interval) {
	for _, step := range h.steps(window, now) {
		last := step.samples[len(step.samples)-1]
		i := interval{Point: Point{At: step.at, DiskUsedBytes: last.diskUsed, DiskBytes: last.diskBytes}}
		var seconds float64
		i.Rates, seconds = averageRates(step.samples, step.uptime(window, now), func(s *sample) (Rates, bool) { return s.rates, true })
		for _, s := range step.samples {
			if latency := s.latency(); latency != nil {
				i.Latency.Add(latency)
			}
		}
		if seconds > 0 {
			i.Produces = float64(i.Latency.Requests()) / seconds
		}
		intervals = append(intervals, i)
	}
	return intervals
}

// averageRates returns the average over the samples that have rates, and the time that those cover. Both include downtime.
func averageRates(samples []*sample, uptime float64, of func(*sample) (Rates, bool)) (average Rates, seconds float64) {
	var sum Rates
	for _, s := range samples {
		if rates, known := of(s); known {
			sum.Add(rates, s.seconds)
			seconds += s.seconds
		}
	}
	if seconds /= uptime; seconds > 0 {
		average.Add(sum, 1/seconds)
	}
	return average, seconds
}

// Stages says where produce requests spent their time, in the order of stages.Stage.
type Stages struct {
	Cluster []Stage           `json:"cluster"`
	Brokers map[int32][]Stage `json:"brokers"`
}

// Stage has the durations of one stage. Requests is estimated from the sample.
type Stage struct {
	Name     string  `json:"name"`
	Requests int64   `json:"requests"`
	Mean     float64 `json:"mean_seconds"`
	P50      float64 `json:"p50_seconds"`
	P99      float64 `json:"p99_seconds"`
	P999     float64 `json:"p999_seconds"`
}

// Stages returns the stage timings of a window of up to an hour.
func (v *View) Stages(ctx context.Context, window time.Duration) (Stages, []Missing) {
	return merged(ctx, v.stages, clampWindow(window), func(reports map[int32]*stageHistograms) Stages {
		var sum stageHistograms
		result := Stages{Brokers: map[int32][]Stage{}}
		for node, report := range reports {
			sum.Add(report)
			result.Brokers[node] = describeStages(report)
		}
		result.Cluster = describeStages(&sum)
		return result
	})
}

func describeStages(all *stageHistograms) (list []Stage) {
	for stage := range stages.Count {
		h := &all[stage]
		list = append(list, Stage{stage.String(), h.Requests(), h.Mean(), h.Quantile(0.5), h.Quantile(0.99), h.Quantile(0.999)})
	}
	return list
}

func (v *View) serveStages(_ context.Context, window time.Duration) (*stageHistograms, error) {
	steps := v.history.steps(window, time.Now())
	sum := v.broker().ProduceStages().Peek()
	for _, step := range steps {
		for _, s := range step.samples {
			if s.stages != nil {
				sum.Add(s.stages)
			}
		}
	}
	return sum, nil
}

type seriesRequest struct {
	Name   []byte
	Window time.Duration
}

// TopicPoint is a topic's traffic during one step.
type TopicPoint struct {
	At time.Time `json:"at"`
	Rates
}

// TopicHistory is History for one topic. Before the first request it is known only where the topic was among a
// broker's 100 busiest.
func (v *View) TopicHistory(ctx context.Context, topic string, window time.Duration) ([]TopicPoint, []Missing) {
	return merged(ctx, v.topicHistory, seriesRequest{[]byte(topic), clampWindow(window)}, func(reports map[int32][]TopicPoint) []TopicPoint {
		reports = withCopies(v, reports, func(h *history) []TopicPoint { return h.topicPoints(keyOf(topic), window, time.Now()) })
		return mergeByTime(reports, func(p *TopicPoint) time.Time { return p.At }, func(sum, p *TopicPoint) { sum.Add(p.Rates, 1) })
	})
}

func (v *View) serveTopicHistory(_ context.Context, request seriesRequest) ([]TopicPoint, error) {
	return v.history.topicPoints(keyOf(string(request.Name)), request.Window, time.Now()), nil
}

func (h *history) topicPoints(key nameKey, window time.Duration, now time.Time) (points []TopicPoint) {
	h.follow(key, now)
	for _, step := range h.steps(window, now) {
		rates, seconds := averageRates(step.samples, step.uptime(window, now), func(s *sample) (Rates, bool) {
			rates, found := find(s.topics, key)
			return rates.expand(), found || s.allTopics
		})
		if seconds > 0 {
			points = append(points, TopicPoint{step.at, rates})
		}
	}
	return points
}

// GroupPoint is a group's lag in all of its topics at the end of one step.
type GroupPoint struct {
	At      time.Time `json:"at"`
	Lag     int64     `json:"lag"`
	Seconds float64   `json:"lag_seconds"`
}

// GroupHistory is History for one group. Before the first request it is known only where the group was among its
// coordinator's 100 most lagging.
func (v *View) GroupHistory(ctx context.Context, group string, window time.Duration) ([]GroupPoint, []Missing) {
	return merged(ctx, v.groupHistory, seriesRequest{[]byte(group), clampWindow(window)}, func(reports map[int32][]GroupPoint) []GroupPoint {
		reports = withCopies(v, reports, func(h *history) []GroupPoint { return h.groupPoints(keyOf(group), window, time.Now()) })
		// Two brokers have a point while the group moves between them.
		return mergeByTime(reports, func(p *GroupPoint) time.Time { return p.At }, func(sum, p *GroupPoint) {
			sum.Lag, sum.Seconds = max(sum.Lag, p.Lag), max(sum.Seconds, p.Seconds)
		})
	})
}

func (v *View) serveGroupHistory(_ context.Context, request seriesRequest) ([]GroupPoint, error) {
	return v.history.groupPoints(keyOf(string(request.Name)), request.Window, time.Now()), nil
}

func (h *history) groupPoints(key nameKey, window time.Duration, now time.Time) (points []GroupPoint) {
	h.follow(key, now)
	for _, step := range h.steps(window, now) {
		for _, s := range slices.Backward(step.samples) {
			if lag, found := find(s.groups, key); found {
				points = append(points, GroupPoint{step.at, lag.records, lag.seconds})
				break
			}
		}
	}
	return points
}
