package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/admin/queueadmin"
)

func newQueueReset(app *application) *cobra.Command {
	var reset groupReset
	command := &cobra.Command{
		Use:   "reset GROUP",
		Short: "Move the start of a queue",
		Long: `Move the start of a queue that has no workers, or create the queue there. Every
record from that position on is delivered, even if it was accepted before.
Delivery counts, back-offs and unwritten dead letters are discarded. This is a
dry run unless --execute is given.

` + positionHelp,
		Example: `  ringlog queue reset mailer --topic emails --to start --execute
  ringlog queue reset mailer --to 2h`,
		Args: exactly("GROUP"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringArrayVar(&reset.topics, "topic", nil, "only this `topic`, or topic:0,2 for some of its partitions; may be repeated (default all that the queue has read)")
	flags.StringVar(&reset.to, "to", "", "`position` to move to")
	flags.BoolVar(&reset.execute, "execute", false, "move the queue; without it nothing is changed")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) (err error) {
		if reset.to == "" {
			return usageErrorf("--to is missing")
		}
		if reset.target, err = app.position("--to", reset.to); err != nil {
			return err
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			report, err := resetQueue(ctx, client, admin, arguments[0], &reset)
			if err != nil {
				return err
			}
			return app.print(report, func() { app.printReset(report) })
		})
	})
	return command
}

func resetQueue(ctx context.Context, client *kgo.Client, admin *kadm.Client, group string, reset *groupReset) (*resetReport, error) {
	starts, err := resettableStarts(ctx, client, admin, group)
	if err != nil {
		return nil, err
	}
	report := &resetReport{Group: group, New: starts == nil}
	if err := report.wanted(ctx, admin, starts, reset); err != nil {
		return nil, err
	}
	if len(report.Partitions) == 0 {
		return nil, &failure{exitNotFound, fmt.Errorf("queue %q has not read any topic", group), "choose topics with --topic TOPIC"}
	}
	if err := report.bound(ctx, admin, starts); err != nil {
		return nil, err
	}
	if report.LeftOut, report.Executed = nil, reset.execute; !reset.execute {
		return report, nil
	}
	var offsets kadm.Offsets
	for _, p := range report.Partitions {
		offsets.AddOffset(p.Topic, p.Partition, p.To, -1)
	}
	results, err := admin.AlterShareGroupOffsets(ctx, group, offsets)
	if err = cmp.Or(err, results.Error()); err != nil {
		return nil, groupFailure(group, err)
	}
	return report, nil
}

// resettableStarts returns the start offsets of a queue without workers, or nil if there is no such group.
func resettableStarts(ctx context.Context, client *kgo.Client, admin *kadm.Client, group string) (kadm.OffsetResponses, error) {
	listed, err := admin.ListGroups(ctx)
	switch g, exists := listed[group]; {
	case err != nil:
		return nil, fmt.Errorf("listing groups: %w", err)
	case !exists:
		return nil, nil
	case !isQueue(g):
		return nil, notAQueue(group)
	case hasMembers(g.State):
		return nil, &failure{exitRefused, fmt.Errorf("cannot reset queue %q while it has workers", group), "stop them first; to list them: ringlog queue describe " + printable(group)}
	}
	q, err := queueadmin.DescribeBacklog(ctx, client, group)
	if err != nil {
		return nil, groupFailure(group, err)
	}
	starts := kadm.OffsetResponses{}
	for _, p := range q.Partitions {
		starts.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: *cmp.Or(p.Start, new(int64(-1)))}})
	}
	return starts, nil
}
