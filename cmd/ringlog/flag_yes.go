package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// unpromptedCommands can delete or overwrite data, offsets, access or membership, and do not ask for confirmation.
var unpromptedCommands = []string{
	"clients unsubscribe",
	"cluster decommission", "cluster elect", "cluster expiry resume", "cluster logs adopt", "cluster move",
	"cluster upgrade finalize", "cluster voters remove", "cluster voters replace",
	"disk accept", "disk drain", "disk identify", "disk move", "disk repair", "disk replace",
	"group reset",
	"mirror delete", "mirror failover", "mirror promote", "mirror resync",
	"queue reset", "quota delete", "salvage drop", "salvage replay",
	"tier release", "tier take", "token expire", "txn abort", "user create",
}

// acceptYes lets scripts pass --yes to every destructive command. Nothing reads the flags that it adds, so they
// cannot stand in for --execute or for consent to a loss, such as --discard.
func acceptYes(root *cobra.Command) {
	everyCommand(root, func(command *cobra.Command) {
		if slices.Contains(unpromptedCommands, subcommandPath(command)) {
			command.Flags().BoolP("yes", "y", false, "no effect: this command does not ask for confirmation")
		}
	})
}
