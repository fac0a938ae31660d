package clientmetrics

import (
	"sync/atomic"
	"time"
)

// Traffic is counted in slots. Means cover the last two, like those of the Java client. The earlier slots cover the
// time that the client's last push describes.
const (
	slotLength = 30 * time.Second
	slotCount  = 6
)

// Traffic counts the Produce and Fetch requests of a connection without locks or allocations. A request that races
// with the start of a slot may be counted in part.
type Traffic struct{ slots [slotCount]slot }

type slot struct {
	number                             atomic.Int32
	produces, unacknowledged, batches  atomic.Int32
	errors, throttled, fetches         atomic.Int32
	batchBytes, produceTime, fetchTime atomic.Int64
}

// Sample describes one request.
type Sample struct {
	// Waited is how long the broker delayed reading it.
	Waited                                   time.Duration
	Batches, BatchBytes                      int32
	Fetch, Unacknowledged, Failed, Throttled bool
}

// Count adds a request that the broker has finished.
func (t *Traffic) Count(now, took time.Duration, r Sample) {
	number := int32(now / slotLength)
	s := &t.slots[uint32(number)%slotCount] // a simulated clock can be negative
	if before := s.number.Load(); before < number && s.number.CompareAndSwap(before, number) {
		s.reset()
	}
	switch {
	case r.Fetch:
		s.fetches.Add(1)
		s.fetchTime.Add(int64(took))
		return
	case r.Unacknowledged:
		s.unacknowledged.Add(1)
	default:
		s.produces.Add(1)
		s.produceTime.Add(int64(took + r.Waited))
	}
	s.batches.Add(r.Batches)
	s.batchBytes.Add(int64(r.BatchBytes))
	if r.Failed {
		s.errors.Add(1)
	}
	if r.Throttled {
		s.throttled.Add(1)
	}
}

func (s *slot) reset() {
	for _, counter := range [...]*atomic.Int32{&s.produces, &s.unacknowledged, &s.batches, &s.errors, &s.throttled, &s.fetches} {
		counter.Store(0)
	}
	for _, sum := range [...]*atomic.Int64{&s.batchBytes, &s.produceTime, &s.fetchTime} {
		sum.Store(0)
	}
}

// Totals describe the recent traffic of some connections.
type Totals struct {
	Connections    int     `json:"connections"`
	Produces       float64 `json:"produces,omitempty"` // with a response
	ProduceSeconds float64 `json:"produce_seconds,omitempty"`
	ProduceRate    float64 `json:"produce_rate,omitempty"`
	Batches        float64 `json:"batches,omitempty"`
	BatchBytes     float64 `json:"batch_bytes,omitempty"`
	Errors         float64 `json:"errors,omitempty"`
	Throttled      float64 `json:"throttled,omitempty"`
	Fetches        float64 `json:"fetches,omitempty"`
	FetchSeconds   float64 `json:"fetch_seconds,omitempty"`
	// PeakSeconds is the highest mean produce time of any connection in any slot.
	PeakSeconds float64 `json:"peak_seconds,omitempty"`
	// PeakRate is the ProduceRate of the busiest connection.
	PeakRate float64 `json:"peak_rate,omitempty"`
}

func (t *Totals) add(o Totals) {
	*t = Totals{
		t.Connections + o.Connections, t.Produces + o.Produces, t.ProduceSeconds + o.ProduceSeconds, t.ProduceRate + o.ProduceRate,
		t.Batches + o.Batches, t.BatchBytes + o.BatchBytes, t.Errors + o.Errors, t.Throttled + o.Throttled,
		t.Fetches + o.Fetches, t.FetchSeconds + o.FetchSeconds, max(t.PeakSeconds, o.PeakSeconds), max(t.PeakRate, o.PeakRate),
	}
}

func (t *Traffic) totals(openedAt, now time.Duration) Totals {
	sum, window := Totals{Connections: 1}, max(min(now-openedAt, slotLength+now%slotLength), time.Second)
	for i := range t.slots {
		s := &t.slots[i]
		age := int32(now/slotLength) - s.number.Load()
		produces, seconds := float64(s.produces.Load()), time.Duration(s.produceTime.Load()).Seconds()
		if age < slotCount && produces > 0 {
			sum.PeakSeconds = max(sum.PeakSeconds, seconds/produces)
		}
		if age < 2 {
			sum.add(Totals{
				Produces: produces, ProduceSeconds: seconds, ProduceRate: (produces + float64(s.unacknowledged.Load())) / window.Seconds(),
				Batches: float64(s.batches.Load()), BatchBytes: float64(s.batchBytes.Load()),
				Errors: float64(s.errors.Load()), Throttled: float64(s.throttled.Load()),
				Fetches: float64(s.fetches.Load()), FetchSeconds: time.Duration(s.fetchTime.Load()).Seconds(),
			})
		}
	}
	sum.PeakRate = sum.ProduceRate
	return sum
}
