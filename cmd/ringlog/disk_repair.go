package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"ringlog/internal/base/badblocks"
	"ringlog/server"
)

type diskRepairReport struct {
	Unreadable []badblocks.Range `json:"unreadable"`
	Executed   bool              `json:"executed"`
}

func newDiskRepair(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "repair DIRECTORY",
		Short: "Find and give up the unreadable blocks of a stopped broker",
		Long: `Read all logs and commit journals in the data directory DIRECTORY, and list the
blocks that fail with an I/O error. Rule out a disconnected device first.

With --execute, overwrite those blocks with zeros. They may have held acknowledged
records. The next startup recovers the rest, and keeps intact records that follow
a gap as salvage. Then run cluster status.`,
		Example:           "  ringlog disk repair /var/lib/ringlog\n  ringlog disk repair /var/lib/ringlog --execute",
		Args:              exactly("DIRECTORY"),
		ValidArgsFunction: completeDirectories,
	}
	execute := command.Flags().Bool("execute", false, "overwrite the unreadable blocks with zeros")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		release, err := server.HoldDirectory(arguments[0])
		if err != nil {
			return err
		}
		defer release()
		logs, printed := server.LogsDirectory(arguments[0]), time.Now()
		found, err := badblocks.Find(ctx, logs, func(bytesRead int64) {
			if time.Since(printed) >= 5*time.Second {
				printed = time.Now()
				fmt.Fprintf(command.ErrOrStderr(), "read %d MiB\n", bytesRead>>20)
			}
		})
		if err == nil && *execute {
			err = badblocks.Zero(ctx, logs, found)
		}
		if err != nil {
			return fmt.Errorf("cannot repair %s: %w", logs, err)
		}
		report := diskRepairReport{found, *execute}
		return app.print(report, func() { app.printDiskRepair(report) })
	})
	return command
}

func (app *application) printDiskRepair(report diskRepairReport) {
	if len(report.Unreadable) == 0 {
		fmt.Fprintln(app.output, "All blocks of the logs and commit journals are readable. The metadata was not checked.")
		return
	}
	rows := [][]string{{"FILE", "OFFSET", "UNREADABLE BYTES"}}
	for _, r := range report.Unreadable {
		rows = append(rows, []string{printable(r.File), fmt.Sprint(r.Offset), fmt.Sprint(r.Bytes)})
	}
	table(app.output, rows)
	next := "Nothing was changed. To overwrite them with zeros, add --execute."
	if report.Executed {
		next = "They are now zeros. Start the broker with this release or a later one, because older releases would hide the loss. Then run ringlog cluster status."
	}
	fmt.Fprintf(app.output, "These blocks may have held acknowledged records.\n%s\n", next)
}
