package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/group/offsetreset"
)

func newQueueReset(app *application) *cobra.Command {
	var reset resetFlags
	command := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Move the start of a queue",
		Long: `Move the start of a queue that has no workers, or create the queue there. Every
record from that position on is delivered, even if it was accepted before.
Delivery counts, back-offs and unwritten dead letters are discarded. Dead jobs
before the position stay. This is a dry run unless --execute is given.

` + positionHelp + ` --to +N moves forward by N.`,
		Example: `  ringlog queue reset mailer --topic emails --to start --execute
  ringlog queue reset mailer --to 2h`,
		Args: exactly("GROUP"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringArrayVar(&reset.topics, "topic", nil, "only this `topic`, or topic:0,2 for some of its partitions; may be repeated (default all that the queue has read)")
	flags.StringVar(&reset.to, "to", "", "`position` to move to")
	flags.BoolVar(&reset.execute, "execute", false, "move the queue; without it nothing is changed")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		if reset.to == "" {
			return usageErrorf("--to is missing")
		}
		request, err := app.resetRequest(reset, true)
		if err != nil {
			return err
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			return app.resetQueue(ctx, client, admin, arguments[0], request, reset.execute)
		})
	})
	return command
}

func (app *application) resetQueue(ctx context.Context, client *kgo.Client, admin *kadm.Client, id string, request offsetreset.Request, execute bool) error {
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return fmt.Errorf("listing groups: %w", err)
	}
	described, exists := listed[id]
	queue := offsetreset.Group{ID: id, Exists: exists, Active: exists && hasMembers(described.State)}
	backlog := new(queueadmin.Queue)
	if exists {
		if !isQueue(described) {
			return notAQueue(id)
		}
		backlog, err = queueadmin.DescribeBacklog(ctx, client, id)
		if err != nil {
			return groupFailure(id, err)
		}
		for _, p := range backlog.Partitions {
			queue.Add(p.Topic, p.Partition, *cmp.Or(p.Start, new(int64(-1))))
		}
	}
	request.Walk = kafkaWalker(client, readCommitted)
	plan, err := offsetreset.New(ctx, kafkaLogs{admin}, queue, request)
	if err == nil {
		var moves []queueadmin.Move
		for _, row := range plan.Rows {
			moves = append(moves, queueadmin.Move{Topic: row.Topic, Partition: row.Partition, Earliest: row.Earliest, To: row.To, Latest: row.Latest})
		}
		for _, warning := range queueadmin.WarnOfReset(ctx, client, backlog, moves) {
			fmt.Fprintln(app.errorOutput, "warning:", warning)
		}
	}
	if err == nil && execute {
		results, failed := admin.AlterShareGroupOffsets(ctx, id, plannedOffsets(plan))
		err = cmp.Or(failed, results.Error())
	}
	switch {
	case errors.Is(err, offsetreset.ErrActive):
		return &failure{exitRefused, fmt.Errorf("cannot reset queue %q while it has workers", id), "stop them first; to list them: ringlog queue describe " + printable(id)}
	case err != nil:
		return resetFailure(id, err)
	}
	plan.LeftOut, plan.Executed = nil, execute
	return app.print(plan, func() { app.printReset(plan) })
}
