package stalls

import (
	"sync"
	"time"

	"ringlog/internal/base/stages"
)

const (
	// tickInterval is the period of the monitor's timer. If that fires overdueMin late or more, the process was not running.
	tickInterval = 20 * time.Millisecond
	overdueMin   = 10 * time.Millisecond
	// Delay is how long a slow request may take to appear in reports: it is explained a tick after it was collected, when the
	// shards have recorded their spans.
	Delay = 3 * tickInterval
	// idleTicks is how long the timer keeps running without a request.
	idleTicks = int(5 * time.Second / tickInterval)

	// A request is slow from the recent p99, within these bounds.
	thresholdMin      = time.Millisecond
	thresholdMax      = 100 * time.Millisecond
	thresholdInterval = time.Second
)

// Monitor explains the slow requests of one broker and keeps the results. It is safe for concurrent use.
type Monitor struct {
	node       int32
	recorder   *stages.Recorder
	activities []*stages.Activity

	// Owned by Run.
	waiting, spare stages.Slow
	overdue        stages.Timeline
	collector      collector
	throttle       throttle
	evidence       evidence
	recent         stages.Histogram
	adjustedAt     time.Duration

	mu        sync.Mutex
	history   history
	threshold time.Duration
}

// NewMonitor returns a Monitor of the requests that recorder times. activities are all sources of background work.
func NewMonitor(node int32, recorder *stages.Recorder, activities []*stages.Activity) *Monitor {
	recorder.SetThreshold(thresholdMin)
	return &Monitor{node: node, recorder: recorder, activities: activities, throttle: throttle{read: readFile}, threshold: thresholdMin}
}

// Run works until stop is closed. It sleeps while there are no requests.
func (m *Monitor) Run(stop <-chan struct{}) {
	wake, timer := make(chan struct{}, 1), time.NewTimer(0)
	defer timer.Stop()
	m.throttle.restart(stages.Now())
	for quiet := 0; ; quiet++ {
		m.recorder.NotifyOnce(&wake)
		due := stages.Now() + tickInterval
		timer.Reset(tickInterval)
		select {
		case <-stop:
			return
		case <-timer.C:
		}
		m.tick(due, stages.Now())
		if len(wake) == 0 && quiet < idleTicks {
			continue
		}
		select {
		case <-stop:
			return
		case <-wake:
		}
		if quiet >= idleTicks {
			m.throttle.restart(stages.Now())
		}
		quiet = 0
	}
}

func (m *Monitor) tick(due, now time.Duration) {
	if now-due >= overdueMin {
		m.overdue.Add(stages.Span{From: due, To: now, Cause: stages.CPU})
	}
	if m.waiting.Count > 0 || now-m.throttle.readAt >= throttleInterval {
		m.throttle.update(now)
	}
	if now-due >= thresholdMax {
		m.addPause(due, now)
	}
	if m.waiting.Count > 0 {
		m.explain(&m.waiting)
	}
	m.waiting, m.spare = m.recorder.TakeSlow(m.spare), m.waiting
	if now-m.adjustedAt >= thresholdInterval {
		m.adjust(now)
	}
}

// addPause lists a period in which the process did not run. Requests that arrive meanwhile wait in socket buffers, where
// nothing times them, so under light load no request shows it. Their number is unknown, so it adds nothing to the sums.
func (m *Monitor) addPause(from, to time.Duration) {
	now, wall := stages.Now(), time.Now()
	m.collector.update(now, wall)
	a := attribution{at: from, end: to, evidence: &evidence{
		collected: m.collector.pauses.Between(nil, from, to), throttled: m.throttle.periods.Between(nil, from, to)}}
	a.advance(to, offShard, stages.CPU)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history.add(now, &explained{from: from, to: to, at: wall.Add(from - now).UTC(), split: a.split, partition: -1, pause: true}, 0, 0)
}

func (m *Monitor) explain(slow *stages.Slow) {
	now, wall := stages.Now(), time.Now()
	m.collector.update(now, wall)
	var kept time.Duration
	for i := range slow.Kept {
		kept += slow.Kept[i].Took()
	}
	requests, weight := float64(slow.Count)/float64(len(slow.Kept)), float64(slow.Took)/float64(kept)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history.count(now, 0, slow.Count)
	for i := range slow.Kept {
		e := m.explainOne(&slow.Kept[i])
		e.at = wall.Add(e.from - now).UTC()
		m.history.add(now, &e, requests, weight)
	}
}

func (m *Monitor) explainOne(r *stages.Request) explained {
	from, to, seen := r.Start(), r.Ended[stages.Response], &m.evidence
	seen.collected = m.collector.pauses.Between(seen.collected[:0], from, to)
	seen.collecting = m.collector.phases.Between(seen.collecting[:0], from, to)
	seen.unscheduled = m.overdue.Between(seen.unscheduled[:0], from, to)
	seen.throttled = m.throttle.periods.Between(seen.throttled[:0], from, to)
	r.Storage.Thread.Between(&seen.shard, from, to)
	e := explained{from: from, to: to, split: attribute(r, seen), follower: r.Storage.Follower, topic: r.Topic, partition: r.Partition, client: r.Client}
	if thread := r.Storage.Thread; thread != nil {
		e.disk = thread.Disk
	}
	for _, activity := range m.activities {
		e.work |= activity.Between(from, to)
	}
	return e
}

// adjust sets the threshold to the p99 of about the last ten seconds with requests.
func (m *Monitor) adjust(now time.Duration) {
	m.adjustedAt = now
	var latest stages.Histogram
	requests := m.recorder.TakeDurations(&latest)
	if requests == 0 {
		return
	}
	keptTenths := int64(9)
	if 2*latest.Quantile(0.99) < m.recent.Quantile(0.99) {
		keptTenths = 2 // otherwise a burst of slow requests would hide the stalls of a lighter load for a minute
	}
	for class := range m.recent.Counts {
		// The factor keeps the rounding from erasing single requests at once.
		m.recent.Counts[class] = m.recent.Counts[class]*keptTenths/10 + latest.Counts[class]*1024
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history.count(now, requests, 0)
	m.threshold = min(max(time.Duration(m.recent.Quantile(0.99)*float64(time.Second)), thresholdMin), thresholdMax)
	m.recorder.SetThreshold(m.threshold)
}

// Report describes the recent slow requests. The window is rounded up by at most five seconds.
func (m *Monitor) Report(q Query) Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history.report(m.node, stages.Now(), q)
}

// Totals describes all slow requests since startup, without listing stalls, and says how long a slow request takes now.
func (m *Monitor) Totals() (totals Report, threshold time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Merge(0, m.history.total.report(m.node)), m.threshold
}
