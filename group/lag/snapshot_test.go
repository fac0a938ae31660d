package lag_test

import (
	"testing"
	"time"

	"ringlog/group/lag"
)

// One commit has no interval: what it seems to be grows with each look. A group that commits every minute has one after its second.
func TestAnIntervalTakesTwoCommits(t *testing.T) {
	m := lag.NewMonitor()
	for _, c := range []struct {
		after   time.Duration
		commits int64
		want    time.Duration // 0 is not known
	}{
		{0, 0, 0},
		{10 * time.Second, 1, 0},
		{15 * time.Second, 1, 0},
		{65 * time.Second, 1, 0},
		{120 * time.Second, 2, time.Minute},
		{180 * time.Second, 3, time.Minute},
		{240 * time.Second, 4, time.Minute},
	} {
		now := noon.Add(c.after)
		seen := lag.PartitionLook{Observation: lag.Observation{At: now, Committed: 10 * c.commits, End: 1000}}
		m.Step(now, &lag.GroupLook{Group: "billing", Activity: lag.Activity{Members: 1, Commits: c.commits},
			Topics: []lag.TopicLook{{Topic: "orders", Partitions: []lag.PartitionLook{seen}}}})
		g := m.Snapshot().Groups[0]
		got := time.Duration(0)
		if g.Duplicates != nil {
			got = time.Duration(g.Duplicates.CommitInterval * float64(time.Second))
		}
		if got != c.want {
			t.Errorf("after %s and %d commits the interval is %s, want %s", c.after, c.commits, got, c.want)
		}
		if !g.SeenAt.Equal(now) {
			t.Errorf("it was seen at %s, want %s", g.SeenAt, now)
		}
	}
}

// Records come and nobody reads: that is no stuck group but one without members.
func TestAGroupWithoutMembersIsNotStuck(t *testing.T) {
	for members, want := range map[int]string{0: "no members", 1: "stuck"} {
		m := lag.NewMonitor()
		for n := range 2 {
			now := noon.Add(time.Duration(n) * time.Minute)
			seen := lag.PartitionLook{Observation: lag.Observation{At: now, Committed: 10, End: int64(100 + n)}}
			m.Step(now, &lag.GroupLook{Group: "billing", Activity: lag.Activity{Members: members},
				Topics: []lag.TopicLook{{Topic: "orders", Partitions: []lag.PartitionLook{seen}}}})
		}
		p := m.Snapshot().Groups[0].Topics[0].Partitions[0]
		if p.Stuck != (want == "stuck") || p.NoMembers != (want == "no members") {
			t.Errorf("with %d members: %+v, want %s", members, p, want)
		}
	}
}
