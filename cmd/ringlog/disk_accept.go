package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ringlog/server"
)

func newDiskAccept(app *application) *cobra.Command {
	var logEnds bool
	command := &cobra.Command{
		Use:   "accept DIRECTORY",
		Short: "Serve a restored disk's outdated copies of logs",
		Long: `Run this on the broker's host if cluster status reports logs that stay offline
because DIRECTORY is an older copy of the disk, because they last lived on a disk
that was given up, or because a disk is missing and the broker cannot rule out
that DIRECTORY was restored. Run it also to use a disk that stays offline because
the broker has rejected it as an older copy, or as a copy that may be older.

From its next startup the broker serves the copies in DIRECTORY. If they are
outdated, the newer records are lost, and their offsets are used again. Logs
that are known to be on a missing disk stay offline.
To cancel, delete the file ringlog.accept in the directory.

With --log-ends it serves instead the logs that status reports as logs-unproven,
without the records that only the missing or damaged commit journal had.
To cancel that, delete logs/accept-log-ends.`,
		Example:           "  ringlog disk accept /mnt/disk1",
		Args:              exactly("DIRECTORY"),
		ValidArgsFunction: completeDirectories,
		RunE: app.runs(func(_ context.Context, arguments []string) error {
			accept := server.AcceptDiskCopies
			if logEnds {
				accept = server.AcceptLogEnds
			}
			if err := accept(arguments[0]); err != nil {
				return err
			}
			return app.print(map[string]string{"marked": arguments[0]}, func() {
				fmt.Fprintf(app.output, "From its next startup the broker serves the copies in %s. If they are outdated, the newer records are lost.\n", arguments[0])
			})
		}),
	}
	command.Flags().BoolVar(&logEnds, "log-ends", false, "serve the logs whose last records may have been in a missing or damaged commit journal")
	return command
}
