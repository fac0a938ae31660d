package main

import "github.com/spf13/cobra"

func newCluster(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "cluster",
		Short: "Run a local cluster, or inspect and operate one",
		Example: `  ringlog cluster dev --nodes 3
  ringlog cluster status`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(
		newClusterDev(app),
		newClusterStatus(app),
		newClusterBalance(app),
		newClusterMove(app),
		newClusterDecommission(app),
		newClusterVoters(app),
		newClusterElect(app),
		newClusterExpiry(app),
		newClusterUpgrade(app),
		newClusterRecover(app),
		newClusterMetadata(app),
		newClusterLogs(app),
		newClusterAcceptLoss(app),
	)
	return command
}
