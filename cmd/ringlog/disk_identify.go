package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/server"
)

func newDiskIdentify(app *application) *cobra.Command {
	return &cobra.Command{
		Use:   "identify DIRECTORY",
		Short: "Write a missing or damaged ringlog.properties again",
		Long: `Run this on the host of a stopped broker that has one data directory. It takes the cluster id, node id and directory id from metadata.db, and keeps a damaged file.

The directory then counts as upgraded from an older release, so environment variables that could lose data are skipped with a warning.`,
		Example:           "  ringlog disk identify /var/lib/ringlog",
		Args:              exactly("DIRECTORY"),
		ValidArgsFunction: completeDirectories,
		RunE: app.runs(func(_ context.Context, arguments []string) error {
			owner, err := server.RebuildIdentity(arguments[0])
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
}
