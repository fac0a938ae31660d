package costtest

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// rate is how often a site runs for each request, on all nodes together.
type rate struct {
	kind        kind
	site        string
	all, shared float64
}

type census []rate

// repeat returns the events of all nodes during each run of f.
func (r *rig) repeat(times int, f func()) (samples []map[event]int) {
	for range times {
		r.each((*tracer).reset)
		f()
		counts := map[event]int{}
		r.each(func(tr *tracer) { tr.count(counts) })
		samples = append(samples, counts)
	}
	return samples
}

// settle lets the work that follows a response finish within its window.
const settle = time.Millisecond

// measure runs windows of that many requests on each lane in turn. A lane's cost is its median window. Many short windows
// therefore ignore timers and warm-up, and a long one includes rare events.
func (r *rig) measure(windows, requests int, request func(*lane)) census {
	var byLane []map[event]int
	var bySiteAndLane []map[event]int
	var took []time.Duration
	for i, l := range r.lanes {
		r.each(func(tr *tracer) { tr.setStripe(i) })
		request(l) // the first one may open connections and fill caches
		counts := r.repeat(windows, func() {
			began := time.Now()
			for range requests {
				request(l)
			}
			<-time.After(settle)
			took = append(took, time.Since(began))
		})
		byLane, bySiteAndLane = append(byLane, medians(counts)), append(bySiteAndLane, medians(bySite(counts...)))
	}
	slices.Sort(took)
	// Twice as long, so that a timer that fires in half of the windows above fires in all of these.
	idle := r.repeat(windows, func() { <-time.After(2 * took[len(took)*3/4]) })

	shared, background := bySite(sharedOf(byLane, medians(idle)))[0], medians(bySite(idle...))
	var c census
	for e, count := range medians(bySiteAndLane) {
		if all := float64(count-background[e]) / float64(requests); all > 0 {
			c = append(c, rate{e.kind, r.program.site(e.pc), all, min(float64(shared[e])/float64(requests), all)})
		}
	}
	slices.SortFunc(c, func(a, b rate) int { return strings.Compare(a.site, b.site) })
	return c
}

// sharedOf returns the median lane's writes, less those of idle brokers. It leaves out the cache lines that one lane
// writes more often than all others together: they are that lane's, and its shard's timers run during the other lanes.
func sharedOf(byLane []map[event]int, idle map[event]int) map[event]int {
	lineOf := func(e event) event { return event{node: e.node, line: e.line} }
	all, most := map[event]int{}, map[event]int{}
	for _, counts := range byLane {
		for line, count := range regroup(counts, lineOf) {
			all[line], most[line] = all[line]+count, max(most[line], count)
		}
	}
	shared := map[event]int{}
	for e, count := range medians(byLane) {
		if e.kind != kindAllocation && 2*most[lineOf(e)] <= all[lineOf(e)] {
			shared[e] = max(count-idle[e], 0)
		}
	}
	return shared
}

func regroup(counts map[event]int, group func(event) event) map[event]int {
	grouped := map[event]int{}
	for e, count := range counts {
		grouped[group(e)] += count
	}
	return grouped
}

func bySite(samples ...map[event]int) (grouped []map[event]int) {
	for _, counts := range samples {
		grouped = append(grouped, regroup(counts, func(e event) event { return event{kind: e.kind, pc: e.pc} }))
	}
	return grouped
}

// medians returns the count of each event that half of the samples reach.
func medians(samples []map[event]int) map[event]int {
	rows := map[event][]int{}
	for _, counts := range samples {
		for e, count := range counts {
			rows[e] = append(rows[e], count)
		}
	}
	result, half := map[event]int{}, (len(samples)+1)/2
	for e, row := range rows {
		if slices.Sort(row); len(row) >= half {
			result[e] = row[len(row)-half]
		}
	}
	return result
}

// sum adds the rates of the sites that start with prefix.
func (c census) sum(k kind, prefix string) (total rate) {
	for _, r := range c {
		if r.kind == k && strings.HasPrefix(r.site, prefix) {
			total.all, total.shared = total.all+r.all, total.shared+r.shared
		}
	}
	return total
}

const inboxSend = "engine.(*inbox).send"

func (c census) messages() float64 { return c.sum(kindLock, inboxSend).all }

func (c census) String() string {
	locks, atomics := c.sum(kindLock, ""), c.sum(kindAtomic, "")
	text := fmt.Sprintf("%.2f of %.2f locks and %.2f of %.2f atomic writes are process-wide; %.2f shard messages; %.2f allocations\nshared    all",
		locks.shared, locks.all, atomics.shared, atomics.all, c.messages(), c.sum(kindAllocation, "").all)
	for _, r := range c {
		if r.shared > 0 || r.kind != kindAtomic && r.all >= 0.1 {
			text += fmt.Sprintf("\n%6.3f %6.2f  %-10s  %s", r.shared, r.all, r.kind, r.site)
		}
	}
	return text
}

// without leaves out the sites that start with one of the prefixes.
func (c census) without(prefixes ...string) census {
	return slices.DeleteFunc(slices.Clone(c), func(r rate) bool { return hasPrefix(r.site, prefixes) })
}

func hasPrefix(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
