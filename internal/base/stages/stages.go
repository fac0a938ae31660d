// Package stages measures where produce requests spend their time, without allocating. It times all of them, keeps the
// slow ones for package stalls, and counts a random sample in histograms. The sample is weighted, so that counts of
// different brokers and times can be added.
package stages

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Stage is a part of a request's time. Each begins where the previous one ends.
type Stage int

const (
	// Validation ends when the batches are checked and handed to the shards.
	Validation Stage = iota
	// Queue ends when the shards have copied them into their logs.
	Queue
	// Fsync ends when this broker has stored them as durably as the topic promises.
	Fsync
	// Replication ends when the in-sync followers have stored them too.
	Replication
	// Response ends when the response is written to the socket.
	Response
	// Total is the sum of the other stages.
	Total
	// Count is the number of stages, including Total.
	Count
)

var names = [Count]string{"validation", "queue", "fsync", "replication", "response", "total"}

func (s Stage) String() string { return names[s] }

var epoch = time.Now()

// Now reads the monotonic clock that samples use.
func Now() time.Duration { return time.Since(epoch) }

// Between two calls of Drain, the sampling period doubles after each samplesMax samples. Drain shortens it again if
// there were fewer than a quarter as many.
const (
	samplesMax = 4096
	periodMax  = 1 << 20
)

// Recorder collects samples. The zero value is ready, and safe for concurrent use.
type Recorder struct {
	skip      atomic.Int64 // one request in skip+1 is sampled
	threshold atomic.Int64
	wake      atomic.Pointer[chan struct{}]
	_         [64]byte // every request reads the fields above, so they share no cache line with the counters

	slow    slowQueue
	samples atomic.Int64
	stages  [Count]struct {
		counts [classes]atomic.Int64
		sum    atomic.Int64
	}

	draining        sync.Mutex
	drainedRequests int64
	drainedSeconds  [Count]float64
}

// Sample is the timing of one request. The zero value is a request that is not timed, and ignores every call.
type Sample struct {
	Request
	recorder *Recorder
	conn     Conn  // or nil
	weight   int64 // in the histograms; 0 if it is not in their sample
}

// Begin starts the first stage of a request now.
func (r *Recorder) Begin() Sample { return r.NewSample(Now(), r.Draw()) }

// Draw notes that a request begins, and returns its weight in the histograms: 0 if it is not in their sample.
func (r *Recorder) Draw() (weight int64) {
	r.notify()
	if weight = r.skip.Load() + 1; weight > 1 && rand.Int64N(weight) != 0 {
		return 0
	}
	return weight
}

// NewSample returns the timing of a request that began at a reading of Now. One without weight needs it only if it IsSlow.
func (r *Recorder) NewSample(began time.Duration, weight int64) Sample {
	return Sample{recorder: r, weight: weight, Request: Request{Began: began, Ended: [Total]time.Duration{began, began, began, began}}}
}

// IsSlow reports whether a request that took so long is kept for its explanation.
func (r *Recorder) IsSlow(took time.Duration) bool {
	threshold := time.Duration(r.threshold.Load())
	return took >= threshold && threshold > 0
}

// timed reports whether the request is timed.
func (s *Sample) timed() bool { return s.recorder != nil }

// Origin is the client of a request, and what its connection has measured so far.
type Origin struct {
	client  string
	conn    Conn
	arrival Arrival
}

// NewOrigin describes the current request of conn, which is nil if it measures nothing. REQUIRES: as Conn.Arrival.
func NewOrigin(client string, conn Conn) Origin {
	if conn == nil {
		return Origin{client: client}
	}
	return Origin{client, conn, conn.Arrival()}
}

// Arrival returns the waits of the connection.
func (o *Origin) Arrival() *Arrival { return &o.arrival }

// SetOrigin may be called at any time before Finish.
func (s *Sample) SetOrigin(o Origin) { s.Client, s.conn, s.Arrival = o.client, o.conn, o.arrival }

// EndAt ends a stage before Response at a reading of Now. Of several readings the latest counts.
func (s *Sample) EndAt(stage Stage, at time.Duration) { s.Ended[stage] = max(s.Ended[stage], at) }

// Finish ends the Response stage, records the sample and resets it. With a connection, it must be called inside Reply.Release.
func (s *Sample) Finish() {
	if !s.timed() {
		return
	}
	r, from, now := s.recorder, s.Began, WrittenAt(s.conn)
	s.Ended[Response] = now
	for stage, at := range s.Ended {
		from = min(max(at, from), now) // one partition may be stored before another is copied
		s.Ended[stage] = from
	}
	if s.weight > 0 {
		r.count(&s.Request, s.weight)
	}
	if took := s.Took(); r.IsSlow(took) {
		if s.conn != nil {
			s.Delivery = s.conn.Delivery()
		}
		r.addSlow(&s.Request, took)
	}
	*s = Sample{}
}

// WrittenAt is conn.WrittenAt, or Now if conn is nil.
func WrittenAt(conn Conn) time.Duration {
	if conn == nil {
		return Now()
	}
	return conn.WrittenAt()
}

func (r *Recorder) count(request *Request, weight int64) {
	from := request.Began
	for stage, at := range request.Ended {
		r.add(Stage(stage), at-from, weight)
		from = at
	}
	r.add(Total, from-request.Began, weight)
	r.slow.durations[classOf(request.Took())].Add(weight)
	if r.samples.Add(1)%samplesMax == 0 {
		r.skip.Store(min(2*(r.skip.Load()+1), periodMax) - 1)
	}
}

func (r *Recorder) add(stage Stage, took time.Duration, weight int64) {
	r.stages[stage].counts[classOf(took)].Add(weight)
	r.stages[stage].sum.Add(int64(took) * weight)
}

// Peek returns what was recorded since the last Drain.
func (r *Recorder) Peek() *Histograms { return r.read((*atomic.Int64).Load) }

// Drain is Peek, but starts over. Its owner calls it every few seconds.
func (r *Recorder) Drain() *Histograms {
	if samples := r.samples.Swap(0); samples < samplesMax/4 {
		r.skip.Store(max((r.skip.Load()+1)*samples/(samplesMax/2), 1) - 1)
	}
	r.draining.Lock()
	defer r.draining.Unlock()
	recent := r.read(func(counter *atomic.Int64) int64 { return counter.Swap(0) })
	r.drainedRequests, r.drainedSeconds = r.totalsWith(recent)
	return recent
}

// Totals estimates the number of requests since startup, and their time in each stage.
func (r *Recorder) Totals() (requests int64, seconds [Count]float64) {
	r.draining.Lock()
	defer r.draining.Unlock()
	return r.totalsWith(r.Peek())
}

func (r *Recorder) totalsWith(recent *Histograms) (requests int64, seconds [Count]float64) {
	for stage := range recent {
		seconds[stage] = r.drainedSeconds[stage] + recent[stage].Seconds
	}
	return r.drainedRequests + recent[Total].Requests(), seconds
}

func (r *Recorder) read(take func(*atomic.Int64) int64) *Histograms {
	all := new(Histograms)
	for stage := range all {
		for class := range classes {
			all[stage].Counts[class] = take(&r.stages[stage].counts[class])
		}
		all[stage].Seconds = time.Duration(take(&r.stages[stage].sum)).Seconds()
	}
	return all
}
