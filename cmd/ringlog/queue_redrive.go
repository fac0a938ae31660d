package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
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
running. Unless --execute is given, this is a dry run, which lists the dead jobs
that the queue keeps.

If the queue has a dead-letter topic, its letters are read too. Each run
continues where the last one stopped, and leaves out the letters that were
re-driven in the console. --from overrides both: a letter that is re-driven
twice is delivered twice.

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
	command.MarkFlagsMutuallyExclusive("source", "skip-expired")
	command.MarkFlagsMutuallyExclusive("source", "to") // a selection may not move the position, so a later run would republish again
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		job.Group, job.Patience, job.Again = arguments[0], app.timeout, from != ""
		if sources == nil {
			return app.redrive(ctx, &job, nil, from, to)
		}
		selection, err := redrive.ParseSelection(sources)
		if err != nil {
			return usageErrorf("--source: %w", err)
		}
		job.Selects = selection.Has
		if err := app.redrive(ctx, &job, selection, from, to); err != nil {
			return err
		}
		switch err := selection.Check(job.Tally); {
		case err == nil:
			return nil
		case job.DeadLetterTopic == "":
			return &failure{exitRefused, err, "to list the dead jobs: ringlog queue redrive " + printable(job.Group)}
		default:
			return &failure{exitRefused, err, "to repeat a re-drive, add --from start"}
		}
	})
	return command
}

func (app *application) redrive(ctx context.Context, r *redrive.Job, selection redrive.Selection, from, to string) error {
	start, err := app.position("--from", cmp.Or(from, "start"))
	if err != nil {
		return err
	}
	client, err := app.connect(ctx, kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(queueadmin.RedriveFetchBytes))
	if err != nil {
		return err
	}
	defer client.Close()
	q, err := resolveRedrive(ctx, client, r, to)
	if err != nil {
		return err
	}
	err = queueadmin.RedriveKept(ctx, client, r, q, selection)
	if r.DeadLetterTopic != "" && (err == nil || errors.Is(err, redrive.ErrRejected)) { // letters have their own rules of access
		err = redriveLetters(ctx, client, r, start, to)
	}
	if err == nil || r.Tally != (redrive.Tally{}) {
		err = cmp.Or(err, app.print(r, func() { app.printRedrive(r) }))
	}
	switch {
	case errors.Is(err, redrive.ErrExpired):
		return &failure{exitNotFound, err, "republish copies with --to TOPIC, or pass over such letters with --skip-expired"}
	case errors.Is(err, redrive.ErrQueueFull):
		return &failure{exitRefused, err, "start workers and repeat the command; it continues where it stopped"}
	case errors.Is(err, redrive.ErrPosition):
		return &failure{exitRefused, err, "say where to continue with --from"}
	}
	return err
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

func redriveLetters(ctx context.Context, client *kgo.Client, r *redrive.Job, from seek.Position, to string) error {
	spans, err := resolveSpans(ctx, kadm.NewClient(client), r.DeadLetterTopic, nil, from, seek.Position{Kind: seek.End}, readUncommitted)
	if err != nil {
		return err
	}
	r.Ranges = map[int32]redrive.Range{}
	for partition, s := range spans {
		r.Ranges[partition] = redrive.Range{From: s.next, Until: s.end}
	}
	return queueadmin.Redrive(ctx, client, r, to)
}

func (app *application) printDeadJobs(jobs []redrive.DeadJobs) {
	rows := [][]string{{"TOPIC", "PARTITION", "OFFSETS", "ATTEMPTS", "CAUSE", "REASON"}}
	for _, dead := range jobs {
		offsets := fmt.Sprint(dead.First)
		if dead.Last > dead.First {
			offsets += fmt.Sprint("-", dead.Last)
		}
		rows = append(rows, []string{dead.Topic, fmt.Sprint(dead.Partition), offsets, fmt.Sprint(dead.Attempts), dead.Cause, cmp.Or(dead.Reason, "-")})
	}
	table(app.output, rows)
	fmt.Fprintln(app.output)
	if slices.ContainsFunc(jobs, func(dead redrive.DeadJobs) bool { return dead.Cause == share.Mixed.String() }) {
		fmt.Fprintln(app.errorOutput, "warning: the queue had too many dead jobs to list exactly; a mixed range includes accepted jobs, which a re-drive repeats")
	}
}

func (app *application) printRedrive(r *redrive.Job) {
	if len(r.DeadJobs) > 0 {
		app.printDeadJobs(r.DeadJobs)
	}
	table(app.output, [][]string{
		{"DEAD-LETTER TOPIC", "REDRIVEN", "REPUBLISHED", "EXPIRED", "DUPLICATES", "FOREIGN"},
		{cmp.Or(r.DeadLetterTopic, "-"), known(&r.Redriven), known(&r.Republished), known(&r.Expired), known(&r.Duplicates), known(&r.Foreign)},
	})
	if r.Unverified > 0 {
		fmt.Fprintf(app.errorOutput, "warning: %d letters could be matched only by offset; if the source or the dead-letter topic has lost its end since they were written, check their jobs\n", r.Unverified)
	}
	if !r.Execute {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to re-drive, add --execute")
	}
}
