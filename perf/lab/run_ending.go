package lab

// A run that ends early has an Ending in place of a limit and tuning advice. So has, as its Disturbance, a run that
// completed although its clients had to wait out a fault or a quota.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/chart"
	"ringlog/internal/base/pacing"
	"ringlog/perf/ending"
)

// The limits of a run with a Disturbance, and of one in which the brokers paused.
const (
	LimitQuota Limit = "quota"
	LimitFault Limit = "fault"
	LimitStall Limit = "stall"
)

// The values of Ending.When outside the measured period.
const (
	duringSetup   = "during setup"
	duringPrefill = "during the prefill"
	duringWarmUp  = "during the warm-up"
	duringStart   = "in its first second"
	duringCleanUp = "during clean-up"
)

// enter moves on to a phase, unless the run has ended.
func (r *run) enter(ctx context.Context, phase string) {
	if ctx.Err() == nil {
		r.phase = phase
	}
}

// end records the first error of a run.
func (r *run) end(ctx context.Context, err error) {
	result := &r.result
	if err == nil || result.Ending != nil {
		return
	}
	e := ending.Explain(ctx, err, &r.tap, r.job.stepTimeout(0), func() bool {
		return r.phase != duringSetup && r.observerJob().TopicDeleted(ctx, r.job.topics()...) // a failed setup may not have created them
	})
	e.When, e.SoFar = r.phase, result.soFar()
	if r.phase == duringStart && result.Seconds > 0 {
		e.When = fmt.Sprintf("after %v of %v", result.measured(), result.Workload.Duration)
	}
	result.Ending, result.Error = e, e.Error()
}

// TopicDeleted reports whether the brokers say that one of the topics does not exist. It asks several times, because
// a leader can step down before the metadata shows the deletion.
func (t Target) TopicDeleted(ctx context.Context, topics ...string) bool {
	const polls, limit = 10, 5 * time.Second
	if len(t.Brokers) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	client, err := t.observerClient(ctx)
	if err != nil {
		return false
	}
	defer client.Close()
	unknown := func(topic kmsg.MetadataResponseTopic) bool {
		return topic.ErrorCode == kerr.UnknownTopicOrPartition.Code
	}
	for range polls {
		if response, err := metadataRequest(topics).RequestWith(ctx, client); err == nil && slices.ContainsFunc(response.Topics, unknown) {
			return true
		}
		if pacing.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	return false
}

func (r Result) measured() time.Duration {
	return min(time.Duration(r.Seconds*float64(time.Second)).Round(time.Second), r.Workload.Duration.Duration)
}

// soFar leaves out the last seconds if nothing moved in them, because the timeout decides how many there are.
func (r Result) soFar() string {
	var elapsed, active float64
	for _, sample := range r.Series {
		if elapsed += sample.Seconds; sample.Primary(r.Workload).Records > 0 {
			active = elapsed
		}
	}
	if active == 0 && r.AcknowledgedRecords == 0 {
		return "nothing measured"
	}
	if active == 0 {
		return chart.Number(float64(r.AcknowledgedRecords)) + " records acknowledged, none measured"
	}
	flow := r.Primary(r.Workload)
	if active < elapsed {
		flow.RecordsPerSecond, flow.MBPerSecond = float64(flow.Records)/active, float64(flow.Bytes)/1e6/active
	}
	return fmt.Sprintf("%s records in %.1f s, %v", chart.Number(float64(flow.Records)), active, flow)
}

func (r Result) endedBy(kinds ...ending.Kind) bool {
	return r.Ending != nil && slices.Contains(kinds, r.Ending.Kind)
}

// Unreachable reports whether a run could not start for lack of a broker, so that further runs would only wait too.
func (r Result) Unreachable() bool {
	return r.endedBy(ending.BrokerLost, ending.NoResponse) && r.Ending.When == duringSetup
}

// amend replaces advice that assumes healthy brokers.
func (r Result) amend(v RunVerdict) RunVerdict {
	blamesDepth := v.Limit == LimitInFlight || v.Limit == LimitUnknown
	switch pause := r.longestPause(); {
	case r.Ending != nil:
		v.Evidence, v.Next = []string{r.Error}, r.Ending.Next
	case v.Outcome == Sustained && r.Cluster.UnderReplicated+r.Cluster.LeaderChanges+r.Cluster.BrokersDown > 0:
		v.Next = "For the figures of a healthy cluster, run again once `ringlog cluster status` shows no problem."
	case r.Error != "" || v.Outcome == Sustained:
	case r.Disturbance != nil:
		v.Limit, v.Evidence, v.Next = LimitFault, []string{r.Disturbance.Cause}, r.Disturbance.Next
		if r.Disturbance.Kind == ending.Quota {
			v.Limit = LimitQuota
		}
	case blamesDepth && pause > 0:
		v.Limit, v.Evidence = LimitStall, append([]string{fmt.Sprintf("a broker did not respond for about %.0f s", pause)}, r.Evidence.Gaps...)
		v.Next = "Find out why it paused: see `ringlog stalls` and its log."
	}
	return v
}

// longestPause is the time in seconds for which the primary flow stood still, if that is far above its usual latency.
func (r Result) longestPause() (longest float64) {
	const pauseSecondsMin, usualLatencyMax = 0.9, 250 * time.Millisecond
	pause, responsive := 0.0, false
	for _, sample := range r.Series {
		flow := sample.Primary(r.Workload)
		if pause += sample.Seconds; flow.Records > 0 {
			pause, responsive = 0, responsive || flow.Latency == nil || flow.Latency.P50 < usualLatencyMax.Microseconds()
		}
		longest = max(longest, pause)
	}
	sparse := r.Workload.Rate > 0 && r.Workload.Rate*longest < 2
	slowThroughout := !responsive && r.Primary(r.Workload).Records > 0
	if longest < pauseSecondsMin || sparse || slowThroughout {
		return 0
	}
	return longest
}

// endedCallout is the verdict of a run with an Ending.
func (r Result) endedCallout() chart.Callout {
	e := r.Ending
	c := chart.Callout{Title: "FAILED " + e.When + ": " + e.Cause, Tone: chart.Bad}
	if e.Kind == ending.Interrupted {
		c = chart.Callout{Title: "INTERRUPTED " + e.When}
	}
	c.Add("run", r.Workload.Title()+" on "+r.Label)
	if !r.CustomDriver {
		c.Add("", r.Workload.terms(r.Cluster))
	}
	c.Add("so far", e.SoFar)
	if e.Next != "" {
		c.Add("next", e.Next)
	}
	c.Add("condition", Messages(r.Conditions)...)
	return c
}

// splitEnded returns the verdicts of the runs with an Ending, one for each workload, system and cause, and the other runs.
func (runs Runs) splitEnded() (verdicts []chart.Callout, others Runs) {
	ended := runs.Filter(func(r Result) bool { return r.Ending != nil })
	for _, rounds := range ended.groupBy(func(r Result) string { return r.Workload.Title() + r.Label + r.Ending.Cause }) {
		c := rounds[0].endedCallout()
		if len(rounds) > 1 {
			c.Add("rounds", fmt.Sprintf("%d ended this way; the first is shown", len(rounds)))
		}
		verdicts = append(verdicts, c)
	}
	return verdicts, runs.Filter(func(r Result) bool { return r.Ending == nil })
}

// endedCallout is the answer of a search that a run with an Ending cut short.
func (m MaxRate) endedCallout(runs Runs) (c chart.Callout, ended bool) {
	i := slices.IndexFunc(runs, func(r Result) bool { return r.Ending != nil && r.Error == m.Error && r.Workload.Name == m.Workload })
	if i < 0 {
		return c, false
	}
	last, e := runs[i], *runs[i].Ending
	e.When, last.Ending = fmt.Sprintf("in step %d, %s", len(m.Steps)+1, e.When), &e
	c = last.endedCallout()
	if c.Title = "SEARCH " + c.Title; m.Best != nil {
		c.Add("passed", m.Best.figures()+", which may not be the highest rate")
	}
	return c, true
}

// forDisplay presents an interrupted run as a shorter one, unless a complete round has figures to show instead.
func (runs Runs) forDisplay() Runs {
	shown := slices.Clone(runs)
	for i, r := range runs {
		sameRow := func(other Result) bool { return other.Label == r.Label && other.Workload.Title() == r.Workload.Title() }
		if r.endedBy(ending.Interrupted) && r.Seconds > 0 && !slices.ContainsFunc(runs.succeeded(), sameRow) {
			shown[i].Error, shown[i].Workload.Duration.Duration = "", r.measured()
			shown[i].Notes = append(slices.Clone(r.Notes), "interrupted "+r.Ending.When)
		}
	}
	return shown
}
