package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/admin/queueadmin"
	"ringlog/internal/admin/redrive"
	"ringlog/internal/base/seek"
)

func newQueueRedrive(app *application) *cobra.Command {
	var job redrive.Job
	var from, to string
	var sources []string
	command := &cobra.Command{
		Use:   "redrive GROUP",
		Short: "Deliver the dead letters of a queue again",
		Long: `Read a queue's dead-letter topic and make the source records available to that
queue again, with a delivery count of zero. Nothing is produced, so other groups
see no duplicates. Workers may keep running. This is a dry run unless --execute
is given.

Each run continues where the last one stopped, and leaves out the letters that
were re-driven in the console. --from overrides both: a letter that is re-driven
twice is delivered twice.

` + positionHelp,
		Example: `  ringlog queue redrive mailer
  ringlog queue redrive mailer --execute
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
			return app.redrive(ctx, &job, from, to)
		}
		selection, err := redrive.ParseSelection(sources)
		if err != nil {
			return usageErrorf("--source: %w", err)
		}
		job.Selects = selection.Has
		if err := app.redrive(ctx, &job, from, to); err != nil {
			return err
		}
		if err := selection.Check(job.Tally); err != nil {
			return &failure{exitRefused, err, "to repeat a re-drive, add --from start"}
		}
		return nil
	})
	return command
}

func (app *application) redrive(ctx context.Context, r *redrive.Job, from, to string) error {
	start, err := app.position("--from", cmp.Or(from, "start"))
	if err != nil {
		return err
	}
	client, err := app.connect(ctx, kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(queueadmin.RedriveFetchBytes))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := resolveRedrive(ctx, client, r, start, to); err != nil {
		return err
	}
	err = queueadmin.Redrive(ctx, client, r, to)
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

// resolveRedrive checks the topics that the flags name, and places --from.
func resolveRedrive(ctx context.Context, client *kgo.Client, r *redrive.Job, from seek.Position, to string) error {
	admin := kadm.NewClient(client)
	queues, err := describeQueues(ctx, client, admin, []string{r.Group})
	if err != nil {
		return err
	}
	switch r.DeadLetterTopic = cmp.Or(r.DeadLetterTopic, queues[0].DeadLetterTopic); {
	case r.DeadLetterTopic == "":
		return &failure{exitNotFound, fmt.Errorf("queue %q has no dead-letter topic", r.Group), "name an earlier one with --dead-letter-topic, or deliver everything again: ringlog queue reset"}
	case r.DeadLetterTopic == to:
		return usageErrorf("--to names the dead-letter topic itself")
	case to != "":
		if _, err := partitionsOf(ctx, admin, to); err != nil {
			return err
		}
	}
	spans, err := resolveSpans(ctx, admin, r.DeadLetterTopic, nil, from, seek.Position{Kind: seek.End}, readUncommitted)
	r.Ranges = map[int32]redrive.Range{}
	for partition, s := range spans {
		r.Ranges[partition] = redrive.Range{From: s.next, Until: s.end}
	}
	return err
}

func (app *application) printRedrive(r *redrive.Job) {
	table(app.output, [][]string{
		{"DEAD-LETTER TOPIC", "REDRIVEN", "REPUBLISHED", "EXPIRED", "DUPLICATES", "FOREIGN"},
		{r.DeadLetterTopic, known(&r.Redriven), known(&r.Republished), known(&r.Expired), known(&r.Duplicates), known(&r.Foreign)},
	})
	if r.Unverified > 0 {
		fmt.Fprintf(app.errorOutput, "warning: %d letters could be matched only by offset; if the source or the dead-letter topic has lost its end since they were written, check their jobs\n", r.Unverified)
	}
	if !r.Execute {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to re-drive, add --execute")
	}
}
