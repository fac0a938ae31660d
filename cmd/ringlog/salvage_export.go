package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/salvageadmin"
	"ringlog/internal/adminwire"
)

func newSalvageExport(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "export [TOPIC...]",
		Short: "Print records that are set aside, as JSON lines",
		Long: `Print the records of salvage entries as consume --json does, for produce
--input json. Records that several followers hold are printed once. This needs
Read on the topic.

Aborted transactions are left out. The field "says" marks the records of open
transactions, and decodes committed group offsets.`,
		Example: "  ringlog salvage export orders > lost.jsonl\n  ringlog salvage export __consumer_offsets | jq -r .says",
	}
	withAborted := command.Flags().Bool("include-aborted", false, "also print the records of aborted transactions")
	app.runsOnSalvage(command, &salvageSelection{}, func(ctx context.Context, client *kgo.Client, l salvageadmin.Listing) error {
		output := bufio.NewWriter(app.output)
		encoder := json.NewEncoder(output)
		encoder.SetEscapeHTML(false)
		advance, done := app.salvageProgress("exporting", l.Entries, 1)
		counts := map[adminwire.SalvageOutcome]int{}
		failures := salvageadmin.Export(ctx, client, l.Entries, salvageadmin.Limits{}, advance, func(e salvageadmin.Entry, r salvageadmin.Record) error {
			if counts[r.Outcome]++; r.Outcome == adminwire.SalvageAborted && !*withAborted {
				return nil
			}
			if err := encoder.Encode(r.Line(e)); err != nil {
				return fmt.Errorf("writing offset %d of entry %s: %w", r.Offset, e.ID, err)
			}
			return nil
		})
		done()
		if aborted := counts[adminwire.SalvageAborted]; aborted > 0 && !*withAborted {
			fmt.Fprintf(app.errorOutput, "left out %s of aborted transactions: see --include-aborted\n", count(aborted, "record"))
		}
		if open := counts[adminwire.SalvageOpen]; open > 0 {
			fmt.Fprintf(app.errorOutput, "warning: printed %s of open transactions, which may have been aborted\n", count(open, "record"))
		}
		if len(l.Entries)+len(l.Evicted) == 0 {
			app.printSalvage(nil)
		}
		return cmp.Or(output.Flush(), explainSalvage(errors.Join(failures...)), unreadableSalvage(l))
	})
	return command
}
