package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/admin/rebalance"
)

func newClusterVoters(app *application) *cobra.Command {
	change := func(use, short, example string, arguments cobra.PositionalArgs, split func(ids []int32) (add, remove []int32)) *cobra.Command {
		command := &cobra.Command{Use: use, Short: short, Example: "  ringlog cluster voters " + example, Args: arguments}
		return app.operates(command, func(ctx context.Context, cluster *rebalance.Cluster, arguments []string) error {
			ids, err := parseBrokerIDs(arguments)
			if err != nil {
				return err
			}
			add, remove := split(ids)
			if err := cluster.ChangeVoters(ctx, add, remove); err != nil {
				return err
			}
			return app.printVoters(ctx, cluster, nil)
		})
	}
	command := &cobra.Command{Use: "voters", Short: "Show or change the voters of the metadata quorum", Example: "  ringlog cluster voters", Args: cobra.NoArgs}
	command.AddCommand(
		change("add BROKER...", "Make running nodes voters", "add 4 5", atLeastOne("BROKER"),
			func(ids []int32) (add, remove []int32) { return ids, nil }),
		change("remove BROKER...", "Turn voters into observers", "remove 4 5", atLeastOne("BROKER"),
			func(ids []int32) (add, remove []int32) { return nil, ids }),
		change("replace OLD NEW", "Pass a vote to another node", "replace 3 4", exactly("OLD", "NEW"),
			func(ids []int32) (add, remove []int32) { return ids[1:], ids[:1] }),
	)
	return app.operates(command, app.printVoters)
}

func (app *application) printVoters(ctx context.Context, cluster *rebalance.Cluster, _ []string) error {
	voters, err := cluster.Voters(ctx)
	if err != nil {
		return err
	}
	return app.print(map[string][]int32{"voters": voters}, func() {
		fmt.Fprintf(app.output, "Voters: %s (tolerates %s)\n", joinNumbers(voters), count((len(voters)-1)/2, "failure"))
	})
}
