package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/base/hostport"
	"ringlog/server"
)

func newClusterMetadata(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "metadata",
		Short:   "Show or give up metadata that conflicts with the quorum's or is lost",
		Long:    `A node that has metadata changes which its quorum lacks stays out of the cluster until you decide. Run show and discard on its host; it may be running or stopped. To keep its changes instead, see ringlog cluster recover. If no node can read its metadata, see reset.`,
		Example: "  ringlog cluster metadata show --data-dir /var/lib/ringlog",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	show := &cobra.Command{
		Use:     "show --data-dir DIRECTORY",
		Short:   "List how a node's metadata differs from the quorum's",
		Example: "  ringlog cluster metadata show --data-dir /var/lib/ringlog",
	}
	app.runsOnConflict(show, func(_ context.Context, _ string, c server.MetadataConflict) error {
		return app.print(c, func() { app.printDifferences(c) })
	})
	discard := &cobra.Command{
		Use:     "discard --data-dir DIRECTORY",
		Short:   "Give up a node's metadata changes, so that it rejoins",
		Long:    `List the differences, and after confirmation let the node replace its metadata by the quorum's. Users and ACLs become those of the quorum, and so does retention, which may delete records. The node keeps a copy of its metadata, and the logs of topics that the quorum lacks: see ringlog cluster logs.`,
		Example: "  ringlog cluster metadata discard --data-dir /var/lib/ringlog",
	}
	yes := discard.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	app.runsOnConflict(discard, func(ctx context.Context, dir string, c server.MetadataConflict) error {
		if !app.json {
			app.printDifferences(c)
		}
		if err := app.confirmLoss(ctx, *yes, "The quorum's column is what counts from now on.", "nothing was discarded"); err != nil {
			return errors.Join(app.print(c, func() {}), err)
		}
		if err := c.Discard(dir); err != nil {
			return err
		}
		return app.print(c, func() {
			if len(c.Copies) > 0 {
				fmt.Fprintf(app.output, "\nThe differences of node %d are acknowledged.\n", c.NodeID)
				return
			}
			fmt.Fprintf(app.output, "\nNode %d takes the quorum's metadata now, or at its next startup. Then check ringlog cluster status.\n", c.NodeID)
		})
	})
	command.AddCommand(show, discard, newMetadataReset(app))
	return command
}

// confirmLoss asks at a terminal. A script must pass --yes.
func (app *application) confirmLoss(ctx context.Context, yes bool, warning, undone string) error {
	if yes {
		return nil
	}
	if !app.interactive || app.json {
		return &failure{exitFailed, errors.New(undone), "to confirm: --yes"}
	}
	fmt.Fprint(app.errorOutput, warning)
	return app.goOn(ctx, undone)
}

func (app *application) runsOnConflict(command *cobra.Command, run func(ctx context.Context, dir string, c server.MetadataConflict) error) {
	dir := command.Flags().String("data-dir", "", "data `directory` of the node; of several, any one")
	_ = command.RegisterFlagCompletionFunc("data-dir", completeDirectories) // fails only for an unknown flag
	command.Args = exactly()
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		if *dir == "" {
			return usageErrorf("--data-dir is missing")
		}
		c, err := server.ReadMetadataConflict(*dir)
		if errors.Is(err, server.ErrNoConflict) {
			return &failure{exitNotFound, err, "ringlog cluster status names the nodes that have one, and their directories"}
		} else if err != nil {
			return err
		}
		return run(ctx, *dir, c)
	})
}

func (app *application) printDifferences(c server.MetadataConflict) {
	rows := [][]string{{"KIND", "NAME", fmt.Sprint("ON NODE ", c.NodeID), "IN THE QUORUM"}}
	for _, d := range c.Differences {
		rows = append(rows, []string{string(d.Kind), d.Name, cmp.Or(d.Node, "absent"), cmp.Or(d.Quorum, "absent")})
	}
	table(app.output, rows)
	if len(c.Copies) > 0 {
		fmt.Fprintf(app.output, "The node has rejoined, and keeps its former metadata as %s. Its column is the newer one only if the quorum was restored.\n", strings.Join(c.Copies, ", "))
	} else if c.QuorumChanged {
		fmt.Fprintln(app.output, "The quorum may have changed since it was restored, so some of its column may be the newer state.")
	}
}

// heldStatus returns the status of brokers that serve no clients because their startup waits, or else cause.
func (app *application) heldStatus(ctx context.Context, cause error) (clusterstatus.Status, error) {
	seeds, err := app.parseAddresses("--brokers", hostport.KafkaPort, app.brokers)
	if err != nil {
		return clusterstatus.Status{}, cause
	}
	client, err := app.newKafkaClient(kgo.SeedBrokers(seeds...), kgo.ClientID("ringlog-cli"))
	if err != nil {
		return clusterstatus.Status{}, cause
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, app.timeout/2)
	defer cancel()
	status, held := clusterstatus.FetchHeld(ctx, client)
	if !held {
		return status, cause
	}
	return status, nil
}
