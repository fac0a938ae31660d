package clusterview

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group/lag"
	"ringlog/internal/base/stages"
)

var began = time.Unix(1_800_000_000, 0)

func sampleTime(n int) time.Time { return began.Add(time.Duration(n) * sampleInterval) }

// record adds sample n, in which name i has i+1 bytes per second and as much lag.
func record(h *history, n, names int, latencyClass int) {
	s := &sample{at: sampleTime(n), seconds: 5, rates: Rates{BytesIn: float64(n)}, diskUsed: int64(n), stages: new(stageHistograms)}
	s.stages[stages.Total].Counts[latencyClass] = 50
	var topics []entry[compactRates]
	var groups []entry[groupLag]
	for i := range names {
		key := keyOf(fmt.Sprint(i))
		topics, groups = append(topics, entry[compactRates]{key, compactRates{float32(i + 1)}}), append(groups, entry[groupLag]{key, groupLag{records: int64(i + 1)}})
	}
	h.add(s, topics, groups)
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestFullHistoryIsBounded(t *testing.T) {
	before, h := heapBytes(), new(history)
	for n := range samplesMax + 50 {
		for i := range 2 * followedMax {
			h.follow(keyOf(fmt.Sprint(i)), sampleTime(n).Add(time.Duration(i)))
		}
		record(h, n, 200, 40)
	}
	held := heapBytes() - before
	if last := h.samples[len(h.samples)-1]; held > 10<<20 || len(h.samples) != samplesMax || len(last.groups) != rankedMax+followedMax {
		t.Errorf("%d bytes in %d samples of %d groups", held, len(h.samples), len(last.groups))
	}
	t.Logf("a full history holds %.1f MiB", float64(held)/(1<<20))
	for window, want := range map[time.Duration]int{time.Minute: 12, 10 * time.Minute: 120, time.Hour: 120, 24 * time.Hour: 120, -1: 1} {
		if got := len(h.intervals(window, sampleTime(samplesMax+49))); got != want {
			t.Errorf("a window of %v has %d points, want %d", window, got, want)
		}
	}
}

func TestBrokersAreMergedByHistogram(t *testing.T) {
	var fast, slow history
	for n := range 12 {
		record(&fast, n, 0, 20)
		record(&slow, n, 0, 60)
	}
	record(&fast, 12, 0, 20) // the other broker is about to take this sample
	now := sampleTime(12)
	merged := mergeIntervals(time.Hour, map[int32][]interval{1: fast.intervals(time.Hour, now), 2: slow.intervals(time.Hour, now)})
	if len(merged.Cluster) != 2 || len(merged.Brokers[1]) != 3 || merged.StepSeconds != 30 {
		t.Fatalf("%+v", merged)
	}
	p := merged.Cluster[1]
	if !p.At.Equal(sampleTime(6)) || math.Abs(p.BytesIn-17) > 1e-9 || p.DiskUsedBytes != 22 || p.Produces != 20 {
		t.Errorf("%+v", p)
	}
	if *p.P50 > 2**merged.Brokers[1][1].P50 || *p.P99 < *merged.Brokers[2][1].P50 {
		t.Errorf("p50 is %g s and p99 %g s", *p.P50, *p.P99)
	}
}

func TestSmallTopicsAndGroupsGetAHistoryOnRequest(t *testing.T) {
	var h history
	small, large := keyOf("0"), keyOf("299")
	record(&h, 0, 300, 0)
	if topic, group := h.topicPoints(small, time.Minute, began), h.groupPoints(small, time.Minute, began); topic != nil || group != nil {
		t.Errorf("before the request: %v, %v", topic, group)
	}
	record(&h, 1, 300, 0)
	record(&h, 2, 0, 0)
	now := sampleTime(2)
	if points := h.topicPoints(small, time.Minute, now); len(points) != 2 || points[0].BytesIn != 1 || points[1].BytesIn != 0 {
		t.Errorf("small topic: %v", points)
	}
	if points := h.groupPoints(small, time.Minute, now); len(points) != 1 || points[0].Lag != 1 {
		t.Errorf("small group: %v", points)
	}
	if points := h.groupPoints(large, time.Minute, now); len(points) != 2 || points[0].Lag != 300 {
		t.Errorf("large group: %v", points)
	}
}

func TestRatesSurviveCounterResets(t *testing.T) {
	var m meter
	for _, step := range [][2]int64{{100, 100}, {150, 50}, {0, 0}, {160, 10}, {30, 30}, {30, 0}} { // counter, growth
		var usage broker.Usage
		usage.Bytes = step[0]
		if m.advance(&usage, 2); m.rates.expand().BytesIn != float64(step[1])/2 {
			t.Errorf("at %d bytes the rate is %v, want %d in 2 s", step[0], m.rates, step[1])
		}
	}
}

func TestMovedGroupHasItsNewerSample(t *testing.T) {
	all := mergeLag(map[int32]lag.Snapshot{
		1: {Groups: []lag.GroupStanding{{Group: "b", SeenAt: began}}, LeftOut: 1},
		2: {Groups: []lag.GroupStanding{{Group: "a"}, {Group: "b", SeenAt: sampleTime(1)}}, LeftOut: 2},
	})
	if len(all.Groups) != 2 || all.LeftOut != 3 || !all.Groups[1].SeenAt.Equal(sampleTime(1)) {
		t.Errorf("%+v", all)
	}
}

func TestCallersShareResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache
		loads := 0
		get := func(key string) int {
			value, _ := cached(t.Context(), &c, key, func(context.Context) (int, []Missing, time.Duration) {
				loads++
				return loads, nil, time.Second
			})
			return value
		}
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { get("a") })
		}
		callers.Wait()
		if got := get("a"); got != 1 {
			t.Errorf("%d loads for eleven callers", got)
		}
		<-time.After(2 * time.Second)
		if got := get("a"); got != 2 {
			t.Errorf("result %d after it expired", got)
		}
		for i := range 2 * cacheEntriesMax {
			get(fmt.Sprint(i))
		}
		if len(c.entries) != cacheEntriesMax {
			t.Errorf("%d results are kept", len(c.entries))
		}
	})
}
