package share

// Jobs that wait, after a failure or a postponement, must hold up no others. A few of them stay among the runs. When
// they become more, or the record locks run out, they are parked in pages, which use no locks and are not in the
// snapshot. In an ordered queue, the later jobs of their keys are parked with them, as followers.
//
//	runs ──park──▶ pages ──resume──▶ runs
//
// Both steps happen in Want, and both change the snapshot and the pages in one store.
//
// A job can be postponed without limit, so due jobs must not always come first. They are resumed in rounds, which go
// through the pages in a circle. After each round, as many new records have their turn.
//
// If the pages are full, waiting jobs stay among the runs and use record locks, which stops the admission of new ones.

import (
	"cmp"
	"math"
	"slices"
)

const (
	// unparkedMax is how many waiting jobs stay among the runs. Parking them together spreads the cost of a page.
	unparkedMax = 128
	// roundJobsMax is how many parked jobs one round resumes.
	roundJobsMax = 256
	// stallMillisMax ends a turn in which no new record is admitted, because the next one is unreadable.
	stallMillisMax = 1000
	// waitingBytesMax bounds the held bytes of a share-partition's pages. A job takes about 6 bytes, or 14 with a key.
	waitingBytesMax = 16 << 20
	// unstoredPagesMax is how many pages parking and resuming may change for one store. That keeps the store within one
	// batch of the offsets topic. A crash between two batches would leave pages that do not match the snapshot.
	unstoredPagesMax = 256
)

// rounds says whose turn it is.
type rounds struct {
	// cursor is the offset at which the next round begins.
	cursor int64
	// New records come first until the position reaches turnEnd.
	turnEnd int64
	// offered is the position at which they last came first, or -1, and offeredMillis when they first did so there.
	offered, offeredMillis int64
	// ripe says that some postponed run is due.
	ripe bool
}

// newRecordsFirst reports whether the new records from next on have their turn.
func (r *rounds) newRecordsFirst(next, nowMillis int64) bool {
	if next != r.offered || nowMillis < r.offeredMillis {
		r.offered, r.offeredMillis = next, nowMillis
	}
	return next < r.turnEnd && nowMillis-r.offeredMillis < stallMillisMax
}

// waits reports whether a run can be parked.
func (r *run) waits() bool { return r.state == available && (r.untilMillis != 0 || r.follower) }

// RefuseWaiting tells the share-partition whether its coordinator has run out of memory for pages of waiting jobs.
func (p *Partition) RefuseWaiting(refused bool) { p.waiting.refused = refused }

// WaitingFull reports whether the pages are full, so that further waiting jobs use record locks.
func (p *Partition) WaitingFull() bool {
	return p.waiting.refused || p.waiting.bytes >= waitingBytesMax
}

// park moves the waiting runs to the pages if they are in the way. REQUIRES: the key order is current.
func (p *Partition) park() {
	if !p.KeepWaiting {
		return
	}
	for range 2 { // a job becomes a follower only when the job before it is parked
		idle := p.delayed + p.order.followers
		inTheWay := idle > min(unparkedMax, p.settings.RecordLocks/8) || idle > 0 && p.room() <= 0
		if !inTheWay || p.WaitingFull() || p.waiting.changeRoom() <= 0 {
			return
		}
		pagesLeft, lastPage := p.waiting.changeRoom(), -1
		p.parkRuns(func(r *run) bool {
			if !r.waits() || p.settings.Ordered && !r.keyed {
				return false
			}
			if page := p.waiting.search(r.first); page != lastPage {
				lastPage = page
				pagesLeft--
			}
			return pagesLeft >= 0
		})
		p.reorder()
	}
}

// changeRoom is how many more pages may change before the next store has committed.
func (w *waitingJobs) changeRoom() int { return unstoredPagesMax - len(w.changes) }

func (p *Partition) parkRuns(selected func(*run) bool) {
	var parked []run
	for i := range p.runs {
		if r := &p.runs[i]; selected(r) {
			p.waiting.sequence = max(p.waiting.sequence, r.sequence)
			parked = appendRun(parked, run{r.first, r.last, attributes{untilMillis: r.untilMillis, count: r.count, key: r.key, keyed: r.keyed}})
			r.state = finished
		}
	}
	if len(parked) > 0 {
		p.addWaiting(parked)
		p.compact()
	}
}

// ParkImported moves the jobs of an imported Progress to pages if they are many. Equal parts of two imports get equal
// pages, so a mirror stores only what has changed.
func (p *Partition) ParkImported() {
	if len(p.runs) <= unparkedMax {
		return
	}
	for i := range p.runs {
		p.runs[i].untilMillis = max(p.runs[i].untilMillis, overdueMillis)
	}
	p.parkRuns(func(*run) bool { return true })
	for i := range p.waiting.pages {
		p.waiting.pages[i].ID = p.waiting.pages[i].first
	}
}

// resume makes waiting jobs eligible, and reports whether it has changed the runs. fresh says that new records could
// be admitted instead. REQUIRES: the key order is current.
func (p *Partition) resume(fresh bool) bool {
	w := &p.waiting
	if w.jobs == 0 && !p.rounds.ripe {
		return false
	}
	room := p.resumeRoom()
	if w.jobs == 0 || w.changeRoom() <= 0 || p.order.unkeyedRuns {
		room = -1
	}
	var resumed []run
	below := int64(math.MaxInt64) // no job from there on can be delivered
	if p.settings.Ordered && w.unkeyed > 0 && room >= 0 {
		below = w.firstUnkeyed()
		resumed, room = p.takeUnkeyed(below)
	}
	if p.settings.Ordered && room > 0 {
		resumed = p.takeFirstFollowers(room, below)
		room -= int64(len(resumed))
	}
	var round int64
	if !fresh || !p.rounds.newRecordsFirst(p.next, p.nowMillis) {
		due := p.takeDue(min(room, roundJobsMax), below)
		round = p.ripen() + countJobs(due)
		resumed = append(resumed, due...)
	}
	if round > 0 {
		p.rounds.turnEnd, p.rounds.offered = p.next+round, -1
	} else if len(resumed) == 0 {
		return false
	}
	p.addResumed(resumed)
	return true
}

// resumeRoom is how many jobs may leave the pages. Jobs that cannot be parked must not keep them there, since they may be
// their followers.
func (p *Partition) resumeRoom() int64 {
	room := p.room()
	if p.WaitingFull() {
		room += min(p.delayed+p.order.followers, p.idleMax())
	}
	return max(room, 0)
}

// idleMax is how many jobs that cannot be parked leave room for others to be resumed.
func (p *Partition) idleMax() int64 { return 2*p.settings.RecordLocks + overshootMax }

// ripen ends the wait of the postponed runs that are due, and counts their jobs.
func (p *Partition) ripen() (jobs int64) {
	for i := 0; p.rounds.ripe && i < len(p.runs); i++ {
		if r := &p.runs[i]; r.postponed && r.untilMillis <= p.nowMillis {
			r.untilMillis, r.postponed = 0, false
			jobs += r.size()
		}
	}
	p.rounds.ripe = false
	return jobs
}

func (p *Partition) addResumed(resumed []run) {
	for _, r := range resumed {
		r.sequence = p.waiting.sequence
		if !p.settings.Ordered {
			r.key, r.keyed = 0, false
		}
		switch {
		case r.count >= p.settings.DeliveryLimit: // the limit was lowered meanwhile
			p.archive(&r, Exhausted, "")
		case p.isDue(r.untilMillis):
			r.untilMillis = 0
		case r.untilMillis != 0: // it is here for its key
			p.wait(&r, r.untilMillis)
		}
		p.runs = append(p.runs, r)
	}
	slices.SortFunc(p.runs, func(a, b run) int { return cmp.Compare(a.first, b.first) })
	p.compact()
	p.reorder()
}

// isDue also holds for a time that only a wrong clock can have given.
func (p *Partition) isDue(millis int64) bool {
	return millis <= p.nowMillis || millis > p.nowMillis+2*DelayMillisMax
}

// mayHaveDue reports whether some jobs may be due. Followers are, once the queue is no longer ordered.
func (p *Partition) mayHaveDue(s *waitingSummary) bool {
	return s.jobs > s.followers && (p.isDue(s.earliestMillis) || p.isDue(s.latestMillis)) || s.followers > 0 && !p.settings.Ordered
}

// takeDue removes up to budget due jobs below an offset from the pages, beginning at the cursor.
func (p *Partition) takeDue(budget, below int64) (taken []run) {
	w := &p.waiting
	if budget <= 0 || !p.mayHaveDue(&w.waitingSummary) {
		return nil
	}
	for _, span := range [...]Hole{{p.rounds.cursor, below - 1}, {0, min(p.rounds.cursor, below) - 1}} {
		wanted := func(page *waitingPage) bool { return w.changeRoom() > 0 && p.mayHaveDue(&page.waitingSummary) }
		some := p.takeWaiting(span, budget, wanted, func(r *run) bool {
			return p.isDue(r.untilMillis) && (r.untilMillis != 0 || !p.settings.Ordered)
		})
		taken = append(taken, some...)
		if len(some) > 0 {
			p.rounds.cursor = some[len(some)-1].last + 1
		}
		budget -= countJobs(some)
		if budget == 0 {
			return taken
		}
	}
	w.summarize()
	return taken
}

// takeFirstFollowers removes up to budget followers below an offset whose turn has come, because the jobs before them
// are finished.
func (p *Partition) takeFirstFollowers(budget, below int64) (taken []run) {
	offsets := p.waiting.keys.firstFollowers(p.order.keys)
	for _, offset := range offsets[:min(int64(len(offsets)), budget, roundJobsMax)] {
		if offset >= below || p.waiting.changeRoom() <= 0 {
			break
		}
		taken = append(taken, p.takeRange(Hole{offset, offset})...)
	}
	return taken
}

// takeUnkeyed removes the first jobs that were parked without their keys, by a mirror or before the queue was ordered.
// Fetches then read their keys, as they do after a load. Only the runs before them limit this, since all others wait for it.
//
// If the jobs with known keys cannot be parked again, it takes none until some of those are finished. It then returns
// the room for the parked jobs before first, which they may follow.
func (p *Partition) takeUnkeyed(first int64) (taken []run, room int64) {
	var idle int64
	budget := p.settings.RecordLocks
	for _, r := range p.runs[:p.search(first)] {
		if r.waits() {
			idle += r.size()
		} else {
			budget -= r.size()
		}
	}
	if p.WaitingFull() && idle >= p.settings.RecordLocks {
		return nil, budget - max(idle-p.idleMax(), 0)
	}
	wanted := func(page *waitingPage) bool { return p.waiting.changeRoom() > 0 && page.unkeyed > 0 }
	return p.takeWaiting(Hole{first, math.MaxInt64}, min(budget, roundJobsMax), wanted, func(r *run) bool { return !r.keyed }), 0
}

// loseWaiting counts the parked jobs in a range as lost.
func (p *Partition) loseWaiting(span Hole) {
	lost := p.takeRange(span)
	for i := 0; i < len(lost) && len(p.marks.recent)+len(p.marks.pinned) > 0; i++ {
		p.marks.remove(lost[i].first, lost[i].last)
	}
	p.countLost(countJobs(lost))
}

// unfinishedAt returns the run that has an offset, or a copy if it is parked, or nil.
func (p *Partition) unfinishedAt(offset int64) *run {
	if r := runAt(p.runs, offset); r != nil {
		return r
	}
	w := &p.waiting
	if i := w.search(offset); i < len(w.pages) && w.pages[i].first <= offset {
		return runAt(w.pages[i].runs(), offset)
	}
	return nil
}

func countJobs(runs []run) (jobs int64) {
	for i := range runs {
		jobs += runs[i].size()
	}
	return jobs
}
