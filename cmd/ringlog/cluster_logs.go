package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/unlisted"
	"ringlog/internal/adminwire"
)

func newClusterLogs(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "logs",
		Short:   "List, adopt or drop logs that no metadata lists",
		Long:    `Brokers keep the logs that their metadata does not list, as after a restore, and do not serve them. These commands need Alter on the cluster.`,
		Example: "  ringlog cluster logs list",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	list := &cobra.Command{Use: "list", Short: "List the logs that no metadata lists", Example: "  ringlog cluster logs list", Args: exactly()}
	app.runsOnUnlistedLogs(list, func(send sendUnlisted, _ []string) error {
		r, err := send(unlisted.Request{Op: unlisted.OpList})
		if err != nil {
			return err
		}
		return errors.Join(app.print(r, func() { app.printUnlisted(r.Logs) }), missingBrokers(r))
	})
	command.AddCommand(list, newClusterLogsAdopt(app), newClusterLogsDrop(app))
	return command
}

type sendUnlisted func(unlisted.Request) (unlisted.Response, error)

func (app *application) runsOnUnlistedLogs(command *cobra.Command, run func(send sendUnlisted, arguments []string) error) {
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		client, err := app.connect(ctx, kgo.RequestRetries(0))
		if err != nil {
			return err
		}
		defer client.Close()
		return run(func(request unlisted.Request) (unlisted.Response, error) {
			r, err := unlisted.Send(ctx, client, request, app.timeout)
			if err == nil && r.Error != "" {
				err = &failure{code: exitRefused, cause: errors.New(r.Error)}
			}
			return r, err
		}, arguments)
	})
}

func missingBrokers(r unlisted.Response) error {
	if len(r.Missing) == 0 {
		return nil
	}
	return &failure{exitUnreachable, fmt.Errorf("brokers %v did not respond or have an offline disk, and may have further logs", r.Missing), "start or upgrade them, mount their disks, and repeat the command"}
}

func newClusterLogsAdopt(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "adopt TOPIC|ID | --all",
		Short: "Make the unlisted logs of a former topic a topic again",
		Long:  `Create a topic from the most complete unlisted log of each partition. Records keep their offsets, and other brokers copy them. The topic has unlimited retention and no compaction until you change that. The other unlisted logs stay. A log that does not name its topic is adopted by its id, with --as. If it is damaged, the topic stays offline until cluster accept-loss brings it back.`,
		Example: `  ringlog cluster logs adopt orders
  ringlog cluster logs adopt orders --as orders-recovered --dry-run`,
	}
	request, flags := unlisted.Request{Op: unlisted.OpAdopt}, command.Flags()
	all := allOr(command, exactly("TOPIC"), "adopt the logs of every former topic whose name is free")
	flags.StringVar(&request.As, "as", "", "`name` of the new topic, if the former one is taken")
	flags.StringSliceVar(&request.IDs, "log", nil, "`id` of a log to adopt in place of the most complete one (repeatable)")
	flags.BoolVar(&request.Partial, "partial", false, "go on although some brokers do not respond or have an offline disk")
	flags.BoolVar(&request.DryRun, "dry-run", false, "show the chosen logs, but change nothing")
	app.runsOnUnlistedLogs(command, func(send sendUnlisted, arguments []string) error {
		if *all {
			return app.adoptAll(send, request)
		}
		request.Topic = arguments[0]
		r, err := send(request)
		if err != nil {
			return err
		}
		return app.print(r, func() { app.printAdoption(r, request) })
	})
	return command
}

// allOr adds the flag --all, which takes the place of the operands.
func allOr(command *cobra.Command, operands cobra.PositionalArgs, usage string) *bool {
	all := command.Flags().Bool("all", false, usage)
	command.Args = func(command *cobra.Command, arguments []string) error {
		if *all {
			return exactly()(command, arguments)
		}
		return operands(command, arguments)
	}
	return all
}

// adoptAll goes on after a topic is rejected, and fails at the end.
func (app *application) adoptAll(send sendUnlisted, request unlisted.Request) error {
	listed, err := send(unlisted.Request{Op: unlisted.OpList})
	if err != nil {
		return err
	}
	topics, unnamed := unlisted.Topics(listed.Logs)
	adopted, failures := []unlisted.Response{}, []error{missingBrokers(listed)}
	if unnamed > 0 {
		failures = append(failures, &failure{exitRefused, fmt.Errorf("cannot adopt %s without a topic name", count(unnamed, "log")), "adopt each with ringlog cluster logs adopt ID --as NAME"})
	}
	for _, request.Topic = range topics {
		r, err := send(request)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", request.Topic, err))
		} else if adopted = append(adopted, r); !app.json {
			app.printAdoption(r, request)
		}
	}
	return errors.Join(app.print(adopted, func() {
		if len(listed.Logs) == 0 {
			app.printUnlisted(nil)
		}
	}), errors.Join(failures...))
}

func (app *application) printAdoption(r unlisted.Response, request unlisted.Request) {
	app.printUnlisted(r.Logs)
	if len(r.EmptyPartitions) > 0 {
		fmt.Fprintf(app.output, "No log was found for partitions %s, which start empty.\n", joinNumbers(r.EmptyPartitions))
	}
	fmt.Fprintf(app.output, "The topic gets %s. If it had more, no log was found for them: add them with ringlog topic alter --partitions before you write keyed records.\n",
		count(len(r.Logs)+len(r.EmptyPartitions), "partition"))
	for _, other := range r.Remaining {
		if slices.ContainsFunc(r.Logs, func(l unlisted.Log) bool {
			return l.Partition == other.Partition && (other.EndOffset > l.EndOffset || other.StartOffset < l.StartOffset)
		}) {
			fmt.Fprintf(app.output, "Log %s on broker %d has offsets that the chosen log of partition %d lacks. To read them, adopt it under another name.\n", other.ID, other.Broker, other.Partition)
		}
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(app.output, "Warning:", printable(warning))
	}
	if request.DryRun {
		fmt.Fprintln(app.output, "Nothing was changed.")
		return
	}
	fmt.Fprintf(app.output, "Adopted as topic %s, with unlimited retention and no compaction.\n", r.Topic)
	if len(r.Remaining) > 0 {
		fmt.Fprintf(app.output, "Still unlisted: %s. Once the topic is in sync and you have checked it, run ringlog cluster logs drop %s\n", count(len(r.Remaining), "other log"), adminwire.Operands(request.Topic))
	}
}

func newClusterLogsDrop(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "drop TOPIC|ID... | --all",
		Short:   "Delete unlisted logs",
		Long:    `Delete the unlisted logs with these former topics or log ids, after listing them. The logs of existing topics are not affected.`,
		Example: "  ringlog cluster logs drop orders",
	}
	everything := allOr(command, atLeastOne("TOPIC"), "delete all unlisted logs")
	yes := command.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	app.runsOnUnlistedLogs(command, func(send sendUnlisted, names []string) error {
		all, err := send(unlisted.Request{Op: unlisted.OpList})
		if err != nil {
			return err
		}
		if unknown := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return len(unlisted.Select(all.Logs, name)) > 0 }); len(unknown) > 0 {
			return errors.Join(&failure{exitNotFound, fmt.Errorf("no unlisted log matches %s", strings.Join(unknown, ", ")), "see ringlog cluster logs list"}, missingBrokers(all))
		}
		selected, request := unlisted.Select(all.Logs, names...), unlisted.Request{Op: unlisted.OpDrop}
		if *everything {
			selected = all.Logs
		}
		for _, l := range selected {
			request.IDs = append(request.IDs, l.ID)
		}
		if !app.json {
			app.printUnlisted(selected)
		}
		if err := app.confirmLoss(command.Context(), *yes, "Deletion cannot be undone.", "nothing was deleted"); err != nil {
			return err
		}
		r, err := send(request)
		if err != nil {
			return err
		}
		return errors.Join(app.print(r, func() { fmt.Fprintf(app.output, "Deleted %s.\n", count(len(r.Logs), "log")) }), missingBrokers(r))
	})
	return command
}

func (app *application) printUnlisted(logs []unlisted.Log) {
	if len(logs) == 0 {
		fmt.Fprintln(app.output, "No unlisted logs.")
		return
	}
	rows := [][]string{{"TOPIC", "PARTITION", "BROKER", "START", "END", "EPOCH", "BYTES", "LAST TIMESTAMP", "ID", "ERROR"}}
	for _, l := range logs {
		last := ""
		if !l.LastTimestamp.IsZero() {
			last = l.LastTimestamp.Format(time.RFC3339)
		}
		if l.Error == "" && l.OutdatedOn != "" {
			l.Error = "may be outdated"
		}
		rows = append(rows, []string{l.Topic, fmt.Sprint(l.Partition), fmt.Sprint(l.Broker), fmt.Sprint(l.StartOffset), fmt.Sprint(l.EndOffset),
			fmt.Sprint(l.LastEpoch), fmt.Sprint(l.Bytes), last, l.ID, l.Error})
	}
	table(app.output, rows)
}
