package clusterview

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
)

// A broker's history outlasts its process. The running brokers form a ring by id, in which each copies the samples of
// the next ones. All brokers fetch those of a fenced broker from there, and a restarted broker fetches its own.

const (
	// keepersCount is how many brokers copy the history of a running one.
	keepersCount = 2
	// copiesMax bounds the histories of other brokers that one keeps.
	copiesMax = 8
)

// copies has the histories of other brokers.
type copies struct {
	mu     sync.Mutex
	byNode map[int32]*history
	// offered says that this broker has tried to restore its own history. A copy begun earlier would lack that part.
	offered atomic.Bool
}

func (c *copies) all() map[int32]*history {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byNode)
}

func (c *copies) replace(byNode map[int32]*history) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byNode = byNode
}

// withCopies adds the series of the brokers that did not respond.
func withCopies[P any](v *View, reports map[int32][]P, series func(*history) []P) map[int32][]P {
	for node, h := range v.copies.all() {
		if _, responded := reports[node]; !responded {
			reports[node] = series(h)
		}
	}
	return reports
}

// keepersOf returns the brokers before a node in the ring. running is sorted.
func keepersOf(node int32, running []int32) []int32 {
	at, _ := slices.BinarySearch(running, node)
	ring := slices.DeleteFunc(slices.Concat(running[at:], running[:at]), func(id int32) bool { return id == node })
	return ring[max(len(ring)-keepersCount, 0):]
}

// planCopies returns the histories that a broker keeps, each with the brokers to fetch it from. held are those that it
// has, which include removed brokers.
func planCopies(self int32, running, fenced, held []int32) map[int32][]int32 {
	plan := map[int32][]int32{}
	for _, node := range running {
		if slices.Contains(keepersOf(node, running), self) {
			plan[node] = []int32{node}
		}
	}
	for _, node := range slices.Concat(held, fenced) {
		if len(plan) < copiesMax && node != self && !slices.Contains(running, node) {
			plan[node] = slices.DeleteFunc(keepersOf(node, running), func(id int32) bool { return id == self })
		}
	}
	return plan
}

// keepCopies runs between the samples until ctx ends.
func (v *View) keepCopies(ctx context.Context) {
	for restored := false; ; {
		var running, fenced []int32
		for _, member := range v.broker().Image().Brokers() {
			if member.Fenced {
				fenced = append(fenced, member.ID)
			} else {
				running = append(running, member.ID)
			}
		}
		slices.Sort(running)
		if self := v.broker().NodeID(); slices.Contains(running, self) {
			restored = restored || v.fetchSamples(ctx, &v.history, self, time.Time{}, keepersOf(self, running))
			v.copies.offered.Store(true)
			v.updateCopies(ctx, planCopies(self, running, fenced, slices.Sorted(maps.Keys(v.copies.all()))))
		}
		next := time.Now().Truncate(sampleInterval).Add(sampleInterval + sampleInterval/10)
		if pacing.Sleep(ctx, time.Until(next)) != nil {
			return
		}
	}
}

func (v *View) updateCopies(ctx context.Context, plan map[int32][]int32) {
	held, next := v.copies.all(), map[int32]*history{}
	for node, sources := range plan {
		h := held[node]
		if h == nil {
			h = new(history)
		}
		h.dropOutside(time.Now())
		v.fetchSamples(ctx, h, node, h.span().newest, sources)
		if !h.span().newest.IsZero() {
			next[node] = h
		}
	}
	v.copies.replace(next)
}

// fetchSamples adds to h the samples of a node after a time, and reports whether that is complete.
func (v *View) fetchSamples(ctx context.Context, h *history, node int32, after time.Time, sources []int32) (complete bool) {
	complete = len(sources) > 0
	for _, source := range sources {
		request := samplesRequest{Node: node, After: after, Now: time.Now()}
		for range samplesMax/samplesPageMax + 1 {
			bounded, cancel := context.WithTimeout(ctx, gatherTimeout)
			page, err := v.samples.On(bounded, source, request)
			cancel()
			if h.insert(page); len(page) < samplesPageMax {
				complete = complete && err == nil
				break
			}
			request.After = page[len(page)-1].At
		}
	}
	return complete
}

func (v *View) serveSamples(_ context.Context, request samplesRequest) ([]sentSample, error) {
	if request.Node == v.broker().NodeID() && v.copies.offered.Load() {
		return v.history.page(request), nil
	}
	if h := v.copies.all()[request.Node]; h != nil {
		return h.page(request), nil
	}
	return nil, nil
}

// HistoryStart returns the time of this broker's oldest sample, which may precede its start.
func (v *View) HistoryStart() time.Time { return v.history.span().oldest }
