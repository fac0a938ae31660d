package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/lagverdict"
	"ringlog/group/lag"
)

// lagReport is how far a group is behind in one partition, and what the table needs to say it.
type lagReport struct {
	lag.Standing
	// GroupState is what the coordinator calls the state of the group, such as Stable or PreparingRebalance.
	GroupState string `json:"group_state"`
	// Verdict is on the whole group.
	Verdict lagverdict.Verdict `json:"group_verdict,omitzero"`
	// What only the broker knows of the group, if it was asked.
	Storm             bool     `json:"storm,omitempty"`
	RecordsPerPollMax *int64   `json:"safe_max_poll_records,omitempty"`
	Duplicates        *float64 `json:"duplicates_per_second,omitempty"`
	// SampledAt is set if the figures are those of a broker's earlier sample.
	SampledAt time.Time `json:"sampled_at,omitzero"`

	observedAt time.Time
	urgency    lag.Level
}

func newLag(app *application) *cobra.Command {
	var interval time.Duration
	var watch bool
	command := &cobra.Command{
		Use:   "lag [GROUP...]",
		Short: "Show consumer lag and the risk of losing records to retention",
		Long: `Show the lag of the given consumer groups, or of all, worst first. Rates come
from the broker's history if --admin reaches it, else from sampling for
--interval, or for as long as --watch runs.

  LAG        records after the committed offset
  SECONDS    age of the first such record
  CHANGE/S   growth of the lag, in records per second
  DRAIN      time to catch up at the current rate, or "never"
  RETENTION  share of retention.ms or (estimated) retention.bytes used
  LOSS-AT    when retention may start to delete unread records
  STATE      ok, warning (50% of retention), critical (80%) or lost

A rate takes at least two commits; until then STATE is "cannot tell yet".
"stuck" means that the log grew and the members committed nothing for 35 seconds
or twice their commit interval. DRAIN is 0s for a group that catches up at each
commit. A group with "no members" may still have consumers that assign
partitions manually, such as Flink. STATE then has the age of its last commit,
if --admin reaches the broker or a commit was seen. "open transaction" means
that read_committed consumers cannot read on until that transaction ends.

For a queue, the oldest unfinished record stands for the committed offset, and
LAG counts the unfinished records.

Every partition that the group has committed to or subscribes to is listed.
Without a committed offset, LAG is "-" unless the partition is empty, because
auto.offset.reset decides where members start. Below the table, each group with a
problem or with such partitions has the verdict that the console shows.

If --admin reaches a Ringlog broker, the output adds which groups read from
disk, rebalance storms with a safe max.poll.records, and the records redelivered
after member failures. With 2000 rows or more, and without --interval or
--watch, the report then shows the brokers' latest samples at once, and --json
gives their time as sampled_at.

--json prints one list, or one per line with --watch. Entries include
group_state and group_verdict. A group that is still joining, or was named and has no lag, has one
entry with no topic and partition -1. --watch survives broker restarts.`,
		Example: `  ringlog lag
  ringlog lag billing --interval 40s
  ringlog lag --watch --json | jq -c '.[] | select(.level != "none")'`,
		Args: cobra.ArbitraryArgs,
	}
	app.clientFlags(command)
	app.adminFlag(command)
	flags := command.Flags()
	flags.DurationVarP(&interval, "interval", "i", 2*time.Second, "how long to sample before each report")
	flags.BoolVarP(&watch, "watch", "w", false, "repeat until interrupted")
	command.RunE = app.runs(func(ctx context.Context, groups []string) error {
		if interval <= 0 {
			return usageErrorf("--interval %s must be positive", interval)
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			return app.lag(ctx, &lagSampler{client: client, admin: admin, groups: groups}, interval, watch, !watch && !flags.Changed("interval"))
		})
	})
	return command
}

func (app *application) lag(ctx context.Context, sampler *lagSampler, interval time.Duration, watch, mayReuseSamples bool) error {
	admin := sampler.admin
	var watched watchedGroups
	askAgain := true
	if mayReuseSamples {
		watched = app.fetchWatchedGroups(ctx, admin)
		if reports, ok := app.lagFromBrokers(ctx, sampler, &watched); ok {
			app.warnOfMissing(&watched)
			return app.reportLag(sampler, reports, &watched, false)
		}
		askAgain = watched.byID != nil && len(watched.byPlace) < brokerLagRowsMin
	}
	first, err := sampler.sample(ctx)
	if err != nil {
		return err
	}
	histories := lagHistories{}
	histories.add(first)
	app.jsonLines = watch
	away := outage{app: app}
	step := min(interval, max(lagStepMin, interval/lagStepsMax))
	due := time.Now().Add(interval)
	again := time.NewTicker(step)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			if watch {
				return nil
			}
			return ctx.Err()
		case <-again.C:
		}
		now, err := sampler.sample(ctx)
		switch {
		case watch && ctx.Err() != nil:
			return nil
		case watch && away.take(err):
			continue
		case err != nil:
			return err
		}
		histories.add(now)
		if time.Until(due) > step/2 {
			continue
		}
		due = time.Now().Add(interval)
		reports := histories.reports(now)
		if askAgain {
			watched = app.fetchWatchedGroups(ctx, admin)
		}
		app.warnOfMissing(&watched)
		if err := app.reportLag(sampler, reports, &watched, watch); err != nil || !watch {
			return err
		}
	}
}

// reportLag completes the reports with what is known of their groups, and prints them.
func (app *application) reportLag(sampler *lagSampler, reports []lagReport, watched *watchedGroups, watch bool) error {
	states, byName := map[string]string{}, len(sampler.groups) > 0
	for _, g := range sampler.listed {
		states[g.Group] = g.State
	}
	verdicts := judgeLag(reports, sampler.listed, watched)
	for i := range reports {
		reports[i].GroupState, reports[i].Verdict = states[reports[i].Group], verdicts[reports[i].Group].Status
	}
	complete, rowless := slices.Clip(reports), unreported(sampler.listed, verdicts, byName)
	for _, g := range rowless {
		complete = append(complete, lagReport{GroupState: g.State, Standing: lag.Standing{
			Place: lag.Place{Group: g.Group, Partition: -1}, Level: lag.LevelNone.String(), NoMembers: !hasMembers(g.State),
		}})
	}
	return app.print(complete, func() {
		app.printLag(reports, watched, watch)
		for _, g := range rowless {
			fmt.Fprintf(app.errorOutput, "group %s has committed nothing%s\n", printable(g.Group), whyNoLag(g.State))
		}
		if len(complete) == 0 {
			fmt.Fprintln(app.errorOutput, "no group has committed anything, and none has members that are subscribed to a topic: there is no lag to know")
		}
		if !watch && slices.ContainsFunc(reports, func(r lagReport) bool { return r.Measuring }) {
			fmt.Fprintln(app.errorOutput, "too few commits were seen for a rate: use --interval 40s or --watch, or the history of a Ringlog broker (--admin)")
		}
	})
}

// A long --interval is sampled in steps, to see when commits happen.
const (
	lagStepMin  = time.Second
	lagStepsMax = 60
)

// lagHistories are the earlier samples.
type lagHistories map[lag.Place]*lag.History

// add takes a sample, and forgets the places that it lacks.
func (h lagHistories) add(sample lagSample) {
	maps.DeleteFunc(h, func(place lag.Place, _ *lag.History) bool { return sample[place] == nil })
	for place, seen := range sample {
		if h[place] == nil {
			h[place] = new(lag.History)
		}
		if seen.err == nil {
			h[place].Add(&seen.observation)
		}
	}
}

// reports says what the sample that was added last means, the worst first.
func (h lagHistories) reports(now lagSample) []lagReport {
	reports := []lagReport{}
	for place, seen := range now {
		report := lagReport{observedAt: seen.observation.At}
		if seen.err != nil {
			report.Standing = lag.Standing{Place: place, Level: lag.LevelNone.String(), Error: inWords(seen.err)}
			if seen.observation.Committed >= 0 {
				report.Committed = &seen.observation.Committed
			}
		} else {
			report.Standing = h[place].Standing(place)
			report.urgency = lag.ParseLevel(report.Level)
		}
		reports = append(reports, report)
	}
	sortLagReports(reports)
	return reports
}

// reports says what a sample means without earlier ones.
func (s lagSample) reports() []lagReport {
	histories := lagHistories{}
	histories.add(s)
	return histories.reports(s)
}

// sortLagReports puts the worst first.
func sortLagReports(reports []lagReport) {
	slices.SortFunc(reports, func(a, b lagReport) int {
		return cmp.Or(-cmp.Compare(a.urgency, b.urgency), -cmp.Compare(a.Share(), b.Share()), -cmp.Compare(a.Records(), b.Records()),
			-cmp.Compare(a.Uncommitted(), b.Uncommitted()),
			cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// judgeLag adds what the brokers know to the reports, and gives the verdict on each group.
func judgeLag(reports []lagReport, listed []kadm.ListedGroup, watched *watchedGroups) map[string]lagverdict.Report {
	groups, verdicts := map[string][]lag.Standing{}, map[string]lagverdict.Report{}
	for i := range reports {
		r := &reports[i]
		r.add(watched)
		groups[r.Group] = append(groups[r.Group], r.Standing)
	}
	notReady := map[string]bool{}
	for _, g := range listed {
		notReady[g.Group] = g.State == "NotReady"
	}
	for id, partitions := range groups {
		sampled := *cmp.Or(watched.byID[id], &lag.GroupStanding{})
		sampled.NotReady = notReady[id]
		verdicts[id] = lagverdict.JudgePartitions(partitions, &sampled)
	}
	return verdicts
}

func (app *application) printVerdict(group string, v lagverdict.Verdict) {
	if v.Summary != "" {
		app.printProblem(v.Severity, v.Remedy, "group "+printable(group)+" "+v.Summary)
	}
}

func (app *application) printLag(reports []lagReport, watched *watchedGroups, watch bool) {
	if watch && len(reports) > 0 {
		fmt.Fprintf(app.output, "%s\n", reports[0].observedAt.Format(time.TimeOnly))
	}
	if len(reports) == 0 {
		return
	}
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "LAG", "SECONDS", "CHANGE/S", "DRAIN", "RETENTION", "LOSS-AT", "STATE"}}
	verdicts := map[string]lagverdict.Verdict{}
	for i := range reports {
		rows = append(rows, reports[i].row())
		verdicts[reports[i].Group] = reports[i].Verdict
	}
	table(app.output, rows)
	for _, group := range slices.Sorted(maps.Keys(verdicts)) {
		app.printVerdict(group, verdicts[group])
		for _, note := range groupNotes(watched.byID[group], time.Now()) {
			fmt.Fprintf(app.output, "group %s: %s\n", printable(group), printable(note))
		}
	}
	if watch {
		fmt.Fprintln(app.output)
	}
}

// unreported returns the groups without a row that were asked for by name, or that will have one in a moment.
func unreported(listed []kadm.ListedGroup, reported map[string]lagverdict.Report, byName bool) []kadm.ListedGroup {
	return slices.DeleteFunc(slices.Clone(listed), func(g kadm.ListedGroup) bool {
		_, hasRow := reported[g.Group]
		return hasRow || !byName && !isJoining(g.State)
	})
}

// whyNoLag ends the sentence on a group that has committed nothing.
func whyNoLag(state string) string {
	switch {
	case isJoining(state):
		return ", and its members are still joining: what they read, and so its lag, is known once they have"
	case hasMembers(state):
		return ", and its members read no topic that is there: it has no lag"
	}
	return " and has no members: it has no lag"
}

func (r *lagReport) row() []string {
	row := []string{r.Group, r.Topic, strconv.Itoa(int(r.Partition)), known(r.Lag), "-", "-", "-", "-", "-", lagverdict.Partition(&r.Standing)}
	if r.Seconds != nil {
		row[4] = strconv.FormatFloat(*r.Seconds, 'f', 1, 64)
	}
	if r.Change != nil {
		row[5] = fmt.Sprintf("%+.1f", *r.Change)
	}
	switch {
	case r.NeverDrains:
		row[6] = "never"
	case r.Drain != nil:
		row[6] = roundDuration(*r.Drain)
	}
	if share := r.Share(); share >= 0 {
		row[7] = fmt.Sprintf("%.1f%%", 100*share)
	}
	if r.LossAt != nil && (!r.Measuring || r.urgency > lag.LevelNone) { // without a rate it assumes a standstill
		row[8] = r.LossAt.Local().Format("2006-01-02T15:04:05Z07:00")
	}
	return row
}

// roundDuration writes seconds as people say them.
func roundDuration(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	if d >= time.Second {
		return d.Round(time.Second).String()
	}
	return d.Round(time.Millisecond).String()
}
