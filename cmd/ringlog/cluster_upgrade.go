package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/meta"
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
		Example: "  ringlog cluster upgrade status\n  ringlog cluster upgrade finalize",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newClusterUpgradeStatus(app), newClusterFinalize(app))
	return command
}

// runsWithStatus is runs for a command that starts from the cluster's status.
func (app *application) runsWithStatus(run func(context.Context, *kgo.Client, clusterstatus.Status) error) func(*cobra.Command, []string) error {
	return app.runs(func(ctx context.Context, _ []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, _ *kadm.Client) error {
			status, err := clusterstatus.Fetch(ctx, client, app.timeout)
			if err != nil {
				return err
			}
			return run(ctx, client, status)
		})
	})
}

func newClusterUpgradeStatus(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "status",
		Short: "Show the feature level and which features can be used",
		Long: `Show the feature level, and each feature with its level and state.

  finalized    can be used
  on-demand    can be used on this standalone broker, which may raise its level
  pending      needs cluster upgrade finalize
  unsupported  needs a newer release on the brokers`,
		Example: "  ringlog cluster upgrade status --json",
		Args:    exactly(),
	}
	app.clientFlags(command)
	command.RunE = app.runsWithStatus(func(_ context.Context, _ *kgo.Client, status clusterstatus.Status) error {
		upgrade, err := status.Upgrade()
		if err != nil {
			return err
		}
		app.warnOfFinalization(status)
		return app.print(upgrade, func() { app.printUpgrade(upgrade) })
	})
	return command
}

func (app *application) warnOfFinalization(status clusterstatus.Status) {
	for _, warning := range status.FinalizationWarnings() {
		fmt.Fprintln(app.errorOutput, "warning:", printable(warning))
	}
}

func (app *application) printUpgrade(u clusterstatus.Upgrade) {
	fmt.Fprintf(app.output, "Feature level: %d of %d\n", u.FeatureLevel, u.AvailableLevel)
	switch {
	case u.FeatureLevel == u.AvailableLevel:
	case len(u.Behind) > 0:
		fmt.Fprintf(app.output, "Nodes %v are older or unreachable. Upgrade and start them, then run ringlog cluster upgrade finalize\n", u.Behind)
	default:
		fmt.Fprintf(app.output, "To use level %d and end rollback, run ringlog cluster upgrade finalize\n", u.AvailableLevel)
	}
	rows := [][]string{{"FEATURE", "LEVEL", "STATE", "DESCRIPTION"}}
	for _, f := range u.Features {
		rows = append(rows, []string{f.Name, fmt.Sprint(f.Level), string(f.State), f.Description})
	}
	fmt.Fprintln(app.output)
	table(app.output, rows)
	if u.Incomplete {
		fmt.Fprintln(app.errorOutput, "warning: the brokers are newer than this command, which does not list their newest features")
	}
}

// needsFeature makes the command's failures say so if the feature waits for finalization.
func (app *application) needsFeature(feature meta.Feature, command *cobra.Command) *cobra.Command {
	run := command.RunE
	command.RunE = func(command *cobra.Command, arguments []string) error {
		err := run(command, arguments)
		if f, ok := errors.AsType[*failure](err); ok && (f.code == exitRefused || f.code == exitNotFound) {
			if client, unreachable := app.connect(command.Context()); unreachable == nil {
				defer client.Close()
				f.hint = cmp.Or(clusterstatus.ExplainPending(command.Context(), client, feature), f.hint)
			}
		}
		return err
	}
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
	command.RunE = app.runsWithStatus(func(ctx context.Context, client *kgo.Client, status clusterstatus.Status) (err error) {
		app.warnOfFinalization(status)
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
