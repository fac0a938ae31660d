package niclab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/perf/lab"
)

const (
	// calibrationGbps keeps the shaper's CPU cost in the calibration runs without limiting them.
	calibrationGbps = 100
	// shortRun is the default length of the lab's own load, and the longest calibration of any workload.
	shortRun = 3 * time.Second
	// The producers together keep windowBytes in flight, or what the link carries in windowSeconds if that is less.
	producers     = 6
	windowBytes   = 24 << 20
	windowSeconds = 0.05
	// volumeWindowSeconds spans two of the slices in which a cgroup grants its budget.
	volumeWindowSeconds = 0.2
)

// standardGroups calibrate the lab's own load, and are its default rows.
var standardGroups = []int{0, 3}

// schedule is the runs of one round on one cluster.
type schedule struct {
	brokers     int
	calibration []lab.Workload
	rows        []load
}

// load is a workload on a link.
type load struct {
	gbps     float64
	workload lab.Workload
}

// variants returns the overrides for each value of a key. Without values, one variant keeps the key as it is.
func variants[T int | string](key string, values []T) (all [][]string) {
	if len(values) == 0 {
		return [][]string{nil}
	}
	for _, value := range values {
		all = append(all, []string{fmt.Sprint(key, "=", value)})
	}
	return all
}

func (o Options) schedule(replicas []string) (s schedule, err error) {
	groups, calibrationGroups := o.Groups, o.Groups
	if o.Workload == "" {
		calibrationGroups = standardGroups
		setsGroups := func(override string) bool { return strings.HasPrefix(override, "groups=") }
		if len(groups) == 0 && !slices.ContainsFunc(o.Overrides, setsGroups) {
			groups = standardGroups
		}
	}
	if s.rows, err = o.loads(o.Gbps, groups, replicas); err != nil {
		return s, err
	}
	s.brokers = s.rows[0].workload.Replicas
	if !predictable(s.rows[0].workload) {
		return s, nil
	}
	o.Duration = cmp.Or(o.Duration, shortRun)
	unlimited, err := o.loads([]float64{calibrationGbps}, calibrationGroups, append(replicas, "rate=0"))
	for _, l := range unlimited {
		w := l.workload
		w.Duration.Duration, w.WarmUp.Duration = min(w.Duration.Duration, shortRun), min(w.WarmUp.Duration, shortRun/2)
		s.calibration = append(s.calibration, w)
	}
	return s, err
}

// predictable reports whether the plan models a workload: it knows producers and groups that keep up.
func predictable(w lab.Workload) bool {
	return w.Producers > 0 && w.PrefillBytes+w.BacklogBytes == 0 && w.ConsumerCost.Duration == 0
}

func (o Options) loads(speeds []float64, groups []int, overrides []string) (all []load, _ error) {
	for _, gbps := range speeds {
		for _, codec := range variants("compression", o.Codecs) {
			for _, readers := range variants("groups", groups) {
				w, err := o.workload(gbps, slices.Concat(o.Overrides, overrides, codec, readers))
				if err != nil {
					return nil, err
				}
				for _, step := range w.Steps() {
					all = append(all, load{gbps, step})
				}
			}
		}
	}
	return all, nil
}

func (o Options) workload(gbps float64, overrides []string) (lab.Workload, error) {
	if o.Duration != 0 || o.Workload == "" {
		length := cmp.Or(o.Duration, shortRun)
		overrides = append([]string{fmt.Sprint("duration=", length), fmt.Sprint("warm_up=", length/2)}, overrides...)
	}
	w, err := lab.Load(cmp.Or(o.Workload, "bulk"), overrides...)
	if err != nil || o.Workload != "" {
		return w, err
	}
	// Without retention every run writes to new blocks, however long it is.
	return lab.Load("bulk", append([]string{"description=", "partitions=6", "retention_bytes=0", fmt.Sprint("producers=", producers),
		fmt.Sprint("depth=", o.depth(gbps, w.Compression)), fmt.Sprint("consumers=", w.Replicas)}, overrides...)...)
}

// depth returns the requests in flight per producer. Too few make the generator the limit.
func (o Options) depth(gbps float64, codec string) int {
	window := min(windowBytes, cmp.Or(gbps, calibrationGbps)*1e9/8*windowSeconds)
	if limit := float64(o.Volume.BytesPerSecond); limit > 0 {
		window = min(window, limit*volumeWindowSeconds)
	}
	if codec != "none" { // batches are filled before compression, which halves them
		window *= 2
	}
	return max(8, int(window/producers/(64<<10)))
}
