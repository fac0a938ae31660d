package lag

import "time"

// Activity is how well a group does, as its coordinator sees it. The zero value knows nothing.
type Activity struct {
	Members    int
	Generation int32
	// PollInterval is how long a member may be busy before it is out: max.poll.interval.ms, which clients send as their
	// rebalance timeout.
	PollInterval time.Duration
	// Commits and Rebalances only grow; they begin anew with the coordinator.
	Commits, Rebalances int64
	// RebalancesLastHour has how many had which cause.
	RebalancesLastHour []CauseCount
	// Overruns is how many members were out in the last hour because they were too busy, Crashes how many because
	// nothing was heard of them.
	Overruns, Crashes int
	// OverrunClient is the last that was too busy.
	OverrunClient string
	// PerRecord is how long that client takes for a record, or else the slowest that is known: measured from commit to commit. 0 is
	// not known.
	PerRecord time.Duration
	// NotReady says that a streams group has members but cannot assign tasks.
	NotReady bool
}

// CauseCount is how many rebalances had a cause.
type CauseCount struct {
	Cause string `json:"cause" about:"why"`
	Count int    `json:"count" about:"how many"`
}

// stormOverruns is how many members have to be out in an hour for being too busy, so that it is no accident: whoever takes
// too much at a time comes back, takes as much again, and is out again.
const stormOverruns = 3

// isStorm says that the group rebalances because its members take more records at a time than they can work off.
func (a *Activity) isStorm() bool { return a.Overruns >= stormOverruns }

// pollMargin is how many times slower than measured a client may become before the advised max.poll.records is too large.
const pollMargin = 2

// RecordsPerPollMax is the max.poll.records that is safe for a client that takes PerRecord: it uses half of the poll
// interval. It is 0 where that is not known, or where one record takes the whole interval.
func (a *Activity) RecordsPerPollMax() int64 {
	if a.PerRecord <= 0 || a.PerRecord >= a.PollInterval {
		return 0
	}
	return max(RecordsPerPollMax(a.PollInterval/pollMargin, a.PerRecord), 1)
}

// watchedActivity is what is remembered of it: the last, and one to take speeds from, as for partitions.
type watchedActivity struct {
	last             Activity
	at               time.Time // when it was seen
	base, next       commitCount
	stormTold        bool
	commitsPerSecond float64 // 0 is not known
}

type commitCount struct {
	at      time.Time
	commits int64
}

const (
	// memberCommitsMin is how many commits of each member an interval between them takes: one alone has none.
	memberCommitsMin = 2
	// commitWindowMax is how long they are waited for.
	commitWindowMax = 10 * rateWindow
)

func (w *watchedActivity) take(now time.Time, a Activity) {
	w.last, w.at = a, now
	enough := memberCommitsMin * int64(max(a.Members, 1))
	count := commitCount{now, a.Commits}
	switch {
	case w.next.at.IsZero(), a.Commits < w.next.commits, !now.After(w.next.at):
		w.base, w.next = count, count
	case now.Sub(w.next.at) >= rateWindow && a.Commits-w.next.commits >= enough, now.Sub(w.next.at) >= commitWindowMax:
		w.base, w.next = w.next, count
	}
	w.commitsPerSecond = 0
	if seconds := now.Sub(w.base.at).Seconds(); seconds > 0 && a.Commits-w.base.commits >= enough {
		w.commitsPerSecond = float64(a.Commits-w.base.commits) / seconds
	}
}

// Duplicates is what a group reads twice because its members die between two commits, and what less of that costs.
type Duplicates struct {
	CommitPrice
	PerRestart     float64     `json:"records_per_restart" about:"worst-case records reprocessed when a member fails"`
	RestartsPerDay float64     `json:"restarts_per_day" about:"member failures per day, extrapolated from the last hour"`
	Shorter        CommitPrice `json:"shorter" about:"estimates of these figures if the members committed five times as often"`
}

// CommitPrice is what an interval between commits costs, both ways.
type CommitPrice struct {
	CommitInterval   float64 `json:"commit_interval_seconds" about:"interval between a member's commits"`
	CommitsPerSecond float64 `json:"commits_per_second" about:"commits of all members"`
	PerSecond        float64 `json:"records_per_second" about:"records read twice"`
}

// shorterBy is how many times shorter the interval is whose price is told beside the present one.
const shorterBy = 5

// duplicates prices them for a group that reads so many records per second; nil where no interval between its commits is known.
func (w *watchedActivity) duplicates(recordsPerSecond float64) *Duplicates {
	a := &w.last
	if a.Members == 0 || w.commitsPerSecond <= 0 || recordsPerSecond < 0 {
		return nil
	}
	const hoursPerDay = 24
	restarts := float64(a.Crashes+a.Overruns) * hoursPerDay
	commits := Commits{
		RecordsPerSecond: recordsPerSecond, Consumers: a.Members, RestartsPerDay: restarts / float64(a.Members),
		Interval: duration(float64(a.Members) / w.commitsPerSecond),
	}
	price := func() CommitPrice {
		return CommitPrice{commits.Interval.Seconds(), commits.CommitsPerSecond(), commits.DuplicatesPerSecond()}
	}
	d := &Duplicates{CommitPrice: price(), RestartsPerDay: restarts, PerRestart: recordsPerSecond / float64(a.Members) * commits.Interval.Seconds()}
	commits.Interval /= shorterBy
	d.Shorter = price()
	return d
}
