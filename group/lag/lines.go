package lag

import (
	"cmp"
	"slices"
	"time"
)

// Events are limited by two budgets, so that abandoned groups neither fill the log nor delay the events of other groups.
// A group is idle if it has no members and has not committed since the previous step. It may belong to an application that
// is down, so a few of its events pass. An event that finds no room stays due, and [Monitor.Summarize] counts its group.
var (
	activeRate = lineRate{interval: time.Second, burst: 20}
	idleRate   = lineRate{interval: time.Hour, burst: 8}
)

const (
	summaryInterval = time.Hour
	summaryExamples = 5
)

// lineRate allows burst events at once, and one per interval in the long run.
type lineRate struct {
	interval time.Duration
	burst    int
}

type lineLimit struct {
	// paid is the time up to which past events use up the budget.
	paid time.Time
}

func (l *lineLimit) take(now time.Time, rate lineRate) bool {
	window := time.Duration(rate.burst) * rate.interval
	if l.paid.Before(now) || l.paid.Sub(now) > 2*window { // or the clock was put back
		l.paid = now
	}
	if l.paid.Sub(now) > window-rate.interval {
		return false
	}
	l.paid = l.paid.Add(rate.interval)
	return true
}

// admit reports whether there is room for a warning about the retention of g.
func (m *Monitor) admit(now time.Time, g *watchedGroup) bool {
	if !g.idle {
		return m.lines.take(now, activeRate)
	}
	g.withheld = g.withheld || !m.idleLines.take(now, idleRate)
	return !g.withheld
}

// Summary stands for the idle groups that have lost records or are near the end of retention, and have had no event for it.
type Summary struct {
	Groups int
	// LostRecords were deleted before these groups had committed them.
	LostRecords int64
	// Examples are the groups with the most commits, which are the least likely to be abandoned.
	Examples []string
}

// Summarize returns a Summary if there are such groups, at most once an hour.
func (m *Monitor) Summarize(now time.Time) (s Summary, ok bool) {
	if now.Sub(m.summarizedAt).Abs() < summaryInterval {
		return s, false
	}
	groups := slices.DeleteFunc(slices.Clone(m.groups), func(g *watchedGroup) bool { return !g.withheld })
	slices.SortStableFunc(groups, func(a, b *watchedGroup) int { return cmp.Compare(b.activity.last.Commits, a.activity.last.Commits) })
	for _, g := range groups {
		m.summarizedAt = now
		if s.Groups++; s.Groups <= summaryExamples {
			s.Examples = append(s.Examples, g.id)
		}
		for _, t := range g.topics {
			for i := range t.partitions {
				from, until := t.partitions[i].lost()
				s.LostRecords += max(until-from, 0)
			}
		}
	}
	return s, s.Groups > 0
}
