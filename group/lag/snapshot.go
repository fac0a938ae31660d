package lag

import (
	"cmp"
	"time"
)

// Snapshot is what a broker knows of the groups that it watches, as programs read it.
type Snapshot struct {
	Groups []GroupStanding // by id
	// LeftOut is how many committed offsets are not watched because there are too many.
	LeftOut int
}

// GroupStanding is how well one group does. What is not known is null.
type GroupStanding struct {
	Group              string       `json:"group" about:"group id"`
	SeenAt             time.Time    `json:"seen_at" about:"time of the sample"`
	Members            int          `json:"members" about:"members of the group"`
	Generation         int32        `json:"generation" about:"rises with each rebalance"`
	Rebalances         int64        `json:"rebalances" about:"rebalances since the coordinator loaded the group"`
	RebalancesLastHour []CauseCount `json:"rebalances_last_hour" about:"rebalances in the last hour, by cause"`
	Overruns           int          `json:"overruns_last_hour" about:"members removed in the last hour for exceeding max.poll.interval.ms"`
	Storm              bool         `json:"storm" about:"poll timeouts are causing repeated rebalances"`
	NotReady           bool         `json:"not_ready,omitempty" about:"a streams group cannot assign tasks"`
	PollInterval       float64      `json:"poll_interval_seconds" about:"largest max.poll.interval.ms among the members"`
	SecondsPerRecord   *float64     `json:"seconds_per_record" about:"processing time per record of the client that timed out, or else the slowest, measured between commits"`
	RecordsPerPollMax  *int64       `json:"safe_max_poll_records" about:"max.poll.records that takes half of the poll interval at that speed"`
	Duplicates         *Duplicates  `json:"duplicates" about:"reprocessing caused by members that fail between commits"`

	Topics []TopicStanding `json:"topics" about:"by name"`

	// UsedAt is that of the last [GroupLook].
	UsedAt time.Time `json:"-"`
}

// TopicStanding is how far a group is behind in one topic: all partitions together, and each. What is not known is null.
type TopicStanding struct {
	Topic       string     `json:"topic" about:"name of the topic"`
	Lag         *int64     `json:"lag" about:"lag summed over partitions with a committed offset; null if there are none"`
	LagMax      *int64     `json:"lag_max" about:"largest lag of any partition"`
	Uncommitted int64      `json:"uncommitted" about:"records in partitions without a committed offset; excluded from lag, since auto.offset.reset decides whether they are read"`
	Seconds     *float64   `json:"lag_seconds" about:"age of the oldest record that counts as lag, by its timestamp"`
	Change      *float64   `json:"change_per_second" about:"growth rate of the lag"`
	Share       *float64   `json:"retention_consumed" about:"share of retention that is used up in the worst partition"`
	LossAt      *time.Time `json:"loss_at" about:"projected time at which retention deletes unread records; null means never"`
	Drain       *float64   `json:"drain_seconds" about:"time to catch up at the current rate; null means never or not known, as with uncommitted records or unobserved partitions"`
	NeverDrains bool       `json:"never_drains,omitempty" about:"at least one partition never catches up"`
	Measuring   bool       `json:"measuring,omitempty" about:"the rates of at least one partition are not known yet"`
	Lost        int64      `json:"lost_last_hour" about:"records deleted before the group committed them, detected in the last hour"`
	FromDisk    int        `json:"from_disk" about:"partitions with backlog that is not in the broker's memory"`
	Unobserved  int        `json:"unobserved_partitions,omitempty" about:"partitions that the figures lack, because they are offline, their leader did not respond, or the lag monitor is at its limit"`
	// NotCommitting is absent from the reports of older releases.
	NotCommitting int `json:"not_committing_partitions,omitempty" about:"partitions without a committed offset in which records have kept arriving for 35 s although the group has members"`
	PastEnd       int `json:"past_end_partitions,omitempty" about:"partitions in which the committed offset is past the end of the log"`

	CommitAge      *float64 `json:"commit_age_seconds,omitempty" about:"time since the last commit in any partition, for a group without members"`
	Waiting        int      `json:"open_transaction_partitions,omitempty" about:"partitions in which the group has reached an open transaction"`
	WaitingSeconds *float64 `json:"open_transaction_lag_seconds,omitempty" about:"lag_seconds of those partitions"`

	Partitions []Standing `json:"partitions,omitempty" about:"sorted by partition; present with group= or partitions=true"`
}

// Snapshot returns what is known now. It shares nothing with the monitor.
func (m *Monitor) Snapshot() Snapshot {
	s := Snapshot{Groups: make([]GroupStanding, len(m.groups))}
	for i, g := range m.groups {
		s.Groups[i] = g.standing()
	}
	return s
}

func (g *watchedGroup) standing() GroupStanding {
	a := &g.activity.last
	s := GroupStanding{
		Group: g.id, SeenAt: g.activity.at.UTC(), UsedAt: g.usedAt, Members: a.Members, Generation: a.Generation, Rebalances: a.Rebalances, RebalancesLastHour: append([]CauseCount{}, a.RebalancesLastHour...),
		Overruns: a.Overruns, Storm: a.isStorm(), NotReady: a.NotReady, PollInterval: a.PollInterval.Seconds(), Topics: make([]TopicStanding, len(g.topics)),
	}
	if a.PerRecord > 0 {
		s.SecondsPerRecord = inSeconds(&a.PerRecord)
	}
	if safe := a.RecordsPerPollMax(); safe > 0 {
		s.RecordsPerPollMax = &safe
	}
	consumed := 0.0
	for i, t := range g.topics {
		s.Topics[i] = t.standing(g.id, a)
		for _, p := range s.Topics[i].Partitions {
			if p.Consumed != nil {
				consumed += *p.Consumed
			}
		}
	}
	s.Duplicates = g.activity.duplicates(consumed)
	return s
}

func (t *watchedTopic) standing(group string, a *Activity) TopicStanding {
	total := TopicStanding{Topic: t.topic, Lost: t.lost, Unobserved: t.unobserved, Partitions: make([]Standing, len(t.partitions))}
	for i := range t.partitions {
		p := &t.partitions[i]
		one := p.Standing(Place{Group: group, Topic: t.topic, Partition: p.partition})
		one.Stuck = one.Stuck || p.isStuck(p.last.At, a.PollInterval)
		total.Partitions[i] = one
		total.Add(&one)
	}
	return total
}

// Add includes a partition in the totals. It does not change Partitions.
func (t *TopicStanding) Add(one *Standing) {
	alone := TopicStanding{Lag: one.Lag, LagMax: one.Lag, Uncommitted: one.Uncommitted(), Seconds: one.Seconds, Change: one.Change,
		Share: larger(one.TimeShare, one.BytesShare), LossAt: one.LossAt, Drain: one.Drain, NeverDrains: one.NeverDrains, Measuring: one.Measuring}
	alone.CommitAge = one.CommitAge
	if one.OpenTransaction != nil {
		alone.Waiting, alone.WaitingSeconds = 1, one.Seconds
	} else if one.Committed == nil && one.Stuck {
		alone.NotCommitting = 1
	}
	if one.Ahead {
		alone.PastEnd = 1
	}
	if one.FromDisk != nil && *one.FromDisk {
		alone.FromDisk = 1
	}
	t.Merge(&alone)
}

// Merge includes other totals. It does not change Topic or Partitions.
func (t *TopicStanding) Merge(other *TopicStanding) {
	t.Lag, t.Change = sum(t.Lag, other.Lag), sum(t.Change, other.Change)
	t.Uncommitted, t.Lost, t.FromDisk = t.Uncommitted+other.Uncommitted, t.Lost+other.Lost, t.FromDisk+other.FromDisk
	t.Unobserved, t.NotCommitting = t.Unobserved+other.Unobserved, t.NotCommitting+other.NotCommitting
	t.PastEnd += other.PastEnd
	t.LagMax, t.Seconds = larger(t.LagMax, other.LagMax), larger(t.Seconds, other.Seconds)
	t.Waiting, t.WaitingSeconds = t.Waiting+other.Waiting, larger(t.WaitingSeconds, other.WaitingSeconds)
	if other.CommitAge != nil && (t.CommitAge == nil || *other.CommitAge < *t.CommitAge) {
		t.CommitAge = other.CommitAge
	}
	t.Share, t.Drain = larger(t.Share, other.Share), larger(t.Drain, other.Drain)
	t.NeverDrains, t.Measuring = t.NeverDrains || other.NeverDrains, t.Measuring || other.Measuring
	if t.NeverDrains || t.Measuring || t.Uncommitted > 0 || t.Unobserved > 0 {
		t.Drain = nil
	}
	if other.LossAt != nil && (t.LossAt == nil || other.LossAt.Before(*t.LossAt)) {
		t.LossAt = other.LossAt
	}
}

// sum adds two figures of which nil is not known.
func sum[T int64 | float64](a, b *T) *T {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return new(*a + *b)
}

// larger is the larger of two figures of which nil is not known.
func larger[T int64 | float64](a, b *T) *T {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}
