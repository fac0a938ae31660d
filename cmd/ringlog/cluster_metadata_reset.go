package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/server"
)

func newMetadataReset(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "reset --data-dir DIRECTORY",
		Short: "Start again with empty metadata when no node can read its own",
		Long: `Let a stopped node start although its metadata.db is missing or corrupt. The command states what is lost and asks. It keeps every log and the corrupt file.

In a cluster this is the last resort: any broker or controller with intact metadata can restore the others with ringlog cluster recover. The command refuses while one of --peers has the metadata. Stop all nodes, run it on each that has data, and start all.

Afterwards create the users and ACLs again, and serve the logs with ringlog cluster logs adopt.`,
		Example: `  ringlog cluster metadata reset --data-dir /var/lib/ringlog
  ringlog cluster metadata reset --data-dir /var/lib/ringlog --peers 1@log1:9093,2@log2:9093,3@log3:9093`,
		Args: exactly(),
	}
	flags := command.Flags()
	dir := flags.String("data-dir", "", "data `directory` of the stopped node; of several, any one or a comma-separated list")
	_ = command.RegisterFlagCompletionFunc("data-dir", completeDirectories) // fails only for an unknown flag
	peers := flags.String("peers", "", "the node's `list` of peers, which are asked for the metadata; required in a cluster")
	yes := flags.BoolP("yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		if *dir == "" {
			return usageErrorf("--data-dir is missing")
		}
		report, err := server.ResetMetadata(ctx, *dir, server.ResetOptions{Peers: *peers, Confirm: func(r server.ResetReport) error {
			if !app.json {
				app.printResetLoss(r)
			}
			if err := app.confirmLoss(ctx, *yes, "The metadata is given up.", "nothing was changed"); err != nil {
				return errors.Join(app.print(r, func() {}), err)
			}
			return nil
		}})
		if err != nil {
			return explainReset(err)
		}
		return app.print(report, func() {
			fmt.Fprintf(app.output, "\nNode %d is reset. Start it, create the users and ACLs again, and run ringlog cluster logs list.\n", report.NodeID)
		})
	})
	return command
}

func (app *application) printResetLoss(r server.ResetReport) {
	fmt.Fprintf(app.output, "Node %d of cluster %s: %s\nA reset loses %s.\n", r.NodeID, printable(r.ClusterID), printable(r.Cause), r.Loss)
	fmt.Fprintln(app.output, "The bootstrap user is not created again: log in as a PLAIN user from the configuration.")
	if len(r.SilentPeers) > 0 {
		fmt.Fprintf(app.output, "No node responds at %s. If any broker or controller has intact metadata, run ringlog cluster recover there instead.\n", printable(strings.Join(r.SilentPeers, ", ")))
	}
	for _, path := range r.OlderCopies {
		fmt.Fprintf(app.output, "%s is older metadata. It is not used, because it may admit revoked users; ringlog dump shows it.\n", printable(path))
	}
	if r.CorruptFile != "" {
		fmt.Fprintf(app.output, "The corrupt file is kept as %s.\n", printable(r.CorruptFile))
	}
}

func explainReset(err error) error {
	switch {
	case errors.Is(err, server.ErrPeersNeeded):
		return &failure{exitUsage, err, "add the node's --peers"}
	case errors.Is(err, server.ErrMetadataExists):
		return &failure{exitFailed, err, "a node with intact metadata needs no reset, and the others fetch it after ringlog cluster recover --join; " +
			"if there is no quorum, first stop all nodes and run ringlog cluster recover on that node"}
	case errors.Is(err, server.ErrNoData):
		return &failure{exitNotFound, err, "check that the disk is mounted; an empty node needs no command, and a new metadata disk needs ringlog disk replace"}
	case errors.Is(err, server.ErrLocked):
		return &failure{exitFailed, err, "stop that process first"}
	}
	return err
}
