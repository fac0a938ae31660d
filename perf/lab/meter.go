package lab

import (
	"math"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"ringlog/perf"
)

// meter aggregates one flow over all its connections. Throughput counts what completes
// between open and the last sample. Latency counts what was scheduled in the measured
// period, however late it completes, so a stall at the end is not lost.
//
// A flow that ends the warm-up behind its schedule can complete more than the measured period
// offers. Its rates exclude that excess, but not every record of the warm-up: an overloaded
// system may complete nothing else.
type meter struct {
	// offered, if set, returns the records per second that entered the flow during the measured seconds.
	offered func(seconds float64) float64

	mutex                   sync.Mutex
	from, to                time.Time
	total, interval         Totals
	discarded               int64 // records before the measured period
	batches, sampledBatches int64 // since open, and until the last sample
	latency, current        *hdrhistogram.Histogram
}

func newMeter() *meter { return &meter{latency: perf.NewHistogram(), current: perf.NewHistogram()} }

func (m *meter) add(since, now time.Time, moved Totals) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.interval.add(moved)
	if moved.BatchBytes > 0 {
		m.batches++
	}
	if since.IsZero() {
		return
	}
	perf.RecordLatency(m.current, now.Sub(since), moved.Records)
	if !since.Before(m.from) && since.Before(m.to) {
		perf.RecordLatency(m.latency, now.Sub(since), moved.Records)
	}
}

// open discards the warm-up and starts the measured period.
func (m *meter) open(from, to time.Time) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.discarded += m.total.Records + m.interval.Records
	m.from, m.to, m.total, m.interval = from, to, Totals{}, Totals{}
	m.batches, m.sampledBatches = 0, 0
	m.current.Reset()
	m.latency.Reset()
}

// records counts all records, including those of the warm-up.
func (m *meter) records() int64 {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.discarded + m.total.Records + m.interval.Records
}

// sample ends an interval.
func (m *meter) sample(seconds float64) Flow {
	fresh := perf.NewHistogram()
	m.mutex.Lock()
	moved, latency := m.interval, m.current
	m.total.add(moved)
	m.sampledBatches = m.batches
	m.interval, m.current = Totals{}, fresh
	m.mutex.Unlock()
	return newFlow(moved, latency, seconds)
}

func (m *meter) result(seconds float64) Flow {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	flow := newFlow(m.total, m.latency, seconds)
	flow.Batches = m.sampledBatches
	if flow.Latency != nil {
		flow.Histogram = encodeHistogram(m.latency)
	}
	if m.offered != nil {
		flow.excludeCatchUp(m.offered(seconds))
	}
	return flow
}

func encodeHistogram(h *hdrhistogram.Histogram) string {
	encoded, _ := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase) // writes to memory
	return string(encoded)
}

func (f *Flow) excludeCatchUp(offered float64) {
	if f.RecordsPerSecond > offered {
		share := offered / f.RecordsPerSecond
		f.CatchUpRecords = int64(math.Round((1 - share) * float64(f.Records)))
		f.RecordsPerSecond, f.MBPerSecond = offered, share*f.MBPerSecond
	}
}

// setOffers tells the meters their input: the schedule for producers, and what those sent for groups.
func (r *run) setOffers() {
	if r.job.Rate > 0 {
		r.produce.offered = func(float64) float64 { return r.job.Rate }
	}
	if r.job.BacklogBytes > 0 { // catching up is what the run measures
		return
	}
	r.consume.offered = func(seconds float64) float64 {
		return float64(r.job.Groups) * r.produce.result(seconds).RecordsPerSecond
	}
}

func newFlow(moved Totals, latency *hdrhistogram.Histogram, seconds float64) Flow {
	if seconds == 0 {
		return Flow{}
	}
	return Flow{Totals: moved, RecordsPerSecond: float64(moved.Records) / seconds,
		MBPerSecond: float64(moved.Bytes) / 1e6 / seconds, Latency: perf.Summarise(latency)}
}
