package clusterview

import (
	"slices"
	"time"

	"ringlog/internal/base/stages"
)

// samplesPageMax keeps a response below a megabyte.
const samplesPageMax = 40

// samplesRequest asks for a page of the samples of a broker. Now is the caller's time, which decides what it can plot.
type samplesRequest struct {
	Node       int32
	After, Now time.Time
}

// sentSample is the part of a sample that plots need.
type sentSample struct {
	At                  time.Time
	Seconds             float64
	Rates               Rates `json:",omitzero"`
	DiskUsed, DiskBytes int64
	Latency             *stages.Histogram `json:",omitempty"`
	Topics              map[nameKey]compactRates
	AllTopics           bool
	Groups              map[nameKey]sentLag
}

type sentLag struct {
	Records int64
	Seconds float64
}

func (s *sample) sent() sentSample {
	sent := sentSample{s.at, s.seconds, s.rates, s.diskUsed, s.diskBytes, s.latency(), map[nameKey]compactRates{}, s.allTopics, map[nameKey]sentLag{}}
	for _, topic := range s.topics {
		if !s.allTopics || topic.value != (compactRates{}) {
			sent.Topics[topic.key] = topic.value
		}
	}
	for _, group := range s.groups {
		sent.Groups[group.key] = sentLag{group.value.records, group.value.seconds}
	}
	return sent
}

func (sent *sentSample) sample() *sample {
	s := &sample{at: sent.At, seconds: sent.Seconds, rates: sent.Rates, diskUsed: sent.DiskUsed, diskBytes: sent.DiskBytes,
		copiedLatency: sent.Latency, allTopics: sent.AllTopics}
	for key, rates := range sent.Topics {
		s.topics = append(s.topics, entry[compactRates]{key, rates})
	}
	for key, lag := range sent.Groups {
		s.groups = append(s.groups, entry[groupLag]{key, groupLag{lag.Records, lag.Seconds}})
	}
	return s
}

// latency returns nil without produces.
func (s *sample) latency() *stages.Histogram {
	if s.stages != nil {
		return &s.stages[stages.Total]
	}
	return s.copiedLatency
}

// outside reports whether a sample is too old to plot, or comes from a clock that is ahead.
func (s *sample) outside(now time.Time) bool {
	return now.Sub(s.at) > historyLength || s.at.Sub(now) > sampleInterval
}

func (h *history) page(request samplesRequest) (page []sentSample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.samples {
		if len(page) < samplesPageMax && s.at.After(request.After) && !s.outside(request.Now) {
			page = append(page, s.sent())
		}
	}
	return page
}

// insert adds the samples of times for which h has none, or only the empty first one of a process.
func (h *history) insert(page []sentSample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range page {
		at, found := slices.BinarySearchFunc(h.samples, page[i].At, func(s *sample, t time.Time) int { return s.at.Compare(t) })
		if !found {
			h.samples = slices.Insert(h.samples, at, page[i].sample())
		} else if h.samples[at].seconds == 0 {
			h.samples[at] = page[i].sample()
		}
	}
	h.samples = slices.Delete(h.samples, 0, max(len(h.samples)-samplesMax, 0))
}

func (h *history) dropOutside(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = slices.DeleteFunc(h.samples, func(s *sample) bool { return s.outside(now) })
}

// timeSpan is zero for an empty history.
type timeSpan struct{ oldest, newest time.Time }

func (h *history) span() timeSpan {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) == 0 {
		return timeSpan{}
	}
	return timeSpan{h.samples[0].at, h.samples[len(h.samples)-1].at}
}
