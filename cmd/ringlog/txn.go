package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/txnadmin"
)

func newTxn(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "txn",
		Short: "List, describe and abort transactions",
		Example: `  ringlog txn list
  ringlog txn describe billing-1`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(newTxnList(app), newTxnDescribe(app), newTxnAbort(app), newTxnHanging(app))
	return command
}

func newTxnList(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "list",
		Short: "List open transactions and the groups they block",
		Long: `List open transactions, oldest first. BLOCKS names the groups that read a
partition in which the transaction has records; they wait for it if they use
read_committed.`,
		Example: "  ringlog txn list\n  ringlog txn list --all --json",
		Args:    exactly(),
	}
	app.clientFlags(command)
	all := command.Flags().Bool("all", false, "include transactional ids without an open transaction")
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, _ *kadm.Client) error {
			list, err := txnadmin.List(ctx, client, *all)
			if err != nil {
				return err
			}
			return app.print(list, func() { app.printTransactions(list) })
		})
	})
	return command
}

func newTxnDescribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "describe ID...",
		Short:   "Show the state and partitions of transactions",
		Example: "  ringlog txn describe billing-1",
		Args:    atLeastOne("ID"),
	}
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, ids []string) error {
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, _ *kadm.Client) error {
			list, err := txnadmin.Describe(ctx, client, ids)
			if err != nil {
				return err
			}
			return app.print(list, func() {
				app.printTransactions(list)
				app.printTransactionPartitions(list)
			})
		})
	})
	return command
}

func newTxnAbort(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "abort ID",
		Short: "Abort an open transaction",
		Long: `Abort the open transaction of a transactional id, as its timeout would. Its
records are discarded and its producer cannot commit it.`,
		Example: "  ringlog txn abort billing-1",
		Args:    cobra.MatchAll(atLeastOne("ID"), cobra.ExactArgs(1)),
	}
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, ids []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		aborted, err := txnadmin.Abort(ctx, client, ids[0])
		if err != nil {
			return err
		}
		return app.print(aborted, func() { fmt.Fprintf(app.output, "aborted the transaction of %q\n", aborted.ID) })
	})
	return command
}

func (app *application) printTransactions(list []txnadmin.Transaction) {
	if len(list) == 0 {
		fmt.Fprintln(app.errorOutput, "there are no open transactions")
		return
	}
	duration := func(millis int64) string { return (time.Duration(millis) * time.Millisecond).String() }
	rows := [][]string{{"ID", "STATE", "PRODUCER", "EPOCH", "AGE", "TIMEOUT", "BLOCKS"}}
	for _, t := range list {
		var groups []string
		for _, p := range t.Partitions {
			groups = append(groups, p.Groups...)
		}
		slices.Sort(groups)
		age := "-"
		if t.AgeMillis != nil {
			age = duration(*t.AgeMillis)
		}
		rows = append(rows, []string{t.ID, t.State, fmt.Sprint(t.ProducerID), fmt.Sprint(t.ProducerEpoch), age, duration(int64(t.TimeoutMillis)), strings.Join(slices.Compact(groups), ",")})
	}
	table(app.output, rows)
}

func (app *application) printTransactionPartitions(list []txnadmin.Transaction) {
	rows := [][]string{{"ID", "TOPIC", "PARTITION", "FIRST OFFSET", "BLOCKS"}}
	for _, t := range list {
		for _, p := range t.Partitions {
			rows = append(rows, []string{t.ID, p.Topic, fmt.Sprint(p.Partition), known(p.FirstOffset), strings.Join(p.Groups, ",")})
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(app.output)
		table(app.output, rows)
	}
}
