package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/server"
)

func newDiskIdentify(app *application) *cobra.Command {
	var options server.IdentityOptions
	var nodeID int32
	var command *cobra.Command
	command = &cobra.Command{
		Use:   "identify DIRECTORY",
		Short: "Write a missing or damaged ringlog.properties again",
		Long: `Run this on the host of a stopped node that has one data directory. It takes the cluster id, node id and directory id from metadata.db, and keeps a damaged file.

If a standalone broker has lost metadata.db too, pass --node-id and then run 'ringlog cluster metadata reset'. The broker keeps its logs and gets a new cluster id. With tiered storage, start it with the former --cluster-id, which is the name of its directory in the store.

If a member of a cluster has, pass --node-id and, with --peer-metadata, a copy of another node's metadata.db. Then run 'ringlog cluster recover --join'. The broker keeps its replicas.

Pass --skip-variables if the broker used to warn at startup that its directory was created by a release that ignored a variable, and otherwise --apply-variables. The wrong choice can change its retention or cleanup policy, so there is no default.`,
		Example:           "  ringlog disk identify /var/lib/ringlog --apply-variables",
		Args:              exactly("DIRECTORY"),
		ValidArgsFunction: completeDirectories,
		RunE: app.runs(func(_ context.Context, arguments []string) error {
			if command.Flags().Changed("node-id") {
				options.NodeID = &nodeID
			}
			owner, err := server.RebuildIdentity(arguments[0], options)
			if err != nil {
				return err
			}
			report := struct {
				ClusterID string `json:"cluster_id"`
				NodeID    int32  `json:"node_id"`
			}{owner.ClusterID, owner.NodeID}
			return app.print(report, func() {
				fmt.Fprintf(app.output, "%s belongs to node %d of cluster %s. Start the broker.\n", arguments[0], owner.NodeID, printable(owner.ClusterID))
			})
		}),
	}
	command.Flags().Int32Var(&nodeID, "node-id", 0, "the broker's node id, if metadata.db is lost too")
	command.Flags().BoolVar(&options.SkipVariables, "skip-variables", false, "make the broker skip environment variables that could lose data, as after an upgrade")
	command.Flags().BoolVar(&options.ApplyVariables, "apply-variables", false, "make the broker apply all environment variables, as in a new directory")
	command.Flags().StringVar(&options.PeerMetadata, "peer-metadata", "", "a copy of another node's metadata.db, if this member's is lost too")
	return command
}
