package lagverdict

import (
	"testing"
	"time"

	"ringlog/admin/health"
	"ringlog/group/lag"
)

// Each case is ten minutes of a group, observed every five seconds. Partition 0 is caught up or absent; partition 1 has
// 5,000 old records.
func TestPartitionWithoutACommit(t *testing.T) {
	steady := func(second int64) int64 { return 10 * second }
	for name, c := range map[string]struct {
		members  int
		arrived  func(second int64) int64
		commitAt int64 // of partition 1; 0 is never
		want     health.Kind
		alarms   bool // at any time
	}{
		"idle":                       {1, func(int64) int64 { return 0 }, 0, "no-commit", false},
		"growing":                    {1, steady, 0, "not-committing", true},
		"growing without members":    {0, steady, 0, "no-members", false},
		"first commit after 30 s":    {1, steady, 30, "consuming", false},
		"first commit after 5 min":   {1, steady, 300, "consuming", true},
		"a burst before it joined":   {1, func(s int64) int64 { return 100 * min(s, 10) }, 0, "no-commit", false},
		"a few transaction markers":  {1, func(s int64) int64 { return min(s/20, 10) }, 0, "no-commit", false},
		"idle again for a long time": {1, func(s int64) int64 { return 10 * min(s, 100) }, 0, "no-commit", true},
	} {
		for _, commitsElsewhere := range []bool{false, true} {
			monitor, alarms, last := lag.NewMonitor(), false, Report{}
			for second := int64(0); second <= 600; second += 5 {
				now := time.Unix(1e9+second, 0)
				open := lag.Observation{At: now, Committed: lag.None, End: 5000 + c.arrived(second)}
				if c.commitAt > 0 && second >= c.commitAt {
					open.Committed = open.End
				}
				partitions := []lag.PartitionLook{{Observation: lag.Observation{At: now, Committed: second, End: second}}, {Partition: 1, Observation: open}}
				if !commitsElsewhere {
					partitions = partitions[1:]
				}
				monitor.Step(now, &lag.GroupLook{Activity: lag.Activity{Members: c.members}, Topics: []lag.TopicLook{{Partitions: partitions}}})
				standing := &monitor.Snapshot().Groups[0]
				last = Judge(standing, nil)
				alarms = alarms || last.Status.IsProblem()
				if open.Committed == lag.None && (last.Drain != nil || standing.Topics[0].Drain != nil || last.Status.Severity == Good) {
					t.Fatalf("%s, at %d s: reported as draining or fine: %+v", name, second, last)
				}
			}
			if last.Status.Kind != c.want || alarms != c.alarms || last.NeverDrains != (c.want == "not-committing") {
				t.Errorf("%s: alarms %t, %+v", name, alarms, last)
			}
		}
	}
}

// These are the totals of a coordinator of release 6d14751, which ignores partitions without a commit in the drain time.
func TestTotalsOfAnOlderRelease(t *testing.T) {
	for want, topic := range map[health.Kind]lag.TopicStanding{
		"not-committing": {Lag: new(int64(2007)), Uncommitted: 19_393, Seconds: new(90.0), Change: new(-3.0), Drain: new(669.0)},
		"no-commit":      {Lag: new(int64(7)), Uncommitted: 19_393, Seconds: new(90.0), Change: new(0.0), Drain: new(0.0)},
		"lag-incomplete": {Lag: new(int64(7)), Unobserved: 1, Drain: new(1.0)},
	} {
		if g := Judge(&lag.GroupStanding{Members: 1, Topics: []lag.TopicStanding{topic}}, nil); g.Status.Kind != want || g.Drain != nil {
			t.Errorf("want %s and no drain time: %+v", want, g)
		}
	}
}

// One observation has no rates, and a client may have no ages either. Neither may read as "consuming".
func TestFirstObservation(t *testing.T) {
	now := time.Now()
	observe := func(committed, end int64, age time.Duration) lag.Standing {
		o, h := lag.Observation{At: now, Committed: committed, End: end}, lag.History{}
		if age > 0 {
			o.NextTimestamp = now.Add(-age)
		}
		h.Add(&o)
		return h.Standing(lag.Place{})
	}
	caughtUp, open := observe(5, 5, 0), observe(lag.None, 19_393, 0)
	for _, c := range []struct {
		partitions []lag.Standing
		sampled    *lag.GroupStanding
		want       health.Kind
	}{
		{[]lag.Standing{observe(150, 2157, time.Hour), open}, nil, "not-committing"},
		{[]lag.Standing{observe(150, 2157, time.Second), open}, nil, "no-commit"},
		{[]lag.Standing{observe(150, 2157, time.Hour), caughtUp}, nil, "measuring"},
		{[]lag.Standing{observe(150, 2157, 0), caughtUp}, nil, "measuring"},
		{[]lag.Standing{observe(150, 2157, 0), caughtUp}, &lag.GroupStanding{Topics: []lag.TopicStanding{{Seconds: new(3000.0), Share: new(0.9)}}}, "loss-imminent"},
		{[]lag.Standing{observe(150, 2157, time.Second), caughtUp}, nil, "consuming"},
		{[]lag.Standing{observe(6, 5, 0), caughtUp}, nil, "past-the-end"},
	} {
		if g := JudgePartitions(c.partitions, c.sampled); g.Status.Kind != c.want {
			t.Errorf("want %s: %+v", c.want, g)
		}
	}
}
