package clusterview

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/stages"
)

const (
	sampleInterval = 5 * time.Second
	historyLength  = time.Hour
	samplesMax     = int(historyLength / sampleInterval)
	pointsMax      = 120

	// A sample has the rankedMax busiest topics and most lagging groups, and up to followedMax others whose history
	// somebody has requested within the last hour.
	rankedMax   = 100
	followedMax = 28
)

type stageHistograms = stages.Histograms

// nameKey stands for a topic or group, because a group id can have 32 KiB. It is the same on all brokers.
type nameKey uint64

func keyOf(name string) nameKey {
	sum := sha256.Sum256([]byte(name))
	return nameKey(binary.BigEndian.Uint64(sum[:]))
}

type entry[V any] struct {
	key   nameKey
	value V
}

func find[V any](entries []entry[V], key nameKey) (value V, found bool) {
	for _, e := range entries {
		if e.key == key {
			return e.value, true
		}
	}
	return value, false
}

type groupLag struct {
	records int64
	seconds float64
}

// sample is one broker's activity since the previous sample. It is immutable.
type sample struct {
	at                  time.Time
	seconds             float64 // 0 in the first
	rates               Rates
	diskUsed, diskBytes int64
	stages              *stageHistograms  // nil without produces
	copiedLatency       *stages.Histogram // replaces stages in a sample from another broker
	topics              []entry[compactRates]
	allTopics           bool // topics lacks only idle ones
	groups              []entry[groupLag]
}

// history keeps the samples of the last hour.
type history struct {
	mu       sync.Mutex
	samples  []*sample // oldest first
	followed map[nameKey]time.Time
}

func (v *View) sample(source *Source, now time.Time) {
	s := &sample{at: now.Round(sampleInterval)}
	var topics []entry[compactRates]
	s.rates, s.seconds = v.meters.advance(source.Broker, now, func(topic string, rates Rates) {
		topics = append(topics, entry[compactRates]{keyOf(topic), rates.compact()})
	})
	if s.seconds == 0 {
		s.at = now.Truncate(sampleInterval)
	}
	var groups []entry[groupLag]
	for _, total := range source.Broker.LagWatch().Totals() {
		groups = append(groups, entry[groupLag]{keyOf(total.Group), groupLag{total.Records, total.Age.Seconds()}})
	}
	bytes, free := source.Disk()
	s.diskUsed, s.diskBytes = bytes-free, bytes
	if produces := source.Broker.ProduceStages().Drain(); produces[stages.Total].Requests() > 0 {
		s.stages = produces
	}
	v.history.add(s, topics, groups)
}

// add completes a sample with the topics and groups that are worth keeping, and stores it.
func (h *history) add(s *sample, topics []entry[compactRates], groups []entry[groupLag]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.followed, func(_ nameKey, requested time.Time) bool { return s.at.Sub(requested) > historyLength })
	s.topics = rank(topics, h.followed, func(c compactRates) float64 { r := c.expand(); return r.BytesIn + r.BytesOut })
	s.allTopics = len(topics) <= rankedMax || s.topics[rankedMax-1].value == compactRates{}
	s.groups = rank(groups, h.followed, func(l groupLag) float64 { return float64(l.records) })
	h.samples = slices.DeleteFunc(h.samples, func(old *sample) bool { return old.at.After(s.at) }) // the clock was set back
	if len(h.samples) == samplesMax {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
	h.samples = append(h.samples, s)
}

// rank returns a copy of the largest and the followed entries. It reorders all.
func rank[V any](all []entry[V], followed map[nameKey]time.Time, size func(V) float64) []entry[V] {
	slices.SortFunc(all, func(a, b entry[V]) int {
		return cmp.Or(cmp.Compare(size(b.value), size(a.value)), cmp.Compare(a.key, b.key))
	})
	kept := min(len(all), rankedMax)
	others := slices.DeleteFunc(all[kept:], func(e entry[V]) bool { return followed[e.key].IsZero() })
	return slices.Clone(all[:kept+len(others)])
}

// follow keeps a topic or group in the samples of the next hour. At the limit it drops the one requested longest ago.
func (h *history) follow(key nameKey, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.followed == nil {
		h.followed = map[nameKey]time.Time{}
	}
	if h.followed[key] = now; len(h.followed) > followedMax {
		delete(h.followed, slices.MinFunc(slices.Collect(maps.Keys(h.followed)), func(a, b nameKey) int { return h.followed[a].Compare(h.followed[b]) }))
	}
}

func clampWindow(window time.Duration) time.Duration {
	return min(max(window, sampleInterval), historyLength)
}

// stepOf returns the time between the points of a window.
func stepOf(window time.Duration) time.Duration {
	const longestWindow = pointsMax * sampleInterval // of each step
	return (clampWindow(window) + longestWindow - 1) / longestWindow * sampleInterval
}

// step has the samples that make one point.
type step struct {
	at      time.Time
	samples []*sample
}

// uptime returns the part of the step so far in which the broker ran. Without it, the rates of a broker that failed
// and of its successor would both count for the whole step.
func (s step) uptime(window time.Duration, now time.Time) float64 {
	var seconds float64
	for _, sample := range s.samples {
		seconds += max(sample.seconds, sampleInterval.Seconds())
	}
	due := min(max(now.Sub(s.at).Truncate(sampleInterval), sampleInterval), stepOf(window))
	return min(seconds/due.Seconds(), 1)
}

// steps groups the samples of a window, oldest first. Steps begin at the same times on all brokers.
func (h *history) steps(window time.Duration, now time.Time) (steps []step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	length := stepOf(window)
	for _, s := range h.samples {
		at := s.at.Truncate(length).UTC()
		if now.Sub(at) >= clampWindow(window) || s.at.Sub(now) > sampleInterval { // too old, or the clock was set back
			continue
		}
		if len(steps) == 0 || at.After(steps[len(steps)-1].at) {
			steps = append(steps, step{at: at})
		}
		last := &steps[len(steps)-1]
		last.samples = append(last.samples, s)
	}
	return steps[max(len(steps)-pointsMax, 0):]
}
