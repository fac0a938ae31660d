package stages

import (
	"sync"
	"time"
)

// Work is a kind of background work.
type Work uint8

// The kinds of work. Package stalls names them.
const (
	NoWork Work = iota
	Trim
	Deletion
	Compaction
	ColdRead
	Upload
	Scrub
	DiskMove
	Preallocation
	// Works is the number of kinds, including NoWork.
	Works
)

// WorkSet has the bit 1 << work for each of its members.
type WorkSet uint16

// Has reports whether work is a member.
func (s WorkSet) Has(work Work) bool { return s&(1<<work) != 0 }

// workGap is the longest pause that counts as part of a period of work.
const workGap = 2 * time.Millisecond

// Activity records when background work runs. The zero value is ready, and safe for concurrent use.
type Activity struct {
	mu    sync.Mutex
	kinds [Works]workPeriods
}

type workPeriods struct {
	running int
	since   time.Duration
	past    [64]Span // a ring
	latest  int
}

// Begin starts a piece of work.
func (a *Activity) Begin(work Work, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := &a.kinds[work]
	if k.running++; k.running == 1 {
		k.since = now
	}
}

// End ends a piece of work.
func (a *Activity) End(work Work, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := &a.kinds[work]
	if k.running--; k.running > 0 {
		return
	}
	if last := k.past[k.latest].To; last == 0 || k.since-last > workGap {
		k.latest = (k.latest + 1) % len(k.past)
		k.past[k.latest].From = k.since
	}
	k.past[k.latest].To = now
}

// Between returns the work that ran at some time in a period.
func (a *Activity) Between(from, to time.Duration) (set WorkSet) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for work := range a.kinds {
		if a.kinds[work].ran(from, to) {
			set |= 1 << work
		}
	}
	return set
}

func (k *workPeriods) ran(from, to time.Duration) bool {
	if k.running > 0 && k.since < to {
		return true
	}
	for age := range k.past {
		if period := k.past[(k.latest-age+len(k.past))%len(k.past)]; period.From < to {
			return period.To > max(from, 0)
		}
	}
	return false
}
