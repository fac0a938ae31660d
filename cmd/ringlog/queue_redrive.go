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
)

func newQueueRedrive(app *application) *cobra.Command {
	var redrive queueadmin.Redrive
	var from string
	command := &cobra.Command{
		Use:   "redrive GROUP",
		Short: "Deliver the dead letters of a queue again",
		Long: `Read a queue's dead-letter topic and make the source records available to that
queue again, with a delivery count of zero. Nothing is produced, so other groups
see no duplicates. Workers may keep running. This is a dry run unless --execute
is given.

The consumer group GROUP.redrive remembers which letters were re-driven, and the
next run continues after them. --from overrides that: a letter that is re-driven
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
	flags.StringVar(&redrive.DeadLetterTopic, "dead-letter-topic", "", "`topic` to read (default the queue's errors.deadletterqueue.topic.name)")
	flags.StringVar(&redrive.RepublishTo, "to", "", "`topic` that receives the letter's copy if the source record has expired")
	flags.BoolVar(&redrive.SkipExpired, "skip-expired", false, "skip letters whose source has expired and that are not republished")
	flags.BoolVar(&redrive.Execute, "execute", false, "re-drive; without it nothing is changed")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		redrive.Group, redrive.Patience = arguments[0], app.timeout
		return app.redrive(ctx, &redrive, from)
	})
	return command
}

func (app *application) redrive(ctx context.Context, r *queueadmin.Redrive, from string) error {
	start, err := app.position("--from", cmp.Or(from, "start"))
	if err != nil {
		return err
	}
	client, err := app.connect(ctx, kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	if err := planRedrive(ctx, client, r, start, from == ""); err != nil {
		return err
	}
	err = r.Run(ctx, client)
	if err == nil || r.Tally != (queueadmin.Tally{}) {
		err = cmp.Or(err, app.print(r, func() { app.printRedrive(r) }))
	}
	switch {
	case errors.Is(err, queueadmin.ErrExpired):
		return &failure{exitNotFound, err, "republish copies with --to TOPIC, or pass over such letters with --skip-expired"}
	case errors.Is(err, queueadmin.ErrQueueFull):
		return &failure{exitRefused, err, "start workers and repeat the command; it continues where it stopped"}
	}
	return err
}

// planRedrive selects the letters that exist now, so that a record that fails again is not re-driven in a loop.
func planRedrive(ctx context.Context, client *kgo.Client, r *queueadmin.Redrive, from position, resume bool) error {
	admin := kadm.NewClient(client)
	queues, err := describeQueues(ctx, client, admin, []string{r.Group})
	if err != nil {
		return err
	}
	switch r.DeadLetterTopic = cmp.Or(r.DeadLetterTopic, queues[0].DeadLetterTopic); {
	case r.DeadLetterTopic == "":
		return &failure{exitNotFound, fmt.Errorf("queue %q has no dead-letter topic", r.Group), "name an earlier one with --dead-letter-topic, or deliver everything again: ringlog queue reset"}
	case r.DeadLetterTopic == r.RepublishTo:
		return usageErrorf("--to names the dead-letter topic itself")
	case r.RepublishTo != "":
		if _, err := partitionsOf(ctx, admin, r.RepublishTo); err != nil {
			return err
		}
	}
	spans, err := resolveSpans(ctx, admin, r.DeadLetterTopic, nil, from, position{kind: positionEnd}, readUncommitted)
	if err != nil {
		return err
	}
	saved, err := fetchCommits(ctx, admin, queueadmin.PositionGroup(r.Group))
	r.Ranges = map[int32]queueadmin.Range{}
	for partition, s := range spans {
		if commit, ok := saved.Lookup(r.DeadLetterTopic, partition); ok && resume {
			s.next = max(s.next, commit.At)
		}
		r.Ranges[partition] = queueadmin.Range{From: s.next, Until: s.end}
	}
	return err
}

func (app *application) printRedrive(r *queueadmin.Redrive) {
	table(app.output, [][]string{
		{"DEAD-LETTER TOPIC", "REDRIVEN", "REPUBLISHED", "EXPIRED", "DUPLICATES", "FOREIGN"},
		{r.DeadLetterTopic, known(&r.Redriven), known(&r.Republished), known(&r.Expired), known(&r.Duplicates), known(&r.Foreign)},
	})
	if !r.Execute {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to re-drive, add --execute")
	}
}
