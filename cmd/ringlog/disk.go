package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/disks"
	"ringlog/internal/adminwire"
	"ringlog/server"
)

func newDisk(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "disk",
		Short:   "Inspect and manage the disks of brokers",
		Example: "  ringlog disk list",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newDiskList(app), newDiskMove(app), newDiskDrain(app), newDiskReplace(app), newDiskAccept(app), newDiskIdentify(app), newDiskRepair(app))
	return command
}

func newDiskList(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "list [BROKER...]",
		Aliases: []string{"ls"},
		Short:   "Show the state, space and replicas of each disk",
		Long: `Show each disk of the given brokers, or of all running ones. A disk is online,
full (it rejects appends that need new space) or offline (it has failed or is
missing). The command fails if a broker does not respond; for a health check,
use cluster status.`,
		Example: `  ringlog disk list
  ringlog disk list 2 --replicas`,
	}
	replicas := command.Flags().Bool("replicas", false, "also list the replicas on each disk")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		brokers, err := parseBrokerIDs(arguments)
		if err != nil {
			return err
		}
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(ctx, app.timeout)
		defer cancel()
		if brokers, err = runningBrokers(ctx, client, brokers); err != nil {
			return err
		}
		found, missing := disks.List(ctx, client, brokers...)
		if len(found) == 0 {
			return missing
		}
		return errors.Join(app.print(found, func() { app.printDisks(found, *replicas) }), missing)
	})
	return command
}

func newDiskReplace(app *application) *cobra.Command {
	var apply, skip bool
	command := &cobra.Command{
		Use:   "replace DIRECTORY",
		Short: "Mark an empty directory as the replacement of a lost disk",
		Long: `Run this on the broker's host, after mounting a new disk in place of a lost one.
Without the mark, the broker takes an empty directory for a disk that is not
mounted, and leaves it alone.

At its next startup the broker formats the directory and gives up the old disk.
Replicas are copied from other brokers; partitions without another replica stay
offline. To cancel, delete the file ringlog.replace in the directory.
If the lost disk held the metadata, the logs on the other disks are kept. The node
fetches the metadata from its cluster. Without one it starts with no topics, users
or ACLs, and ringlog cluster logs adopt serves those logs again.`,
		Example:           "  ringlog disk replace /mnt/disk2",
		Args:              exactly("DIRECTORY"),
		ValidArgsFunction: completeDirectories,
		RunE: app.runs(func(_ context.Context, arguments []string) error {
			var err error
			switch {
			case apply && skip:
				return usageErrorf("--apply-variables and --skip-variables exclude each other")
			case apply || skip:
				err = server.MarkMetadataDiskReplaced(arguments[0], apply)
			default:
				err = server.MarkDiskReplaced(arguments[0])
			}
			if err != nil {
				return err
			}
			return app.print(map[string]string{"marked": arguments[0]}, func() {
				fmt.Fprintf(app.output, "At its next startup the broker formats %s and gives up the disk that was there.\n", arguments[0])
			})
		}),
	}
	command.Flags().BoolVar(&skip, "skip-variables", false, "if startup asks: skip environment variables that could lose data, as after an upgrade")
	command.Flags().BoolVar(&apply, "apply-variables", false, "if startup asks: apply all environment variables, as in a new directory")
	return command
}

// runningBrokers checks that the named brokers run. Without names it returns all that do.
func runningBrokers(ctx context.Context, client *kgo.Client, named []int32) (running []int32, err error) {
	live, err := clusterstatus.LiveBrokers(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, b := range live {
		running = append(running, b.NodeID)
	}
	slices.Sort(running)
	for _, id := range named {
		if !slices.Contains(running, id) {
			return nil, &failure{exitNotFound, fmt.Errorf("broker %d is fenced or not registered", id), "running brokers: " + joinNumbers(running)}
		}
	}
	if len(named) > 0 {
		return named, nil
	}
	return running, nil
}

func (app *application) printDisks(found []disks.Disk, withReplicas bool) {
	rows := [][]string{{"BROKER", "DISK", "STATE", "REPLICAS", "LOG BYTES", "FREE BYTES", "TOTAL BYTES", "RESERVED BYTES"}}
	replicas := [][]string{{"BROKER", "DISK", "PARTITION", "STATE", "BYTES", "OFFSET LAG"}}
	var notes strings.Builder
	for _, d := range found {
		broker, path := fmt.Sprint(d.Broker), printable(d.Path)
		if d.State == adminwire.DiskOffline {
			rows = append(rows, []string{broker, path, string(d.State), "-", "-", "-", "-", "-"})
			fmt.Fprintf(&notes, "Broker %d: %s\n", d.Broker, printable(d.Error))
			continue
		}
		reserved := "-"
		if d.ReservedBytes != nil {
			reserved = fmt.Sprint(*d.ReservedBytes)
		}
		rows = append(rows, []string{broker, path, printable(string(d.State)), fmt.Sprint(len(d.Replicas)), fmt.Sprint(d.LogBytes()), bytesIfKnown(d.UsableBytes), bytesIfKnown(d.TotalBytes), reserved})
		if d.Cordoned {
			fmt.Fprintf(&notes, "%s on broker %d is cordoned: it takes no new replicas\n", path, d.Broker)
		}
		for _, x := range d.Damage {
			fmt.Fprintf(&notes, "%s-%d on broker %d has corrupt or missing records (%s): %s\n", printable(x.Topic), x.Partition, d.Broker, printable(string(x.State)), x.Offsets())
		}
		for _, r := range d.Replicas {
			state := "ok"
			switch {
			case r.Failed:
				state = "failed"
				fmt.Fprintf(&notes, "%s-%d on broker %d is offline, poisoned or corrupt: see the broker's log\n", printable(r.Topic), r.Partition, d.Broker)
			case r.Future:
				state = "arriving"
				fmt.Fprintf(&notes, "%s-%d on broker %d is moving to %s, %s behind\n", printable(r.Topic), r.Partition, d.Broker, path, count(int(r.OffsetLag), "offset"))
			}
			replicas = append(replicas, []string{broker, path, fmt.Sprintf("%s-%d", r.Topic, r.Partition), state, fmt.Sprint(r.Bytes), fmt.Sprint(r.OffsetLag)})
		}
	}
	table(app.output, rows)
	if withReplicas {
		fmt.Fprintln(app.output)
		table(app.output, replicas)
	}
	if notes.Len() > 0 {
		fmt.Fprint(app.output, "\n", notes.String())
	}
}

func bytesIfKnown(bytes int64) string {
	if bytes < 0 {
		return "-"
	}
	return fmt.Sprint(bytes)
}
