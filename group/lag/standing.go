package lag

import "time"

// Place is a group in a partition.
type Place struct {
	Group     string `json:"group" about:"group id"`
	Topic     string `json:"topic" about:"name of the topic"`
	Partition int32  `json:"partition" about:"number of the partition"`
}

// Standing is a [Report] as programs read it: how far a group is behind in one partition. What is not known is null. The
// tags say what fields mean; documentation is made of them.
type Standing struct {
	Place
	Committed *int64   `json:"committed" about:"offset that the group reads next; null without a commit, and then auto.offset.reset of its members decides"`
	Start     *int64   `json:"start" about:"first offset stored"`
	End       *int64   `json:"end" about:"log end offset"`
	Lag       *int64   `json:"lag" about:"records that are not committed"`
	Seconds   *float64 `json:"lag_seconds" about:"age of the first uncommitted record, by its timestamp"`

	Produced    *float64 `json:"produced_per_second" about:"produce rate"`
	Consumed    *float64 `json:"consumed_per_second" about:"commit rate"`
	Change      *float64 `json:"change_per_second" about:"growth rate of the lag"`
	Drain       *float64 `json:"drain_seconds" about:"time to catch up at the current rate; 0 if each commit catches up; null means never or not known"`
	NeverDrains bool     `json:"never_drains,omitempty" about:"the group never catches up at the current rate"`
	Measuring   bool     `json:"measuring,omitempty" about:"rates and drain time are not known yet: they take two commits, or 35 s without one"`

	TimeShare  *float64   `json:"retention_time_consumed" about:"share of retention.ms that is used up"`
	BytesShare *float64   `json:"retention_bytes_consumed" about:"share of retention.bytes that is used up"`
	LossAt     *time.Time `json:"loss_at" about:"projected time at which retention deletes unread records; null means never"`
	LostFrom   *int64     `json:"lost_from,omitempty" about:"first offset that was deleted unread"`
	LostUntil  *int64     `json:"lost_until,omitempty" about:"end of the lost range, exclusive"`
	FromDisk   *bool      `json:"from_disk,omitempty" about:"part of the backlog is not in the broker's memory"`

	Level     string `json:"level" about:"none, warning (50% of retention), critical (80%) or lost"`
	Stuck     bool   `json:"stuck,omitempty" about:"records arrive but the committed offset does not advance"`
	NoMembers bool   `json:"no_members,omitempty" about:"the group has no members; consumers with manual assignment may still commit"`
	Ahead     bool   `json:"ahead,omitempty" about:"the committed offset is past the end of the log, which was truncated or recreated"`
	Error     string `json:"error,omitempty" about:"why lag is unavailable"`

	CommitAge       *float64 `json:"commit_age_seconds,omitempty" about:"time since the last commit, for a group without members"`
	OpenTransaction *int64   `json:"open_transaction_offset,omitempty" about:"first offset of an open transaction that the group has reached; read_committed consumers cannot pass it"`
}

func standingOf(place Place, now *Observation, r *Report) Standing {
	start, end := now.Start, now.End
	s := Standing{
		Place: place, Start: &start, End: &end, Seconds: inSeconds(r.Behind),
		TimeShare: r.TimeShare, BytesShare: r.BytesShare, FromDisk: now.FromDisk, Level: r.Level.String(), Stuck: r.Stuck, NoMembers: now.NoMembers, Ahead: r.Ahead,
	}
	switch committed := now.Committed; {
	case committed >= 0:
		s.Committed, s.Lag = &committed, &r.Records
	case start == end:
		s.Lag = new(int64) // wherever the group begins
	}
	if now.NoMembers {
		s.CommitAge = inSeconds(now.commitAge())
	}
	if rates := r.Rates; rates != nil {
		s.Produced, s.Consumed, s.Change = &rates.Produced, &rates.Consumed, &rates.Change
	}
	if r.Drain != nil && *r.Drain == Never {
		s.NeverDrains = true
	} else {
		s.Drain = inSeconds(r.Drain)
	}
	if !r.LossAt.IsZero() {
		at := r.LossAt.UTC().Truncate(time.Millisecond)
		s.LossAt = &at
	}
	if r.Lost() > 0 {
		s.LostFrom, s.LostUntil = &r.LostFrom, &r.LostUntil
	}
	return s
}

// Records is how many the group has not committed, 0 where that is not known.
func (s *Standing) Records() int64 {
	if s.Lag == nil {
		return 0
	}
	return *s.Lag
}

// Uncommitted is how many records there are in a partition without a commit, 0 in one that has one.
func (s *Standing) Uncommitted() int64 {
	if s.Committed != nil || s.Start == nil || s.End == nil {
		return 0
	}
	return *s.End - *s.Start
}

// Share is the larger share of retention that is used up; -1 is not known.
func (s *Standing) Share() float64 {
	if share := larger(s.TimeShare, s.BytesShare); share != nil {
		return *share
	}
	return -1
}

// inSeconds writes a duration as JSON has it.
func inSeconds(d *time.Duration) *float64 {
	if d == nil {
		return nil
	}
	seconds := d.Seconds()
	return &seconds
}
