package lag_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"ringlog/group/lag"
)

// consumer reads a partition that gets 120 records a second, and commits periodically.
type consumer struct {
	backlog, perSecond float64
	commitEvery        time.Duration
	stopsAfter         time.Duration // 0 is never
}

const producedPerSecond = 120

func (c consumer) observe(after time.Duration, commitTimes bool) lag.Observation {
	end := func(at time.Duration) float64 { return c.backlog + producedPerSecond*at.Seconds() }
	committed := after.Truncate(c.commitEvery)
	if c.stopsAfter > 0 {
		committed = min(committed, c.stopsAfter)
	}
	offset := min(c.perSecond*committed.Seconds(), end(committed))
	o := lag.Observation{At: noon.Add(after), Committed: int64(offset), End: int64(end(after)), Retention: 7 * 24 * time.Hour,
		NextTimestamp: noon.Add(time.Duration((offset - c.backlog) / producedPerSecond * float64(time.Second)))}
	if commitTimes {
		o.CommittedAt = noon.Add(committed)
	}
	return o
}

// Whatever the commit interval and its phase, a monitor says the truth or that it cannot tell yet.
func TestRatesDoNotDependOnTheCommitInterval(t *testing.T) {
	for _, every := range []time.Duration{time.Second, 5 * time.Second, 7 * time.Second, 30 * time.Second, time.Minute} {
		for _, sampling := range []struct {
			step        time.Duration
			commitTimes bool
		}{{5 * time.Second, true}, {time.Second, false}, {2 * time.Second, false}} {
			for name, c := range map[string]consumer{"drains": {60_000, 160, every, 0}, "never": {60_000, 100, every, 0}, "keeps up": {0, 1000, every, 0}} {
				var h lag.History
				for after := 1300 * time.Millisecond; after < 5*time.Minute; after += sampling.step {
					o := c.observe(after, sampling.commitTimes)
					h.Add(&o)
					s := h.Standing(lag.Place{})
					var right bool
					switch {
					case s.Measuring:
						right = after < 2*every+25*time.Second && s.Drain == nil && s.Change == nil && !s.NeverDrains
					case every == time.Minute && after < every: // nothing distinguishes it from a stuck one yet
						continue
					case name == "drains":
						right = s.Drain != nil && math.Abs(*s.Consumed-160) <= 16 && s.LossAt == nil
					case name == "never":
						right = s.NeverDrains && *s.Change > 0 && s.LossAt != nil
					default:
						right = s.Drain != nil && *s.Drain == 0 && s.LossAt == nil
					}
					if !right || s.Stuck {
						t.Errorf("%s, commits every %s, sampled %v, after %s: %s", name, every, sampling, after, describe(&s))
						break
					}
				}
			}
		}
	}
}

func describe(s *lag.Standing) string {
	text := fmt.Sprintf("lag %d, measuring %t, stuck %t, never %t, loss at %v", s.Records(), s.Measuring, s.Stuck, s.NeverDrains, s.LossAt)
	if s.Consumed != nil {
		text += fmt.Sprintf(", consumed %.1f/s", *s.Consumed)
	}
	return text
}

func TestAConsumerThatStopsIsStuck(t *testing.T) {
	var h lag.History
	c := consumer{0, 1000, 5 * time.Second, time.Minute}
	for after := time.Second; after < 3*time.Minute; after += 5 * time.Second {
		o := c.observe(after, true)
		h.Add(&o)
		if s, want := h.Standing(lag.Place{}), after >= 95*time.Second; s.Stuck != want || s.NeverDrains != want {
			t.Fatalf("after %s: %s", after, describe(&s))
		}
	}
}

// Neither idle time nor the pace of the producers is the speed of the consumer.
func TestABurstIsNotJudgedByTheTrafficBeforeIt(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Hour} {
		var h lag.History
		var o lag.Observation
		for after := time.Duration(0); after < time.Minute+idle; after += 5 * time.Second {
			o = consumer{0, 1000, 5 * time.Second, 0}.observe(min(after, time.Minute), true)
			o.At = noon.Add(after)
			h.Add(&o)
		}
		before := h.Standing(lag.Place{})
		o.At, o.End = o.At.Add(5*time.Second), o.End+1_000_000
		h.Add(&o)
		s := h.Standing(lag.Place{})
		if s.AdoptTrend(&before); !s.Measuring || s.Stuck || s.Drain != nil {
			t.Errorf("after %s of idle time: %s", idle, describe(&s))
		}
	}
}

func TestABacklogThatDrainsFirstIsNotLost(t *testing.T) {
	for retention, lost := range map[time.Duration]bool{time.Hour: false, 2 * time.Minute: true} {
		var h lag.History
		for n := range int64(3) { // 100 records a second of 30,000 that came at once
			at := noon.Add(time.Duration(n) * 5 * time.Second)
			h.Add(&lag.Observation{At: at, CommittedAt: at, Committed: 500 * n, End: 30_000, NextTimestamp: noon, Retention: retention})
		}
		if s := h.Standing(lag.Place{}); *s.Drain != 290 || (s.LossAt != nil) != lost {
			t.Errorf("with a retention of %s: %s", retention, describe(&s))
		}
	}
}

// Released brokers can report an append time of zero.
func TestAnAppendTimeOfZeroIsUnknown(t *testing.T) {
	for _, millis := range []int64{-1, 0} {
		r := lag.Analyse(&lag.Observation{At: noon, End: 4800, NextTimestamp: noon.Add(-36 * time.Second), NextAppended: time.UnixMilli(millis), Retention: time.Hour}, nil)
		if *r.TimeShare != 0.01 || r.Level != lag.LevelNone {
			t.Errorf("appended at %d: %v of retention, %s", millis, *r.TimeShare, r.Level)
		}
	}
}

func TestAdvisedPollSizeHasAMargin(t *testing.T) {
	for perRecord, want := range map[time.Duration]int64{0: 0, 10 * time.Millisecond: 500, 7 * time.Second: 1, 10 * time.Second: 0} {
		if got := (&lag.Activity{PollInterval: 10 * time.Second, PerRecord: perRecord}).RecordsPerPollMax(); got != want {
			t.Errorf("%s per record: %d records, want %d", perRecord, got, want)
		}
	}
}
