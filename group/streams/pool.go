package streams

import (
	"cmp"
	"slices"
)

// none is the index of no worker.
const none = -1

// span is a half-open range of workers.
type span struct{ from, to int }

func (s span) size() int { return s.to - s.from }

func outside(spans []span, w int) bool {
	return !slices.ContainsFunc(spans, func(s span) bool { return s.from <= w && w < s.to })
}

type worker struct {
	member        int // index in the argument of Assign
	process, zone span
	load          int
}

// pool finds the least loaded worker inside or outside given processes and zones in logarithmic time.
// Workers are sorted so that each process and each zone is a span.
type pool struct {
	workers          []worker
	processes, zones int
	tree             []int // segment tree: node i holds the lighter worker of nodes 2i and 2i+1
}

func newPool(members []Member) *pool {
	n := len(members)
	p := &pool{workers: make([]worker, n), tree: make([]int, 2*n)}
	zones := map[string]string{} // one zone per process, even if its members disagree
	for i, m := range members {
		p.workers[i].member = i
		zones[m.Process] = max(zones[m.Process], m.Zone)
	}
	process := func(w worker) string { return members[w.member].Process }
	zone := func(w worker) string { return zones[process(w)] }
	slices.SortFunc(p.workers, func(a, b worker) int {
		return cmp.Or(cmp.Compare(zone(a), zone(b)), cmp.Compare(process(a), process(b)), cmp.Compare(members[a.member].ID, members[b.member].ID))
	})
	p.processes = p.group(process, func(w *worker, s span) { w.process = s })
	p.zones = p.group(zone, func(w *worker, s span) { w.zone = s })
	for w := range n {
		p.tree[n+w] = w
	}
	for i := n - 1; i > 0; i-- {
		p.tree[i] = p.lighter(p.tree[2*i], p.tree[2*i+1])
	}
	return p
}

// group gives each worker the span of workers with the same key, and returns the number of spans.
func (p *pool) group(key func(worker) string, set func(*worker, span)) (count int) {
	for s := (span{}); s.to < len(p.workers); s.from = s.to {
		for s.to < len(p.workers) && key(p.workers[s.to]) == key(p.workers[s.from]) {
			s.to++
		}
		for w := s.from; w < s.to; w++ {
			set(&p.workers[w], s)
		}
		count++
	}
	return count
}

// lighter returns the less loaded worker. Ties go to the first thread of every process before any second thread.
func (p *pool) lighter(a, b int) int {
	if a == none || b == none {
		return max(a, b)
	}
	x, y := &p.workers[a], &p.workers[b]
	if cmp.Or(x.load-y.load, (a-x.process.from)-(b-y.process.from), a-b) < 0 {
		return a
	}
	return b
}

func (p *pool) add(w, load int) {
	p.workers[w].load += load
	for i := (len(p.workers) + w) / 2; i > 0; i /= 2 {
		p.tree[i] = p.lighter(p.tree[2*i], p.tree[2*i+1])
	}
}

func (p *pool) least(s span) int {
	best := none
	for from, to := s.from+len(p.workers), s.to+len(p.workers); from < to; from, to = (from+1)/2, to/2 {
		if from%2 == 1 {
			best = p.lighter(best, p.tree[from])
		}
		if to%2 == 1 {
			best = p.lighter(best, p.tree[to-1])
		}
	}
	return best
}

// leastOutside returns the least loaded worker that is in none of the sorted spans.
func (p *pool) leastOutside(spans []span) int {
	best, from := none, 0
	for _, s := range spans {
		best, from = p.lighter(best, p.least(span{from, s.from})), s.to
	}
	return p.lighter(best, p.least(span{from, len(p.workers)}))
}

// excluded returns the sorted spans that cannot take another copy of a task: the zones of its copies or, once every
// zone has a copy, their processes.
func (p *pool) excluded(owner int, standbys []int) []span {
	holders := append([]int{owner}, standbys...)
	slices.Sort(holders)
	spans := make([]span, len(holders))
	for i, w := range holders {
		spans[i] = p.workers[w].zone
	}
	if zones := slices.Compact(spans); len(zones) < p.zones {
		return zones
	}
	for i, w := range holders {
		spans[i] = p.workers[w].process
	}
	return spans
}
