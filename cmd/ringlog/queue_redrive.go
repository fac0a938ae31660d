package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/internal/base/seek"
	"ringlog/meta"
)

func newQueueRedrive(app *application) *cobra.Command {
	var job redrive.Job
	var from, to string
	var sources []string
	command := &cobra.Command{
		Use:   "redrive GROUP",
		Short: "List the dead jobs of a queue, or deliver them again",
		Long: `Make the dead jobs of a queue available to it again, with a delivery count of
zero. Nothing is produced, so other groups see no duplicates. Workers may keep
running. Unless --execute is given, this is a dry run, which lists the dead
jobs. A job leaves the list when it is re-driven, so the command can be repeated.

If the queue has a dead-letter topic, its new letters are read too, to find the
jobs whose records have expired. With --from, the command re-drives the jobs of
the letters from there on instead, even those that are no longer dead.

--to asks before it republishes jobs that may have succeeded since they died,
which the queue cannot tell once their topic or the queue has been deleted.

` + positionHelp,
		Example: `  ringlog queue redrive mailer
  ringlog queue redrive mailer --execute
  ringlog queue redrive mailer --source emails:0:42 --execute
  ringlog queue redrive mailer --to emails --skip-expired --execute`,
		Args: exactly("GROUP"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringVar(&from, "from", "", "`position` of the first letter (default after the last re-drive)")
	flags.StringVar(&job.DeadLetterTopic, "dead-letter-topic", "", "`topic` to read (default the queue's errors.deadletterqueue.topic.name)")
	flags.StringSliceVar(&sources, "source", nil, "re-drive only these `records`, as TOPIC:PARTITION:OFFSET[:TOPIC-ID]")
	flags.StringVar(&to, "to", "", "`topic` that receives the letter's copy if the source record has expired")
	flags.BoolVar(&job.SkipExpired, "skip-expired", false, "skip letters whose source has expired and that are not republished")
	flags.BoolVar(&job.Execute, "execute", false, "re-drive; without it nothing is changed")
	flags.BoolVarP(&job.AllowUnconfirmed, "yes", "y", false, "do not ask before --to republishes jobs that may have succeeded")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		job.Group, job.Patience, job.Again = arguments[0], app.timeout, from != ""
		if sources == nil {
			return app.redrive(ctx, &job, nil, from, to)
		}
		selection, err := redrive.ParseSelection(sources)
		if err != nil {
			return usageErrorf("--source: %w", err)
		}
		return app.redrive(ctx, &job, selection, from, to)
	})
	return command
}

func (app *application) redrive(ctx context.Context, r *redrive.Job, selection redrive.Selection, from, to string) error {
	start, err := app.position("--from", cmp.Or(from, "start"))
	if err != nil {
		return err
	}
	client, err := app.connectForLetters(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	needsLetters := r.Again || r.SkipExpired || to != "" || r.DeadLetterTopic != ""
	q, err := resolveRedrive(ctx, client, r, to)
	if err != nil {
		return err
	}
	needsLetters = needsLetters || q.Counts != nil && q.DeadUnlisted > 0
	r.Republishes = to != ""
	r.HoldExpired = q.ListsAllDeadJobs && (q.Counts == nil || q.DeadUnlisted == 0) && !r.Again && !r.EarlierTopic && to == ""
	if r.Republishes && r.Execute && !r.Again && !r.AllowUnconfirmed {
		if err := app.confirmRepublishing(ctx, r, q, start, to); err != nil {
			return err
		}
	}
	letters := func() error {
		if r.DeadLetterTopic == "" {
			return nil
		}
		endProgress := app.showRepublishing(r)
		err := redriveLetters(ctx, client, r, q, start, to)
		endProgress()
		if q.ListsAllDeadJobs && !needsLetters && isUnreadable(err) && !errors.Is(err, redrive.ErrRejected) {
			fmt.Fprintf(app.errorOutput, "warning: the dead letters were not read, so jobs whose records have expired are not counted: %s\n", escapeControls(err.Error()))
			return nil
		}
		return err
	}
	kept := func() error { return queueadmin.RedriveKept(ctx, client, r, q, selection) }
	if selection != nil {
		err = redriveSelection(r, selection, kept, letters)
	} else if err = letters(); (err == nil || isUnreadable(err) || errors.Is(err, redrive.ErrExpired) || !r.Execute) && !(r.Again && q.ListsAllDeadJobs) {
		err = cmp.Or(kept(), err)
	}
	if err == nil || r.Tally != (redrive.Tally{}) || len(r.Ran()) > 0 {
		if err == nil && selection != nil {
			err = checkSelection(ctx, kadm.NewClient(client), r, q, selection)
		}
		report := newRedriveReport(r, q, selection)
		err = cmp.Or(err, app.print(report, func() { app.printRedrive(report, err != nil) }))
	}
	switch {
	case errors.Is(err, redrive.ErrExpired):
		return &failure{exitNotFound, err, expiredHint(r)}
	case errors.Is(err, queueadmin.ErrRepublishing):
		return &failure{exitRefused, err, "repeat the command when that run has ended; one that was killed counts for about 10 seconds more"}
	case errors.Is(err, redrive.ErrQueueFull):
		return &failure{exitRefused, err, "start workers and repeat the command; it continues where it stopped"}
	case errors.Is(err, redrive.ErrUnconfirmed):
		return &failure{exitRefused, err, unconfirmedHint}
	case errors.Is(err, redrive.ErrPosition):
		return &failure{exitRefused, err, "say where to continue with --from"}
	}
	return err
}

func (app *application) connectForLetters(ctx context.Context) (*kgo.Client, error) {
	return app.connect(ctx, kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(queueadmin.RedriveFetchBytes))
}

const unconfirmedHint = "to republish them all: --yes; to begin at a later letter: --from POSITION; to give them up: --skip-expired without --to"

// confirmRepublishing makes a dry run, and asks if that finds copies whose jobs may have succeeded. Letters that cannot
// be read stop the real run at the same place, and that one explains why.
func (app *application) confirmRepublishing(ctx context.Context, r *redrive.Job, q *queueadmin.Queue, from seek.Position, to string) error {
	client, err := app.connectForLetters(ctx) // a client serves only one run
	if err != nil {
		return err
	}
	defer client.Close()
	dry := r.DryRun()
	err = redriveLetters(ctx, client, dry, q, from, to)
	if err != nil && !isUnreadable(err) && !errors.Is(err, redrive.ErrPosition) {
		return err
	}
	if dry.Unconfirmed == 0 {
		return nil
	}
	fmt.Fprintf(app.errorOutput, "warning: %s.", describeUnconfirmed(dry))
	err = app.goOn(ctx, "nothing was changed")
	if declined, ok := errors.AsType[*failure](err); ok && declined.code != exitInterrupted {
		declined.hint = unconfirmedHint
	}
	r.AllowUnconfirmed = err == nil
	return err
}

func describeUnconfirmed(r *redrive.Job) string {
	return fmt.Sprintf("the queue no longer knows whether %d of the %d jobs to republish have succeeded since they died, "+
		"as after a reset or a deletion of their topic or the queue; those that have will run again", r.Unconfirmed, r.Republished)
}

// unexplainedCopies returns how many more copies the letters of r have yielded than the queue has jobs to account for. A
// queue that was reset or created again reports a job that it has forgotten as expired, so only its counts reveal that.
func unexplainedCopies(r *redrive.Job, q *queueadmin.Queue) int64 {
	if q.Counts == nil || !q.ListsAllDeadJobs {
		return 0 // the counts are incomplete
	}
	stillListed := max(q.Dead-r.Redriven, 0) // such as those whose records were compacted away
	return r.Republished - q.DeadRemoved - q.Lost - stillListed
}

// showRepublishing shows the progress of a run that produces copies, and returns the function that ends that.
func (app *application) showRepublishing(r *redrive.Job) (end func()) {
	if !r.Execute || !r.Republishes {
		return func() {}
	}
	bars := map[int32]*countProgress{}
	end = func() {
		for _, bar := range bars {
			bar.done()
		}
		clear(bars)
	}
	r.Progress = func(partition int32, done, total int64) {
		if done == total {
			end()
			return
		}
		if bars[partition] == nil {
			end()
			bars[partition] = app.countProgress(fmt.Sprintf("letters of %s-%d", r.DeadLetterTopic, partition))
		}
		bars[partition].set(int(done), int(total))
	}
	return end
}

// lostJobsHint says how to recover the jobs that had a dead letter before they were lost.
func lostJobsHint(group string) string {
	return "lost jobs that had been re-driven may still have copies in their dead letters; to count all letters, also those of jobs that have succeeded: ringlog queue redrive " +
		printable(group) + " --from start --to TOPIC"
}

func expiredHint(r *redrive.Job) string {
	if r.CopiesMayRemain() {
		return "republish copies with --to TOPIC, or pass over such letters with --skip-expired"
	}
	return "a letter without a copy cannot be republished; to give up such jobs, add --skip-expired"
}

// isUnreadable reports whether a topic or group is missing or denied.
func isUnreadable(err error) bool {
	if f, ok := errors.AsType[*failure](err); ok && f.code == exitNotFound {
		return true
	}
	return errors.Is(err, redrive.ErrRejected) || errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) || isMissing(err)
}

// redriveSelection reads letters only for the jobs that the queue's list cannot judge.
func redriveSelection(r *redrive.Job, selection redrive.Selection, kept, letters func() error) error {
	err := kept()
	rest := r.Undecided(selection)
	if len(rest) == 0 || r.DeadLetterTopic == "" || err != nil && !errors.Is(err, redrive.ErrRejected) { // letters have their own rules of access
		return err
	}
	r.Selects = rest.Has
	return letters()
}

func checkSelection(ctx context.Context, admin *kadm.Client, r *redrive.Job, q *queueadmin.Queue, selection redrive.Selection) error {
	err := selection.Check(r.Tally)
	if err == nil {
		return nil
	}
	hint := "to list the dead jobs: ringlog queue redrive " + printable(r.Group)
	if unknown := findUnknownSource(ctx, admin, r, q, selection); unknown != nil {
		return &failure{exitNotFound, fmt.Errorf("%d re-driven; %w", r.Redriven, unknown), hint}
	}
	if r.DeadLetterTopic != "" && !r.Again {
		hint += "; to repeat a re-drive, add --from start"
	}
	return &failure{exitRefused, err, hint}
}

// findUnknownSource returns an error for a selected record that is not dead because the queue has no such job.
func findUnknownSource(ctx context.Context, admin *kadm.Client, r *redrive.Job, q *queueadmin.Queue, selection redrive.Selection) error {
	ends := map[string]map[int32]kadm.ListedOffset{} // empty for a missing topic, and nil if the lookup has failed
	partitions := func(topic string) (int, bool) {
		if _, asked := ends[topic]; !asked {
			ends[topic] = nil
			if isTopicMissing(ctx, admin, topic) {
				ends[topic] = map[int32]kadm.ListedOffset{}
			} else if listed, err := admin.ListEndOffsets(ctx, topic); err == nil && listed.Error() == nil {
				ends[topic] = listed[topic]
			}
		}
		return len(ends[topic]), ends[topic] != nil
	}
	reads := func(topic string) bool {
		return slices.ContainsFunc(q.Partitions, func(p queueadmin.Partition) bool { return p.Topic == topic })
	}
	end := func(s share.Source) (int64, bool) { return ends[s.Topic][s.Partition].Offset, ends[s.Topic] != nil }
	return cmp.Or(r.CheckPartitions(selection, partitions), r.CheckTopics(selection, reads), r.CheckEnds(selection, end))
}

// redriveReport is the output of queue redrive.
type redriveReport struct {
	*redrive.Job
	// DeadRemoved is the queue's count of the dead jobs that retention has removed.
	DeadRemoved int64 `json:"dead_removed"`
	// Lost is the queue's count of the jobs that have left the log unfinished.
	Lost         int64              `json:"lost,omitempty"`
	RedrivenJobs []redrive.JobRange `json:"redriven_jobs,omitempty"`
	// Selected has the outcome of each --source.
	Selected []redrive.Result `json:"selected,omitempty"`
}

func newRedriveReport(r *redrive.Job, q *queueadmin.Queue, selection redrive.Selection) redriveReport {
	report := redriveReport{Job: r, Selected: r.Results(selection)}
	if q.Counts != nil {
		report.DeadRemoved, report.Lost = q.DeadRemoved, q.Lost
	}
	if r.Execute {
		report.RedrivenJobs = r.Ran()
	}
	return report
}

// resolveRedrive describes the queue and checks the topics that the flags name.
func resolveRedrive(ctx context.Context, client *kgo.Client, r *redrive.Job, to string) (*queueadmin.Queue, error) {
	admin := kadm.NewClient(client)
	queues, err := describeQueues(ctx, client, admin, []string{r.Group})
	if err != nil {
		return nil, err
	}
	q := queues[0]
	r.DeadLetterTopic = cmp.Or(r.DeadLetterTopic, q.DeadLetterTopic)
	r.EarlierTopic = r.DeadLetterTopic != q.DeadLetterTopic
	switch {
	case r.DeadLetterTopic == "" && !q.KeepsDeadJobs:
		return nil, &failure{exitNotFound, fmt.Errorf("queue %q has no dead-letter topic, and keeps no dead jobs below feature level %d", r.Group, meta.FeatureDeadJobs.Level()),
			"name an earlier one with --dead-letter-topic, or deliver everything again: ringlog queue reset"}
	case r.DeadLetterTopic == "" && (r.Again || to != ""):
		return nil, &failure{exitNotFound, fmt.Errorf("queue %q has no dead-letter topic, to which --from and --to apply", r.Group),
			"leave them out, or name an earlier topic with --dead-letter-topic"}
	case to == "":
		return q, nil
	case to == r.DeadLetterTopic:
		return nil, usageErrorf("--to names the dead-letter topic itself")
	}
	_, err = partitionsOf(ctx, admin, to)
	return q, err
}

func redriveLetters(ctx context.Context, client *kgo.Client, r *redrive.Job, q *queueadmin.Queue, from seek.Position, to string) error {
	spans, err := resolveSpans(ctx, kadm.NewClient(client), r.DeadLetterTopic, nil, from, seek.Position{Kind: seek.End}, readUncommitted)
	if err != nil {
		return err
	}
	r.Ranges = map[int32]redrive.Range{}
	for partition, s := range spans {
		r.Ranges[partition] = redrive.Range{From: s.next, Until: s.end}
	}
	err = queueadmin.Redrive(ctx, client, r, to)
	r.Unconfirmed = max(r.Unconfirmed, unexplainedCopies(r, q))
	return err
}

func offsetRange(first, last int64) string {
	if last > first {
		return fmt.Sprint(first, "-", last)
	}
	return fmt.Sprint(first)
}

// printPartialRedrive says which jobs were re-driven by a run that has not re-driven them all.
func (app *application) printPartialRedrive(r redriveReport) {
	rows := [][]string{{"TOPIC", "PARTITION", "OFFSETS", "OUTCOME"}}
	for _, job := range r.Selected {
		rows = append(rows, []string{job.Topic, fmt.Sprint(job.Partition), fmt.Sprint(job.Offset), string(job.Outcome)})
	}
	if len(r.Selected) == 0 {
		for _, jobs := range r.RedrivenJobs {
			rows = append(rows, []string{jobs.Topic, fmt.Sprint(jobs.Partition), offsetRange(jobs.First, jobs.Last), string(share.OutcomeRedriven)})
		}
	}
	if len(rows) > 1 {
		table(app.output, rows)
		fmt.Fprintln(app.output)
	}
}

func (app *application) printDeadJobs(jobs []redrive.DeadJobs) {
	rows := [][]string{{"TOPIC", "PARTITION", "OFFSETS", "ATTEMPTS", "CAUSE", "REASON"}}
	for _, dead := range jobs {
		cause := dead.Cause
		if dead.Accepted > 0 {
			cause += fmt.Sprintf(" (%d dead)", dead.Jobs())
		}
		rows = append(rows, []string{dead.Topic, fmt.Sprint(dead.Partition), offsetRange(dead.First, dead.Last), fmt.Sprint(dead.Attempts), cause, cmp.Or(dead.Reason, "-")})
	}
	table(app.output, rows)
	fmt.Fprintln(app.output)
	if slices.ContainsFunc(jobs, func(dead redrive.DeadJobs) bool { return dead.Cause == share.Mixed.String() }) {
		fmt.Fprintln(app.errorOutput, "warning: the queue had too many dead jobs to list exactly; a mixed range includes accepted jobs, which a re-drive repeats")
	}
}

func (app *application) printRedrive(r redriveReport, failed bool) {
	if len(r.DeadJobs) > 0 {
		app.printDeadJobs(r.DeadJobs)
	}
	if failed && r.Execute {
		app.printPartialRedrive(r)
	}
	table(app.output, [][]string{
		{"DEAD-LETTER TOPIC", "REDRIVEN", "REPUBLISHED", "EXPIRED", "DUPLICATES", "FOREIGN"},
		{cmp.Or(r.DeadLetterTopic, "-"), known(&r.Redriven), known(&r.Republished), known(&r.Expired), known(&r.Duplicates), known(&r.Foreign)},
	})
	if r.Unverified > 0 {
		fmt.Fprintf(app.errorOutput, "warning: %d letters could be matched only by offset; if the source or the dead-letter topic has lost its end since they were written, check their jobs\n", r.Unverified)
	}
	if r.Unconfirmed > 0 {
		fmt.Fprintf(app.errorOutput, "warning: %s\n", describeUnconfirmed(r.Job))
		if !r.Execute && !r.Again && !r.AllowUnconfirmed {
			fmt.Fprintf(app.errorOutput, "--execute asks before it republishes them\n%s\n", unconfirmedHint)
		}
	}
	if r.Lost > r.Republished && r.DeadLetterTopic != "" && !r.Again {
		fmt.Fprintf(app.errorOutput, "the queue has lost %s\n%s\n", count(int(r.Lost), "unfinished job"), lostJobsHint(r.Group))
	}
	if r.DeadRemoved > 0 {
		fmt.Fprintf(app.errorOutput, "retention, a trim or compaction has removed %s since the queue's last reset\n", count(int(r.DeadRemoved), "dead job"))
	}
	if err := r.ExpiredError(); err != nil && !r.Execute {
		effect := "stops reading letters there"
		if r.HoldExpired {
			effect = "re-drives the other jobs"
		}
		fmt.Fprintf(app.errorOutput, "warning: %v; --execute %s, and exits with %d\n%s\n", err, effect, exitNotFound, expiredHint(r.Job))
	}
	if !r.Execute {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to re-drive, add --execute")
	}
}
