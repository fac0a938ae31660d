package lag

import "time"

const (
	// keepsUpSlack is how many seconds of traffic may remain after a commit of a group that keeps up.
	keepsUpSlack = 5 * time.Second
	// fewRecords is a lag that chance explains at any rate.
	fewRecords = 10
	// stallMin is the least time without a commit after which a group with a backlog stands still. It exceeds the
	// 30 s between the commits of Kafka Streams.
	stallMin = rateWindow + 5*time.Second
	// spanMin is the least time between the commits that a rate is taken from.
	spanMin = 4 * time.Second
	// spanPerError is how many times longer that time must be than the uncertainty of the commits' times.
	spanPerError = 10
	// quietMin is the time without new records after which a partition without a commit counts as idle again.
	quietMin = 5 * time.Minute
)

// History derives rates from successive observations of one group in one partition. The zero value is empty.
//
// A committed offset moves in steps, so two arbitrary observations show a standstill or a leap. History takes the
// commit rate from one commit to another instead, and reports no rate until it has seen such a pair.
type History struct {
	// The produce rate is taken from base to last. base is one to two windows old; next replaces it.
	last, base, next Observation
	// The commit rate is taken from first to latest; middle replaces first.
	first, middle, latest commit
	// waitingSince is when the group last advanced or had nothing to read.
	waitingSince time.Time
	// waits are how long it took to advance, the last two times.
	waits [2]time.Duration
	// arrivals are the records that members had to read in a partition without a commit.
	arrivals arrivals
}

// arrivals is a run of new records. Members read those with any auto.offset.reset, unlike the older ones.
type arrivals struct {
	first, latest time.Time // when the log was seen to grow
	from          int64     // the end of the log at first
}

// next continues the run, which ends with a commit, without members, or when the partition is idle.
func (a arrivals) next(last, now *Observation) arrivals {
	switch {
	case now.Committed >= 0, now.NoMembers, last.At.IsZero(), now.End < last.End:
		return arrivals{}
	case now.End == last.End && now.At.Sub(a.latest) >= quietMin:
		return arrivals{}
	case now.End == last.End:
		return a
	case a.first.IsZero():
		return arrivals{now.At, now.At, now.End}
	}
	return arrivals{a.first, now.At, a.from}
}

// commit is an advance of the committed offset.
type commit struct {
	at     time.Time
	error  time.Duration // how much earlier than at it may have been
	offset int64
	// caughtUp: it reached what was the end of the log shortly before.
	caughtUp bool
	// retainedSince is when retention began for the record at offset; zero is unknown.
	retainedSince time.Time
}

// Add takes the next observation.
func (h *History) Add(now *Observation) {
	if h.last.At.IsZero() || !h.last.continuesIn(now) { // the first one, or the group or the topic began anew
		*h = History{last: *now, base: *now, next: *now, waitingSince: now.At, arrivals: h.arrivals.next(&h.last, now)}
		return
	}
	if now.At.Sub(h.next.At) >= rateWindow {
		h.base, h.next = h.next, *now
	}
	switch {
	case now.NoMembers && !h.last.NoMembers: // the rate was that of the members who left
		h.first, h.middle, h.latest = commit{}, commit{}, commit{}
		if now.progress() > h.last.progress() || h.last.records() == 0 {
			h.waitingSince = now.At
		}
	case now.progress() > h.last.progress():
		h.advance(h.commitOf(now))
	case h.last.records() == 0, h.last.NoMembers && !now.NoMembers:
		if now.At.Sub(h.latest.at) >= h.patience() { // a rate across idle time says nothing about the consumer
			h.first, h.middle, h.latest = commit{}, commit{}, commit{}
		}
		h.waitingSince = now.At
	}
	h.last = *now
}

// commitOf dates the commit that an observation is the first to show.
func (h *History) commitOf(now *Observation) commit {
	c := commit{at: now.At, error: now.At.Sub(h.last.At), offset: now.progress()}
	if age := now.At.Sub(now.CommittedAt); age >= 0 && age <= c.error+time.Second && now.At.Add(-age).After(h.latest.at) {
		c.at, c.error = now.At.Add(-age), 0 // keeps the reading of the monotonic clock
	}
	c.caughtUp = now.progress() >= h.last.End && c.at.Sub(h.last.At) <= keepsUpSlack
	if kept, ok := now.kept(); ok && now.records() > 0 {
		c.retainedSince = now.At.Add(-kept)
	}
	return c
}

func (h *History) advance(c commit) {
	h.waits = [2]time.Duration{h.waits[1], c.at.Sub(h.waitingSince)}
	switch {
	case h.latest.at.IsZero():
		h.first, h.middle = c, c
	case c.at.Sub(h.middle.at) >= rateWindow:
		h.first, h.middle = h.middle, c
	}
	h.latest, h.waitingSince = c, c.at
}

// patience is how long the group may go without a commit before it stands still. Without members, commits are the
// only sign of a consumer, so one missed commit is enough.
func (h *History) patience() time.Duration {
	interval := max(h.waits[0], h.waits[1])
	if h.last.NoMembers {
		return max(stallMin, interval+interval/10+keepsUpSlack)
	}
	return max(stallMin, 2*interval)
}

// trend returns how the group moves, or nil if that is not known yet.
func (h *History) trend() *trend {
	now := &h.last
	if !h.base.precedes(now) {
		return nil
	}
	t := trendBetween(now, &h.base)
	span := h.latest.at.Sub(h.first.at)
	switch {
	case now.records() > 0 && now.At.Sub(h.waitingSince) >= h.patience():
		t.Consumed, t.ageGrowth = 0, 1
	case span >= max(spanMin, min(spanPerError*max(h.first.error, h.latest.error), rateWindow)):
		t.Consumed, t.ageGrowth = float64(h.latest.offset-h.first.offset)/span.Seconds(), 1
		if !h.first.retainedSince.IsZero() && !h.latest.retainedSince.IsZero() {
			t.ageGrowth -= h.latest.retainedSince.Sub(h.first.retainedSince).Seconds() / span.Seconds()
		}
	case now.records() == 0:
		return t
	default:
		return nil
	}
	recent := t.Produced*(now.At.Sub(h.latest.at)+keepsUpSlack).Seconds() + fewRecords
	switch {
	case t.Consumed > 0 && float64(now.records()) <= recent:
		t.keepsUp, t.Change, t.ageGrowth = true, 0, 0
	case t.Consumed > 0 && h.latest.caughtUp:
		return nil // a burst; so far the producers have set the commit rate
	case now.Committed >= now.Start: // else retention reduces the lag too
		t.Change = t.Produced - t.Consumed
	}
	return t
}

// report analyses the last observation.
func (h *History) report() Report {
	r := analyse(&h.last, &h.base, h.trend())
	if r.Drain != nil && *r.Drain != Never && r.LossAt.Sub(h.last.At) > *r.Drain {
		r.LossAt = time.Time{} // the backlog is gone by then, although a burst ages while it is read
	}
	return r
}

// Standing describes the last observation.
func (h *History) Standing(place Place) Standing {
	r := h.report()
	s := standingOf(place, &h.last, &r)
	s.Measuring = r.Records > 0 && r.Rates == nil
	if a := h.arrivals; a.latest.Sub(a.first) >= stallMin && h.last.End-a.from > fewRecords {
		rate := float64(h.last.End-a.from) / h.last.At.Sub(a.first).Seconds()
		s.Produced, s.Consumed, s.Change, s.NeverDrains, s.Stuck = &rate, new(0.0), &rate, true, true
	}
	if s.NoMembers && s.CommitAge == nil && r.Records > 0 && !h.latest.at.IsZero() { // the Kafka protocol has no commit times
		s.CommitAge = new(h.last.At.Sub(h.latest.at).Seconds())
	}
	if h.waitsForTransaction(&s) {
		s.OpenTransaction = new(h.last.Stable())
	}
	return s
}

// waitsForTransaction reports whether the group has read all that precedes an open transaction. No broker knows a
// group's isolation level, but one that has committed past the transaction's first offset does not wait for it.
func (h *History) waitsForTransaction(s *Standing) bool {
	now := &h.last
	stable := now.Stable()
	switch {
	case now.Unstable == 0 || now.Committed > stable:
		return false
	case now.Committed < 0: // it has had nothing to commit
		return stable == now.Start || s.Stuck && stable <= h.arrivals.from
	case now.position()+now.Markers >= stable:
		age, known := now.kept()
		return !known || age >= keepsUpSlack // short transactions are routine
	}
	// Some clients do not commit past aborted records, and so stop short of the transaction.
	standsStill := s.NeverDrains && *s.Consumed == 0
	return standsStill && h.base.Stable() == stable && stable-now.position() <= now.Unstable
}

// adoptSlack is how many seconds of traffic may arrive between a broker's observation and a client's.
const adoptSlack = 15

// AdoptTrend takes rates and projections from an earlier standing that has more history, unless the group has
// visibly changed its course since.
func (s *Standing) AdoptTrend(from *Standing) {
	if s.Uncommitted() > 0 && !s.NoMembers && from.Committed == nil && from.Stuck {
		s.Produced, s.Consumed, s.Change, s.NeverDrains, s.Stuck = from.Produced, from.Consumed, from.Change, true, true
	}
	if s.NoMembers && s.CommitAge == nil && s.Committed != nil && from.Committed != nil && *s.Committed == *from.Committed {
		s.CommitAge = from.CommitAge
	}
	if s.Committed == nil && from.Committed == nil && s.OpenTransaction == nil {
		s.OpenTransaction = from.OpenTransaction
	}
	if s.Committed == nil || from.Committed == nil || from.Produced == nil || from.Consumed == nil {
		return
	}
	resumed := from.NeverDrains && *from.Consumed == 0 && *s.Committed != *from.Committed
	burst := float64(s.Records()-from.Records()) > *from.Produced*adoptSlack+fewRecords
	if resumed || burst || *s.Committed < *from.Committed {
		return
	}
	s.Produced, s.Consumed, s.Change, s.Measuring = from.Produced, from.Consumed, from.Change, false
	if s.Records() > 0 {
		s.Drain, s.NeverDrains, s.LossAt, s.Stuck = from.Drain, from.NeverDrains, from.LossAt, from.Stuck && !s.NoMembers
		if s.OpenTransaction == nil && *s.Committed == *from.Committed {
			s.OpenTransaction = from.OpenTransaction
		}
	}
}
