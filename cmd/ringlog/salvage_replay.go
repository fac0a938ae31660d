package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/salvageadmin"
)

type replayReport struct {
	Executed bool                   `json:"executed"`
	Entries  []salvageadmin.Result  `json:"entries"`
	Warnings []string               `json:"warnings"`
	Missing  []salvageadmin.Missing `json:"missing"`
}

func newSalvageReplay(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "replay [TOPIC...]",
		Short: "Append records that are set aside to their partitions",
		Long: `Produce the records of salvage entries with acks=all, at new offsets. They keep
their key, value, headers and timestamp, and get the header ringlog.salvage.
Aborted transactions are left out. In a compacted topic they overwrite newer
values, so their own topic then needs --allow-overwrite. The command needs Read
and Write on the topic, also on that of --to. It is a dry run unless --execute
is given.

The command first reads the partition and skips the records that are there, so
it can be interrupted and repeated. Do not run it twice at the same time.

A replayed entry raises no alarm. It stays until it is dropped or evicted, and
is replayed again only if --id names it. If you may not drop the entry, it stays
unconfirmed, with a warning, until a user who may has repeated the command.`,
		Example: `  ringlog salvage replay orders
  ringlog salvage replay orders --execute
  ringlog salvage replay --id 3f9c2a7d81b04e65 --to orders-lost --execute`,
	}
	var (
		replay    salvageadmin.Replay
		selection salvageSelection
	)
	flags := command.Flags()
	flags.StringVar(&replay.To, "to", "", "`topic` that receives the records instead of their own")
	flags.StringVar((*string)(&replay.Open), "open-transactions", string(salvageadmin.OpenFail), "`policy` for transactions whose outcome is unknown: fail, skip or replay")
	flags.BoolVar(&replay.AllowDuplicates, "allow-duplicates", false, "do not read the partition to find the records that it has already")
	flags.BoolVar(&replay.Overwrite, "allow-overwrite", false, "replay into a compacted topic although the records overwrite newer values")
	flags.BoolVar(&replay.Execute, "execute", false, "replay; without it nothing is changed")
	command.Args = func(*cobra.Command, []string) error {
		if !slices.Contains([]salvageadmin.OpenPolicy{salvageadmin.OpenFail, salvageadmin.OpenSkip, salvageadmin.OpenReplay}, replay.Open) {
			return usageErrorf("--open-transactions %q is none of fail, skip and replay", replay.Open)
		}
		if flags.Changed("to") && replay.To == "" { // an unset shell variable must not replay into the original topic
			return usageErrorf("--to names no topic")
		}
		return nil
	}
	app.runsOnSalvage(command, &selection, func(ctx context.Context, client *kgo.Client, l salvageadmin.Listing) error {
		l.Entries = l.ToReplay(selection.ids)
		return app.replaySalvage(ctx, client, &replay, l)
	})
	return command
}

func (app *application) replaySalvage(ctx context.Context, client *kgo.Client, replay *salvageadmin.Replay, l salvageadmin.Listing) error {
	report := replayReport{Executed: replay.Execute, Warnings: []string{}, Missing: l.Missing}
	advance, done := app.salvageProgress("replaying", l.Entries, 2)
	toldAt := time.Now()
	replay.Patience, replay.Progress = app.timeout, advance
	replay.Scanned = func(done, total int64) {
		if !app.json && time.Since(toldAt) >= progressLineInterval {
			toldAt = time.Now()
			fmt.Fprintf(app.errorOutput, "checking the partition for duplicates: %d of %d offsets\n", done, total)
		}
	}
	replay.Warn = func(warning string) {
		if report.Warnings = append(report.Warnings, warning); !app.json {
			fmt.Fprintf(app.errorOutput, "warning: %s\n", escapeControls(warning))
		}
	}
	report.Entries = replay.Run(ctx, client, l.Entries)
	done()
	var failures []error
	for _, r := range report.Entries {
		if r.Err != nil {
			failures = append(failures, fmt.Errorf("entry %s of %s-%d: %w", r.ID, r.Topic, r.Partition, r.Err))
		}
	}
	printErr := app.print(report, func() { app.printReplay(report) })
	return cmp.Or(explainSalvage(errors.Join(failures...)), printErr, unreadableSalvage(l))
}

func (app *application) printReplay(report replayReport) {
	if len(report.Entries) == 0 {
		fmt.Fprintln(app.errorOutput, "Found no salvage entries that have yet to be replayed.")
		return
	}
	rows := [][]string{{"ID", "BROKER", "PARTITION", "OFFSETS", "PRODUCED", "DUPLICATES", "ABORTED", "OPEN", "RESULT"}}
	for _, r := range report.Entries {
		result := "replayed"
		if r.Err != nil {
			result = "failed"
		} else if !report.Executed {
			result = "dry run"
		}
		rows = append(rows, append(salvageColumns(r.Entry), known(&r.Produced), known(&r.Duplicates), known(&r.Aborted), known(&r.Open), result))
	}
	if table(app.output, rows); !report.Executed {
		fmt.Fprintln(app.errorOutput, "nothing was changed: to replay, add --execute")
	}
}

// explainSalvage gives the failures of entries an exit code and a hint. It returns nil for nil.
func explainSalvage(err error) error {
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, salvageadmin.ErrCorrupt):
		return &failure{exitDamaged, err, "if another broker has a copy, use that entry; then give up the rest with ringlog salvage drop"}
	case errors.Is(err, salvageadmin.ErrOpenTransactions):
		return &failure{exitFailed, err, "inspect them with ringlog salvage export, then repeat with --open-transactions replay or --open-transactions skip"}
	case errors.Is(err, salvageadmin.ErrUnchecked):
		return &failure{exitFailed, err, "repeat the command when the partition is readable, or skip the check with --allow-duplicates"}
	case errors.Is(err, kerr.InvalidTopicException):
		return &failure{exitRefused, err, "for an internal topic: ringlog salvage export shows the lost offsets, ringlog group reset restores them, and ringlog salvage drop removes the entry"}
	case errors.Is(err, salvageadmin.ErrCompacted):
		return &failure{exitRefused, err, "use ringlog salvage export or --to and write back only the keys that you need, or repeat with --allow-overwrite"}
	case errors.Is(err, kerr.MessageTooLarge):
		return &failure{exitRefused, err, "raise the topic's max.message.bytes, and repeat the command"}
	}
	return err
}
