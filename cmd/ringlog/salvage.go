package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/salvageadmin"
	"ringlog/internal/adminwire"
)

func newSalvage(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "salvage",
		Short: "List, export, replay and drop records that replicas set aside",
		Long: `A replica that must give up records which may have been committed sets them
aside instead of deleting them. Consumers do not see them until you replay them.

Every subcommand asks all brokers. If one does not respond, the command works on
the entries of the others, names that broker and exits with code 3.`,
		Example: "  ringlog salvage list\n  ringlog salvage replay orders --execute",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newSalvageList(app), newSalvageExport(app), newSalvageReplay(app), newSalvageDrop(app))
	return command
}

// salvageSelection is the entries that a command works on.
type salvageSelection struct {
	ids []string
	all bool
	// optional makes an empty selection mean all entries.
	optional bool
}

// runsOnSalvage adds the flags of a selection to a command, and runs work on the selected entries.
func (app *application) runsOnSalvage(command *cobra.Command, s *salvageSelection, work func(context.Context, *kgo.Client, salvageadmin.Listing) error) {
	flags := command.Flags()
	flags.StringSliceVar(&s.ids, "id", nil, "select the entries with these `ids`")
	if !s.optional {
		flags.BoolVar(&s.all, "all", false, "select the entries of all topics")
	}
	app.clientFlags(command)
	command.ValidArgsFunction = app.completeTopics
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		if named := len(topics)+len(s.ids) > 0; named == s.all && !s.optional {
			return usageErrorf("select entries either with TOPIC or --id, or with --all")
		}
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		listing, err := app.selectSalvage(ctx, client, topics, s.ids)
		if err != nil {
			return err
		}
		err = work(ctx, client, listing)
		if len(listing.Missing) == 0 {
			return err
		}
		missing := missingSalvage(listing.Missing)
		if err == nil {
			return missing
		}
		app.reportFailure(missing)
		return err
	})
}

func (app *application) selectSalvage(ctx context.Context, client *kgo.Client, topics, ids []string) (salvageadmin.Listing, error) {
	listCtx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	listing, err := salvageadmin.List(listCtx, client)
	if err != nil {
		return listing, err
	}
	if unknown := listing.Select(topics, ids); len(unknown) > 0 {
		err := fmt.Errorf("found no salvage entry %s", printable(strings.Join(unknown, ", ")))
		if len(listing.Missing) > 0 {
			return listing, fmt.Errorf("%w: %w", err, missingSalvage(listing.Missing))
		}
		return listing, &failure{exitNotFound, err, "list the entries that you may describe: ringlog salvage list"}
	}
	for _, topic := range topics { // a misspelt or hidden topic must not look like one without salvage
		if !slices.ContainsFunc(slices.Concat(listing.Entries, listing.Evicted), func(e salvageadmin.Entry) bool { return e.Topic == topic }) {
			if _, err := partitionsOf(ctx, kadm.NewClient(client), topic); err != nil {
				return listing, err
			}
		}
	}
	return listing, ctx.Err()
}

func missingSalvage(missing []salvageadmin.Missing) *failure {
	var brokers []string
	for _, m := range missing {
		brokers = append(brokers, fmt.Sprintf("broker %d (%s)", m.Broker, m.Error))
	}
	return &failure{exitUnreachable, fmt.Errorf("entries may be missing from %s", strings.Join(brokers, ", ")), "repeat the command once ringlog cluster status shows all brokers and disks"}
}

func newSalvageList(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "list [TOPIC...]",
		Aliases: []string{"ls"},
		Short:   "Show the records that are set aside",
		Long: `Show the salvage entries of the given topics, or of all that you may describe.
An entry is unresolved (cluster status fails), accepted (an operator gave it up,
or it is presumed uncommitted), replayed, unconfirmed (replayed by a user who may
not drop it), or evicted (its records are gone). Several followers can hold copies
of the same records.`,
		Example: "  ringlog salvage list\n  ringlog salvage list orders --json",
	}
	app.runsOnSalvage(command, &salvageSelection{optional: true}, func(_ context.Context, _ *kgo.Client, l salvageadmin.Listing) error {
		return app.print(l, func() {
			app.printSalvage(slices.Concat(l.Entries, l.Evicted))
			for _, h := range l.Held {
				fmt.Fprintf(app.output, "held: %s\n", printable(h.String()))
			}
		})
	})
	return command
}

func (app *application) printSalvage(entries []salvageadmin.Entry) {
	if len(entries) == 0 {
		fmt.Fprintln(app.errorOutput, "Found no salvage entries.")
		return
	}
	rows := [][]string{{"ID", "BROKER", "PARTITION", "OFFSETS", "RECORDS", "BYTES", "REASON", "SET ASIDE", "STATE"}}
	for _, e := range entries {
		state := e.State()
		switch {
		case e.EvictedFor != "":
			state += " (" + e.EvictedFor + ")"
		case e.DiskOffline:
			state += ", disk offline"
		case len(e.Corrupt) > 0:
			state += ", partly corrupt"
		}
		if e.IsUnlistedLog() {
			rows = append(rows, []string{e.ID, fmt.Sprint(e.Broker), e.Label(), "-", "-", "-", e.Reason, "-", state})
			continue
		}
		rows = append(rows, append(salvageColumns(e), fmt.Sprint(e.Records), fmt.Sprint(e.Bytes), e.Reason, e.Time.UTC().Format(time.RFC3339), state))
	}
	table(app.output, rows)
}

func salvageColumns(e salvageadmin.Entry) []string {
	return []string{e.ID, fmt.Sprint(e.Broker), e.Label(), e.Offsets().String()}
}

// salvageProgress shows how much of some passes over the entries is done.
func (app *application) salvageProgress(name string, entries []salvageadmin.Entry, passes int64) (advance salvageadmin.Progress, done func()) {
	var read, total int64
	for _, e := range entries {
		total += passes * e.Bytes
	}
	progress := app.countProgress(name + ", MiB read")
	progress.toldAt = time.Now() // short work prints no line
	return func(bytes int64) {
		read += bytes
		progress.set(int(read>>20), int(max(read, total)>>20))
	}, progress.done
}

// heldFailure reports the logs that brokers could not set aside, or is nil.
func heldFailure(held []adminwire.SalvageHeld) error {
	if len(held) == 0 {
		return nil
	}
	return &failure{exitFailed, fmt.Errorf("left out %s: %s", count(len(held), "removed log"), held[0]),
		"remove the cause and repeat the command, or delete the log for good: ringlog salvage drop --execute --id " + held[0].ID}
}

// unreadableSalvage reports the selected records that are missing, evicted or not set aside yet, or is nil.
func unreadableSalvage(l salvageadmin.Listing) error {
	evicted := l.Evicted
	if len(evicted) == 0 || len(l.Held) > 0 {
		return heldFailure(l.Held)
	}
	if at := slices.IndexFunc(evicted, salvageadmin.Entry.IsMissing); at >= 0 {
		e := evicted[at]
		return &failure{exitNotFound, fmt.Errorf("cannot read %d of the selected entries: entry %s (%s) is missing, because its disk is unmounted, replaced or restored, or its broker was removed", len(evicted), e.ID, e.Label()),
			"if you still have that disk, start its node with it and follow ringlog cluster status\nif it is lost for good, acknowledge the loss: ringlog salvage drop --execute --id " + e.ID}
	}
	e := evicted[0]
	return &failure{exitNotFound, fmt.Errorf("the records of %d of the selected entries were evicted, such as %s-%d offsets %s on broker %d", len(evicted), e.Topic, e.Partition, e.Offsets(), e.Broker),
		"see whether another broker has a copy: ringlog salvage list\nthen acknowledge the eviction: ringlog salvage drop --execute --id " + e.ID}
}

func newSalvageDrop(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "drop [TOPIC...]",
		Short: "Delete records that are set aside",
		Long: `Delete salvage entries for good, and acknowledge the evicted ones. This needs
Delete on the topic or Alter on the cluster. It is a dry run unless --execute is
given. A held log, which the broker could not set aside, is deleted only by --id.`,
		Example: "  ringlog salvage drop orders\n  ringlog salvage drop --id 3f9c2a7d81b04e65 --execute",
	}
	execute := command.Flags().Bool("execute", false, "delete; without it nothing is changed")
	var selection salvageSelection
	app.runsOnSalvage(command, &selection, func(ctx context.Context, client *kgo.Client, l salvageadmin.Listing) error {
		report := struct {
			Executed bool                   `json:"executed"`
			Entries  []salvageadmin.Entry   `json:"entries"`
			Missing  []salvageadmin.Missing `json:"missing"`
		}{*execute, []salvageadmin.Entry{}, l.Missing}
		var failures []error
		for _, e := range l.ToDrop(selection.ids) {
			if *execute {
				if err := salvageadmin.Drop(ctx, client, e); err != nil {
					failures = append(failures, fmt.Errorf("dropping entry %s of %s: %w", e.ID, e.Label(), err))
					continue
				}
			}
			report.Entries = append(report.Entries, e)
		}
		printErr := app.print(report, func() {
			if len(report.Entries) == 0 && len(failures) > 0 {
				return
			}
			switch app.printSalvage(report.Entries); {
			case len(report.Entries) == 0:
			case *execute:
				fmt.Fprintln(app.output, "These entries were dropped.")
			default:
				fmt.Fprintln(app.errorOutput, "nothing was changed: to delete these records for good, add --execute")
			}
		})
		return cmp.Or(errors.Join(failures...), printErr, heldFailure(l.Held))
	})
	return command
}
