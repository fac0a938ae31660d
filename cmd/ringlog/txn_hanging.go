package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/salvageadmin"
	"ringlog/admin/txnadmin"
)

func newTxnHanging(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "hanging",
		Short: "List or abort transactions that no coordinator will end",
		Long: `List the transactions that are open in a partition although no coordinator knows them, as after an unclean election or an accepted loss. ` +
			`They block read_committed consumers for good. Their producers may have committed them, so --abort can hide committed records from those consumers; ` +
			`it first copies them to salvage if there is room. Listing needs Describe on the cluster, and aborting needs Alter.`,
		Example: "  ringlog txn hanging\n  ringlog txn hanging --abort",
		Args:    exactly(),
	}
	app.clientFlags(command)
	abort := command.Flags().Bool("abort", false, "abort them")
	yes := command.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		list, err := txnadmin.ListHanging(ctx, client)
		if !app.json && (len(list) > 0 || err == nil) {
			app.printHanging(list)
		}
		if !*abort || len(list) == 0 {
			return errors.Join(app.print(list, func() {}), err)
		}
		if err := app.confirmLoss(command.Context(), *yes, "An abort cannot be undone.", "nothing was aborted"); err != nil {
			return err
		}
		err = errors.Join(err, txnadmin.AbortHanging(command.Context(), client, list))
		defer app.reportCopies(command.Context(), client, list)
		return errors.Join(app.print(list, func() {
			if err == nil {
				fmt.Fprintf(app.output, "Aborted %s.\n", count(len(list), "transaction"))
			}
		}), err)
	})
	return command
}

// reportCopies says which aborted transactions can be replayed, because an abort also succeeds without a copy.
func (app *application) reportCopies(ctx context.Context, client *kgo.Client, list []txnadmin.Hanging) {
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	salvaged, _ := salvageadmin.List(ctx, client) // after a failure, each transaction gets the warning
	copied := 0
	for _, h := range list {
		switch {
		case !h.Aborted || h.FirstOffset < 0: // pending offsets have no records
		case salvaged.HasTransaction(h.Topic, h.Partition, h.FirstOffset):
			copied++
		default:
			fmt.Fprintf(app.errorOutput, "warning: found no copy in salvage of the transaction at offset %d of %s-%d: save it with ringlog consume before compaction or retention removes it\n",
				h.FirstOffset, printable(h.Topic), h.Partition)
		}
	}
	if copied > 0 && !app.json {
		fmt.Fprintf(app.output, "Salvage has the records of %s: see ringlog salvage list.\n", count(copied, "transaction"))
	}
}

func (app *application) printHanging(list []txnadmin.Hanging) {
	if len(list) == 0 {
		fmt.Fprintln(app.output, "No transaction is hanging.")
		return
	}
	rows := [][]string{{"TOPIC", "PARTITION", "LEADER", "PRODUCER", "EPOCH", "FIRST OFFSET"}}
	for _, h := range list {
		first := "-"
		if h.FirstOffset >= 0 {
			first = fmt.Sprint(h.FirstOffset)
		}
		rows = append(rows, []string{h.Topic, fmt.Sprint(h.Partition), fmt.Sprint(h.Broker), fmt.Sprint(h.ProducerID), fmt.Sprint(h.Epoch), first})
	}
	table(app.output, rows)
}
