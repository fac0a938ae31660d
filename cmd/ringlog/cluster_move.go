package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/admin/rebalance"
)

func newClusterMove(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "move TOPIC",
		Short: "Move one partition to other brokers",
		Long:  `Give a partition the replicas of --to, and wait. The first is the preferred leader. The number of replicas stays, and the command sets no throttle. If it is interrupted the move continues.`,
		Example: `  ringlog cluster move orders --partition 0 --to 2,3,4
  ringlog cluster move orders --partition 0 --cancel`,
		Args: exactly("TOPIC"),
	}
	partition := command.Flags().Int32P("partition", "p", 0, "the partition's `number`")
	to := command.Flags().StringSlice("to", nil, "the `ids` of the brokers")
	cancel := command.Flags().Bool("cancel", false, "cancel the partition's move")
	command.MarkFlagsOneRequired("partition")
	command.MarkFlagsOneRequired("to", "cancel")
	return app.operates(command, func(ctx context.Context, cluster *rebalance.Cluster, arguments []string) error {
		if *cancel {
			if err := cluster.CancelMove(ctx, arguments[0], *partition); err != nil {
				return err
			}
			return app.print(map[string]int{"canceled": 1}, func() { fmt.Fprintln(app.output, "Canceled 1 move.") })
		}
		replicas, err := parseBrokerIDs(*to)
		if err != nil {
			return err
		}
		plan, err := cluster.StartMove(ctx, arguments[0], *partition, replicas)
		if err != nil {
			return err
		}
		if err := cluster.Await(ctx, plan, app.moveProgress(plan)); err != nil {
			return interruptedMoves(ctx, err)
		}
		return app.reportMoves(plan, true, "Done.")
	})
}
