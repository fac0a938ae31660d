package stages

import (
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/stripe"
)

// slowMax bounds the slow requests that are kept between two calls of TakeSlow.
const slowMax = 64

// Slow is the requests that took at least the threshold.
type Slow struct {
	// Kept has the first of them and the slowest. Count and Took cover all.
	Kept  []Request
	Count int64
	Took  time.Duration

	slowest time.Duration
}

func (s *Slow) add(r *Request, took time.Duration) {
	switch {
	case len(s.Kept) < slowMax:
		s.Kept = append(s.Kept, *r)
	case took > s.slowest:
		s.Kept[slowMax-1] = *r
	}
	s.Count, s.Took, s.slowest = s.Count+1, s.Took+took, max(s.slowest, took)
}

// slowQueue passes slow requests to the Recorder's watcher.
type slowQueue struct {
	mu        sync.Mutex
	slow      Slow
	durations [classes]atomic.Int64 // weighted samples of Request.Took

	// keptAbove is slow.slowest once slow.Kept is full, or else 0. Faster requests are only counted, in surplus, so that
	// an overloaded broker does not take mu for each request.
	keptAbove atomic.Int64
	surplus   stripe.Of[surplus]
}

type surplus struct {
	sync.Mutex // taken after slowQueue.mu
	count      int64
	took       time.Duration
}

// addSurplus counts a request and returns true, unless it has to be kept.
func (q *slowQueue) addSurplus(took time.Duration) bool {
	s := q.surplus.Local()
	s.Lock()
	defer s.Unlock()
	if int64(took) > q.keptAbove.Load() {
		return false
	}
	s.count, s.took = s.count+1, s.took+took
	return true
}

// SetThreshold sets how long a slow request takes at least. With 0, none is slow.
func (r *Recorder) SetThreshold(threshold time.Duration) { r.threshold.Store(int64(threshold)) }

// TakeSlow returns the slow requests since its last call. It reuses the memory of spare.
func (r *Recorder) TakeSlow(spare Slow) Slow {
	clear(spare.Kept)
	r.slow.mu.Lock()
	defer r.slow.mu.Unlock()
	taken := r.slow.slow
	r.slow.slow = Slow{Kept: spare.Kept[:0]}
	if r.slow.keptAbove.Swap(0) > 0 {
		for s := range r.slow.surplus.All {
			s.Lock()
			taken.Count, taken.Took, s.count, s.took = taken.Count+s.count, taken.Took+s.took, 0, 0
			s.Unlock()
		}
	}
	return taken
}

// TakeDurations adds an estimate of Request.Took of all requests since its last call to h, and returns their number.
func (r *Recorder) TakeDurations(h *Histogram) (requests int64) {
	for class := range classes {
		count := r.slow.durations[class].Swap(0)
		h.Counts[class] += count
		requests += count
	}
	return requests
}

// NotifyOnce sends to wake, without blocking, when the next request begins or a slow one ends.
func (r *Recorder) NotifyOnce(wake *chan struct{}) { r.wake.Store(wake) }

func (r *Recorder) notify() {
	if r.wake.Load() == nil {
		return
	}
	if wake := r.wake.Swap(nil); wake != nil {
		select {
		case *wake <- struct{}{}:
		default:
		}
	}
}

func (r *Recorder) addSlow(request *Request, took time.Duration) {
	if q := &r.slow; !q.addSurplus(took) {
		q.mu.Lock()
		if q.slow.add(request, took); len(q.slow.Kept) == slowMax {
			q.keptAbove.Store(int64(q.slow.slowest))
		}
		q.mu.Unlock()
	}
	r.notify()
}
