package lag_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ringlog/group/lag"
)

// watch shows a monitor one group in one topic.
type watch struct {
	*lag.Monitor
	now   time.Time
	topic [16]byte // the id of the topic that is called orders now
}

// look is one partition whose next record is age old, of an hour's retention.
func (w *watch) look(partition int32, committed, start, end int64, age time.Duration) lag.PartitionLook {
	o := lag.Observation{At: w.now, Committed: committed, Start: start, End: end, NextTimestamp: w.now.Add(-age), Retention: time.Hour}
	return lag.PartitionLook{Partition: partition, Observation: o}
}

// step returns what the monitor tells, in short.
func (w *watch) step(partitions ...lag.PartitionLook) string {
	var told []string
	for _, e := range w.Step(w.now, &lag.GroupLook{Group: "billing", Topics: []lag.TopicLook{{Topic: "orders", ID: w.topic, Partitions: partitions}}}) {
		switch e.Kind {
		case lag.EventWarning:
			told = append(told, fmt.Sprintf("warning %d of %d", e.Partition, e.Partitions))
		case lag.EventCritical:
			told = append(told, fmt.Sprintf("critical %d of %d", e.Partition, e.Partitions))
		case lag.EventLost:
			told = append(told, fmt.Sprintf("lost %d [%d,%d)", e.Partition, e.LostFrom, e.LostUntil))
		case lag.EventSkipped:
			told = append(told, fmt.Sprintf("skipped %d [%d,%d)", e.Partition, e.LostFrom, e.LostUntil))
		case lag.EventRecovered:
			told = append(told, "recovered")
		}
	}
	return strings.Join(told, ", ")
}

// Operators hear of each threshold once, of the worst partition, and of a swing around it not again.
func TestEachThresholdIsToldOnce(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	for n, c := range []struct {
		minutes [2]int // how old the next record of each partition is
		want    string
	}{
		{[2]int{10, 29}, ""},
		{[2]int{30, 31}, "warning 1 of 2"},
		{[2]int{31, 32}, ""},
		{[2]int{48, 32}, "critical 0 of 1"},
		{[2]int{47, 33}, ""}, // it swings
		{[2]int{48, 34}, ""},
		{[2]int{31, 30}, ""},
		{[2]int{49, 30}, "critical 0 of 1"}, // it had been well below
		{[2]int{25, 20}, ""},
		{[2]int{23, 20}, "recovered"},
		{[2]int{23, 31}, "warning 1 of 1"},
	} {
		w.now = w.now.Add(time.Minute)
		var looks []lag.PartitionLook
		for p, minutes := range c.minutes {
			looks = append(looks, w.look(int32(p), 5, 0, 100, time.Duration(minutes)*time.Minute))
		}
		if got := w.step(looks...); got != c.want {
			t.Errorf("look %d, %v minutes: told %q, want %q", n, c.minutes, got, c.want)
		}
	}
}

// Whoever commits a negative offset has committed nothing: no loss is told, and no other partition has less lag for it.
func TestANegativeCommitIsNone(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	for range 2 {
		w.now = w.now.Add(time.Minute)
		if got := w.step(w.look(0, 40, 10, 100, time.Minute), w.look(1, lag.None, 10, 100, time.Minute), w.look(2, -7, 10, 100, time.Minute)); got != "" {
			t.Errorf("told %q", got)
		}
	}
	topic := w.Snapshot().Groups[0].Topics[0]
	if *topic.Lag != 60 || topic.Lost != 0 || topic.Partitions[0].Lag == nil || topic.Partitions[1].Lag != nil || topic.Partitions[2].Lag != nil {
		t.Errorf("%+v", topic)
	}
}

// Each record that is lost is in one range that is told, whether somebody looked before or not. While retention
// goes on, the rest comes once an hour.
func TestEachLossIsToldOnce(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	at := func(after time.Duration, committed, start int64, want string) {
		t.Helper()
		w.now = noon.Add(after)
		if got := w.step(w.look(0, committed, start, 1000, time.Minute)); got != want {
			t.Errorf("after %v: told %q, want %q", after, got, want)
		}
	}
	at(0, 10, 10, "")
	at(time.Second, 10, 30, "lost 0 [10,30)")
	at(2*time.Second, 10, 30, "")
	at(time.Minute, 10, 50, "")
	at(2*time.Minute, 10, 70, "")
	at(time.Hour+time.Second, 10, 80, "lost 0 [30,80)")
	at(time.Hour+2*time.Second, 90, 80, "") // it reads again
	at(time.Hour+3*time.Second, 90, 95, "lost 0 [90,95)")

	again := &watch{Monitor: lag.NewMonitor(), now: w.now} // another process, which knows what was told
	look := again.look(0, 90, 97, 1000, time.Minute)
	look.LossToldUntil = 95
	if got := again.step(look); got != "lost 0 [95,97)" {
		t.Errorf("after a restart: told %q", got)
	}
}

// A group stood at 10 when its consumer found that the log begins at 30, and commits 90 next. What it went past without reading
// is told, as far as it is certain, and once.
func TestWhatAGroupGoesPastIsTold(t *testing.T) {
	for name, c := range map[string]struct {
		seen  int64 // where the log began when the group was looked at before
		fetch lag.OutOfRangeFetch
		want  string
	}{
		"it went on at the end":                     {30, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: 80}, "skipped 0 [30,80)"},
		"nobody has read since":                     {30, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: lag.None}, "skipped 0 [30,90)"},
		"it went on at the start":                   {30, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: 30}, ""},
		"more was deleted before it went on":        {30, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: 35}, "skipped 0 [30,35)"},
		"no look had found the loss":                {10, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: 30}, "lost 0 [10,30)"},
		"no look had, and it went on at the end":    {10, lag.OutOfRangeFetch{Offset: 10, Start: 30, Resumed: 80}, "lost 0 [10,30), skipped 0 [30,80)"},
		"the consumer had not asked for its offset": {30, lag.OutOfRangeFetch{Offset: 11, Start: 30, Resumed: 80}, ""},
	} {
		w := &watch{Monitor: lag.NewMonitor(), now: noon}
		w.step(w.look(0, 10, c.seen, 100, time.Minute))
		for n, want := range []string{c.want, ""} {
			w.now = w.now.Add(time.Second)
			look := w.look(0, 90, 30, 100, time.Minute)
			look.OutOfRangeFetches = []lag.OutOfRangeFetch{c.fetch}
			if got := w.step(look); got != want {
				t.Errorf("%s, look %d: told %q, want %q", name, n, got, want)
			}
		}
	}
}

// A thousand partitions that lose records at once are a thousand lines, but not at once.
func TestLossesAreToldInTurn(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	told := map[string]bool{}
	for seconds := 0; len(told) < 100; seconds++ {
		if seconds > 100 {
			t.Fatalf("%d of 100 losses were told", len(told))
		}
		w.now = noon.Add(time.Duration(seconds) * time.Second)
		var looks []lag.PartitionLook
		for p := range int32(100) {
			looks = append(looks, w.look(p, 10, 30, 1000, time.Minute))
		}
		lines := 0
		for line := range strings.SplitSeq(w.step(looks...), ", ") {
			if line == "" {
				continue
			}
			if lines++; told[line] {
				t.Fatalf("%q is told twice", line)
			}
			told[line] = true
		}
		if lines > 20 {
			t.Fatalf("%d lines at once", lines)
		}
	}
}

// What cannot be read for a moment is no recovery, and neither is a group that has nothing left to lose.
func TestNotKnowingIsNoRecovery(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	if got := w.step(w.look(0, 5, 0, 100, 50*time.Minute)); got != "critical 0 of 1" {
		t.Errorf("told %q", got)
	}
	w.now = w.now.Add(time.Second)
	blind := w.look(0, 5, 0, 100, 0)
	blind.NextTimestamp = time.Time{}
	if got := w.step(blind); got != "" {
		t.Errorf("without a timestamp: told %q", got)
	}
	w.now = w.now.Add(time.Second)
	if got := w.step(w.look(0, 5, 100, 100, 0)); got != "lost 0 [5,100)" {
		t.Errorf("told %q", got)
	}
	w.now = w.now.Add(time.Second)
	if got := w.step(w.look(0, 5, 100, 100, 0)); got != "" {
		t.Errorf("with an empty log: told %q", got)
	}
	w.now = w.now.Add(time.Second)
	if got := w.step(w.look(0, 100, 100, 100, 0)); got != "recovered" {
		t.Errorf("at the end of the log: told %q", got)
	}
}

// The speeds are those of the last half minute at least: a group that commits every five seconds neither stands
// still nor leaps.
func TestAMonitorKnowsSpeeds(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	for second := range int64(200) {
		w.now = noon.Add(time.Duration(second) * time.Second)
		// 100 records a second come, 120 are read, and committed every five seconds.
		w.step(w.look(0, second/5*5*120, 0, 10_000+second*100, time.Minute))
	}
	s := w.Snapshot().Groups[0].Topics[0]
	if *s.Change > -10 || *s.Change < -30 || *s.Partitions[0].Produced != 100 || s.NeverDrains || *s.Drain < 200 || *s.Drain > 700 || s.Partitions[0].Stuck {
		t.Errorf("%+v, of partition 0 %+v", s, s.Partitions[0])
	}
	w.Forget()
	if w.Forget(); len(w.Snapshot().Groups) != 0 {
		t.Error("a group that is not seen any more is remembered")
	}
}

// A group whose members are there and commit nothing for longer than they may be busy is stuck at a record; the worst
// of those that get stuck together is named. One without members stands still for another reason.
func TestARecordThatNobodyGetsPastIsNamed(t *testing.T) {
	m := lag.NewMonitor()
	step := func(after time.Duration, members int, committed ...int64) string {
		t.Helper()
		now := noon.Add(after)
		look := lag.GroupLook{Group: "billing", Activity: lag.Activity{Members: members, PollInterval: time.Minute}, Topics: []lag.TopicLook{{Topic: "orders"}}}
		for p, offset := range committed {
			look.Topics[0].Partitions = append(look.Topics[0].Partitions, lag.PartitionLook{Partition: int32(p), Observation: lag.Observation{At: now, Committed: offset, End: 100}})
		}
		var told []string
		for _, e := range m.Step(now, &look) {
			switch e.Kind {
			case lag.EventStuck:
				told = append(told, fmt.Sprintf("stuck at %d of partition %d, one of %d", e.Committed, e.Partition, e.Partitions))
			case lag.EventMoving:
				told = append(told, "moves")
			}
		}
		return strings.Join(told, ", ")
	}
	for n, c := range []struct {
		after     time.Duration
		members   int
		committed []int64
		want      string
	}{
		{0, 0, []int64{10, 20, 100}, ""},
		{time.Hour, 0, []int64{10, 20, 100}, ""}, // nobody is there
		{time.Hour + time.Second, 2, []int64{10, 20, 100}, ""},
		{time.Hour + 61*time.Second, 2, []int64{10, 21, 100}, ""},
		{time.Hour + 62*time.Second, 2, []int64{10, 22, 100}, "stuck at 10 of partition 0, one of 1"},
		{time.Hour + 63*time.Second, 2, []int64{10, 22, 100}, ""},
		{time.Hour + 123*time.Second, 2, []int64{10, 22, 100}, "stuck at 22 of partition 1, one of 1"},
		{time.Hour + 124*time.Second, 2, []int64{11, 22, 100}, ""},
		{time.Hour + 125*time.Second, 2, []int64{12, 23, 100}, "moves"},
		{time.Hour + 200*time.Second, 2, []int64{12, 23, 100}, "stuck at 12 of partition 0, one of 2"},
	} {
		if got := step(c.after, c.members, c.committed...); got != c.want {
			t.Errorf("look %d: told %q, want %q", n, got, c.want)
		}
	}
}

// Members that are out again and again for being too busy are a storm, with the setting that ends it: at 10 ms a record
// and five minutes between polls 30,000 records are safe. What its duplicates cost is known from the same looks.
func TestAStormIsNamedWithItsCure(t *testing.T) {
	m := lag.NewMonitor()
	a := lag.Activity{Members: 10, PollInterval: 5 * time.Minute, PerRecord: 10 * time.Millisecond}
	var told []string
	step := func(after time.Duration) {
		now := noon.Add(after)
		// 10 members commit every five seconds, 1000 records a second are read.
		a.Commits = 2 * int64(after.Seconds())
		seen := lag.PartitionLook{Observation: lag.Observation{At: now, Committed: 1000 * int64(after.Seconds()), End: 1e9}}
		look := lag.GroupLook{Group: "billing", Activity: a, Topics: []lag.TopicLook{{Topic: "orders", Partitions: []lag.PartitionLook{seen}}}}
		for _, e := range m.Step(now, &look) {
			switch e.Kind {
			case lag.EventStorm:
				told = append(told, fmt.Sprintf("storm, safe are %d", e.Activity.RecordsPerPollMax()))
			case lag.EventCalm:
				told = append(told, "calm")
			}
		}
	}
	for n, overruns := range []int{0, 1, 2, 3, 4, 4, 2, 1, 0, 0} {
		a.Overruns, a.Generation = overruns, int32(n)
		step(time.Duration(n) * 5 * time.Minute)
		if n == 4 {
			g := m.Snapshot().Groups[0]
			if !g.Storm || *g.RecordsPerPollMax != 15_000 || *g.SecondsPerRecord != 0.01 {
				t.Errorf("%+v", g)
			}
			// Each death repeats 5 s of 100 records a second; 4 an hour are 96 a day.
			perSecond := 500 * 96 / 86_400.0
			want := lag.Duplicates{CommitPrice: lag.CommitPrice{CommitInterval: 5, CommitsPerSecond: 2, PerSecond: perSecond}, PerRestart: 500, RestartsPerDay: 96}
			want.Shorter = lag.CommitPrice{CommitInterval: 1, CommitsPerSecond: 10, PerSecond: perSecond / 5}
			if got := fmt.Sprintf("%.6f", *g.Duplicates); got != fmt.Sprintf("%.6f", want) {
				t.Errorf("duplicates %s, want %.6f", got, want)
			}
		}
	}
	if got := strings.Join(told, "; "); got != "storm, safe are 15000; calm" {
		t.Errorf("told %q", got)
	}
}

// What was lost of a topic says nothing of the next one that has its name: its first loss lies below the old one's, and is told.
func TestATopicThatIsMadeAgainIsAnother(t *testing.T) {
	w := &watch{Monitor: lag.NewMonitor(), now: noon}
	if got := w.step(w.look(0, 500, 1000, 2000, 0)); got != "lost 0 [500,1000)" {
		t.Fatalf("told %q", got)
	}
	w.now, w.topic = w.now.Add(2*time.Hour), [16]byte{1}
	if got := w.step(w.look(0, 5, 50, 100, 0)); got != "lost 0 [5,50)" {
		t.Errorf("of the new topic: told %q", got)
	}
}
