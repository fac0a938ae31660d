package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/internal/admin/clusterstatus"
)

// finalizeReport is the result of `cluster upgrade finalize`.
type finalizeReport struct {
	PreviousLevel int16 `json:"previous_level"`
	FeatureLevel  int16 `json:"feature_level"`
	DryRun        bool  `json:"dry_run"`
}

func newClusterUpgrade(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "upgrade",
		Short:   "Complete a rolling upgrade",
		Example: "  ringlog cluster upgrade finalize",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newClusterFinalize(app))
	return command
}

func newClusterFinalize(app *application) *cobra.Command {
	var report finalizeReport
	command := &cobra.Command{
		Use:   "finalize",
		Short: "Enable the new version's features; no node can roll back afterwards",
		Long:  `Raise the cluster's feature level after every node has been upgraded. Until then the cluster writes only what the previous version reads, and any node can roll back. The command changes nothing while a node is older or unreachable, and names those nodes.`,
		Example: `  ringlog cluster upgrade finalize --dry-run
  ringlog cluster upgrade finalize`,
		Args: exactly(),
	}
	command.Flags().BoolVar(&report.DryRun, "dry-run", false, "check every node, but change nothing")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		status, err := clusterstatus.Fetch(ctx, client, app.timeout/4)
		if err != nil {
			return err
		}
		report.PreviousLevel = status.FeatureLevel
		if report.FeatureLevel, err = clusterstatus.Finalize(ctx, client, status, app.timeout/2, report.DryRun); err != nil {
			return err
		}
		return app.print(report, func() {
			switch {
			case report.FeatureLevel == report.PreviousLevel:
				fmt.Fprintf(app.output, "The cluster is already at feature level %d.\n", report.FeatureLevel)
			case report.DryRun:
				fmt.Fprintf(app.output, "Every node supports feature level %d; nothing was changed.\n", report.FeatureLevel)
			default:
				fmt.Fprintf(app.output, "Finalized at feature level %d. Nodes can no longer roll back.\n", report.FeatureLevel)
			}
		})
	})
	return command
}
