package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"ringlog/admin/rebalance"
)

func newClusterElect(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "elect [TOPIC...]",
		Short: "Elect preferred leaders, or bring offline partitions back",
		Long:  `Make each partition's first replica its leader, waiting up to 15 seconds for replicas that are starting or catching up. With --unclean, give each offline partition to its most complete surviving replica instead, make the followers of a disputed partition give up what its leader lacks, and report the offsets that may be lost and the consumer groups affected.`,
		Example: `  ringlog cluster elect
  ringlog cluster elect orders --unclean`,
	}
	unclean := command.Flags().Bool("unclean", false, "elect replicas that may lack acknowledged records")
	return app.operates(command, func(ctx context.Context, cluster *rebalance.Cluster, topics []string) error {
		if *unclean && len(topics) == 0 {
			return usageErrorf("--unclean can lose records, so name the topics")
		}
		elections, err := app.elect(ctx, cluster, topics, *unclean)
		if err == nil {
			err = app.print(elections, func() { app.printElections(elections) })
		}
		if err == nil && slices.ContainsFunc(elections, func(e rebalance.Election) bool { return !e.Elected }) {
			f := &failure{code: exitFailed, cause: errors.New("some elections failed")}
			if !*unclean && slices.ContainsFunc(elections, rebalance.Election.AwaitsReplica) {
				f.hint = "their first replicas are down or still catching up: run the command again once ringlog cluster status succeeds"
			}
			return f
		}
		return err
	})
}

func (app *application) elect(ctx context.Context, cluster *rebalance.Cluster, topics []string, unclean bool) ([]rebalance.Election, error) {
	if unclean {
		return cluster.Elect(ctx, topics, true)
	}
	return cluster.ElectPreferred(ctx, topics, sync.OnceFunc(func() { app.announceWait("replicas that are not in sync") }))
}

func (app *application) announceWait(what string) {
	if !app.json {
		fmt.Fprintf(app.errorOutput, "waiting up to %v for %s\n", rebalance.SettleTimeout, what)
	}
}

func (app *application) printElections(elections []rebalance.Election) {
	if len(elections) == 0 {
		fmt.Fprintln(app.output, "No election is needed.")
	}
	for _, e := range elections {
		fmt.Fprintf(app.output, "%s-%d: %s\n", printable(e.Topic), e.Partition, printable(cmp.Or(e.Message, "elected")))
	}
}
