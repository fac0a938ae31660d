package lagverdict

import (
	"strings"
	"testing"
	"time"

	"ringlog/admin/health"
	"ringlog/group/lag"
)

// timeline describes a partition at each second. Record n is written at second n/10.
type timeline func(second int64) lag.Observation

func instant(second int64) time.Time { return time.Unix(1e9+second, 0) }

// watch observes a group every five seconds, and passes each result to check.
func watch(until int64, members func(second int64) int, partitions []timeline, check func(second int64, g Report, first *lag.Standing)) {
	monitor := lag.NewMonitor()
	for second := int64(0); second <= until; second += 5 {
		var looks []lag.PartitionLook
		for i, partition := range partitions {
			o := partition(second)
			o.At, o.End, o.NextTimestamp = instant(second), 10*second, instant(o.Committed/10)
			looks = append(looks, lag.PartitionLook{Partition: int32(i), Observation: o})
		}
		monitor.Step(instant(second), &lag.GroupLook{Activity: lag.Activity{Members: members(second)}, Topics: []lag.TopicLook{{Partitions: looks}}})
		standing := &monitor.Snapshot().Groups[0]
		check(second, Judge(standing, nil), &standing.Topics[0].Partitions[0])
	}
}

func keepsUp(g Report) bool { return g.Drain != nil && *g.Drain == 0 }

func TestStoppedJobWithoutMembers(t *testing.T) {
	const lastCheckpoint = 300
	checkpoint := func(second int64) int64 { return min(second/60*60, lastCheckpoint) }
	job := func(second int64) lag.Observation {
		return lag.Observation{Committed: max(10*checkpoint(second)-5, 0), CommittedAt: instant(checkpoint(second))}
	}
	watch(420, func(int64) int { return 0 }, []timeline{job}, func(second int64, g Report, p *lag.Standing) {
		age := float64(second - checkpoint(second))
		if g.CommitAge == nil || *g.CommitAge != age || !strings.HasSuffix(Partition(p), "no members, "+LastCommit(age)) {
			t.Fatalf("at %d s, want a commit age of %v s: %s: %+v", second, age, Partition(p), g)
		}
		if second >= 120 && age <= 65 && !keepsUp(g) || age >= 75 && (!g.NeverDrains || *g.Change != 10) {
			t.Errorf("at %d s, %v s after a commit: %+v", second, age, g)
		}
	})
}

func TestGroupDoesNotKeepUpAfterItsMembersLeft(t *testing.T) {
	const left = 100
	members := func(second int64) int {
		if second > left {
			return 0
		}
		return 1
	}
	consumer := func(second int64) lag.Observation {
		return lag.Observation{Committed: 10 * min(second, left), CommittedAt: instant(min(second, left))}
	}
	watch(200, members, []timeline{consumer}, func(second int64, g Report, _ *lag.Standing) {
		if second >= 60 && (keepsUp(g) != (second <= left) || (g.CommitAge == nil) != (second <= left)) {
			t.Errorf("at %d s: %+v", second, g)
		}
	})
}

func TestOpenTransaction(t *testing.T) {
	// stopped is a consumer that stops at an offset, in a partition where a transaction stays open from another.
	stopped := func(committed, markers, transaction int64, retention time.Duration) timeline {
		return func(second int64) lag.Observation {
			o := lag.Observation{Committed: min(10*second, committed), Unstable: max(10*second-transaction, 0), Retention: retention}
			if o.Unstable > 0 {
				o.Markers = markers
			}
			return o
		}
	}
	behindCheckpoints := func(interval int64) timeline {
		return func(second int64) lag.Observation {
			stable := 10 * (second / interval * interval)
			return lag.Observation{Committed: stable, Unstable: 10*second - stable}
		}
	}
	for name, c := range map[string]struct {
		partitions []timeline
		want       health.Kind
		blamed     bool
	}{
		"at the transaction":            {[]timeline{stopped(1000, 0, 1000, 0)}, "blocked-by-transaction", true},
		"before a marker":               {[]timeline{stopped(999, 1, 1000, 0)}, "blocked-by-transaction", true},
		"before aborted records":        {[]timeline{stopped(900, 0, 1000, 0)}, "blocked-by-transaction", true},
		"nothing to commit":             {[]timeline{stopped(lag.None, 0, 0, 0)}, "blocked-by-transaction", true},
		"near retention":                {[]timeline{stopped(1000, 0, 1000, 15*time.Minute)}, "near-retention", true},
		"read_uncommitted, stuck later": {[]timeline{stopped(1500, 0, 1000, 0)}, "falling-behind", false},
		"stuck long before it":          {[]timeline{stopped(100, 0, 5000, 0)}, "falling-behind", false},
		"stuck in another partition":    {[]timeline{behindCheckpoints(60), stopped(100, 0, 1e6, 0)}, "falling-behind", false},
		"short transactions":            {[]timeline{behindCheckpoints(3)}, "consuming", false},
		"checkpoints of a minute":       {[]timeline{behindCheckpoints(60)}, "waiting-for-transaction", true},
	} {
		const end = 635
		watch(end, func(int64) int { return 1 }, c.partitions, func(second int64, g Report, p *lag.Standing) {
			if routine := c.want == "consuming" || c.want == "waiting-for-transaction"; routine && g.Status.IsProblem() {
				t.Errorf("%s, at %d s: %+v", name, second, g.Status)
			}
			if second < end {
				return
			}
			remedy := g.Status.Remedy
			if g.Status.Kind != c.want || strings.Contains(remedy, "txn list") != c.blamed {
				t.Errorf("%s: want %s: %+v", name, c.want, g.Status)
			}
			if c.blamed && (strings.Contains(remedy, "Add consumers") || !strings.Contains(Partition(p), "open transaction at offset")) {
				t.Errorf("%s: %s: %s", name, Partition(p), remedy)
			}
		})
	}
}
