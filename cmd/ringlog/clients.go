package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clientadmin"
	"ringlog/broker/clientmetrics"
)

func newClients(app *application) *cobra.Command {
	var (
		filter string
		limit  uint
	)
	command := &cobra.Command{
		Use:   "clients",
		Short: "List clients and show where producers are slow",
		Long: `List the connected Kafka and native clients, and show whether a producer is slow in the client, the network or the broker. ` +
			`QUEUE, RETRIES and REQUEST come from Kafka clients and need a subscription. Needs DescribeConfigs on the cluster.`,
		Example: "  ringlog clients subscribe\n  ringlog clients\n  ringlog clients --filter checkout --json",
		Args:    cobra.NoArgs,
	}
	command.Flags().StringVar(&filter, "filter", "", "only clients with this `text` in their id, principal, host or software")
	command.Flags().UintVarP(&limit, "limit", "n", 50, "how many clients the table shows, slowest first; 0 and --json show all")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		result, err := clientadmin.Gather(ctx, client, filter, app.timeout)
		if err != nil {
			return err
		}
		return app.print(result, func() {
			app.printClients(result.Clients, limit)
			app.printClientNotes(result)
		})
	})
	command.AddCommand(newClientsSubscribe(app), newClientsUnsubscribe(app))
	return command
}

func (app *application) printClients(all []clientmetrics.Client, limit uint) {
	if len(all) == 0 {
		fmt.Fprintln(app.output, "No client matches.")
		return
	}
	clients := all
	if limit > 0 && limit < uint(len(all)) {
		clients = all[:limit]
	}
	rows := [][]string{{"CLIENT", "USER", "HOST", "SOFTWARE", "ROLE", "BATCH", "QUEUE", "RETRIES", "REQUEST", "IN BROKER", "VERDICT"}}
	for _, c := range clients {
		rows = append(rows, clientRow(c))
	}
	table(app.output, rows)
	if more := len(all) - len(clients); more > 0 {
		fmt.Fprintf(app.output, "and %d more; use --limit or --filter\n", more)
	}
	for _, c := range clients {
		if c.Verdict.Reason != "" {
			fmt.Fprintf(app.output, "\n%s at %s:\n  %s\n", printable(c.ClientID), printable(c.Host), c.Verdict.Reason)
		}
	}
}

func clientRow(c clientmetrics.Client) []string {
	figure := func(format string, value *float64, scale float64) string {
		if value == nil {
			return ""
		}
		return fmt.Sprintf(format, *value*scale)
	}
	f := c.Figures()
	row := []string{c.ClientID, strings.TrimPrefix(c.Principal, "User:"), c.Host, strings.TrimSpace(c.Software + " " + c.Version), f.Role,
		figure("%.0f B", f.BatchBytes, 1), figure("%.1f ms", f.QueueSeconds, 1000), figure("%.1f/s", f.RetryRate, 1),
		figure("%.1f ms", f.RequestSeconds, 1000), figure("%.1f ms", f.BrokerSeconds, 1000), ""}
	if c.Verdict.Place != clientmetrics.Unknown {
		row[len(row)-1] = string(c.Verdict.Place)
	}
	for i := range row {
		row[i] = printable(cmp.Or(row[i], "-"))
	}
	return row
}

func (app *application) printClientNotes(r clientadmin.Result) {
	for _, m := range r.Missing {
		fmt.Fprintf(app.output, "\nBroker %d is not included: %s\n", m.Broker, printable(m.Error))
	}
	if r.LeftOut > 0 {
		fmt.Fprintf(app.output, "\nThe brokers left out %s; use --filter.\n", count(r.LeftOut, "connection"))
	}
	switch {
	case len(r.Subscriptions) == 0:
		fmt.Fprintln(app.output, "\nThere is no subscription, so clients push no metrics. To add one: ringlog clients subscribe")
	case len(r.Clients) > 0 && !slices.ContainsFunc(r.Clients, func(c clientmetrics.Client) bool { return c.Reported != nil }):
		fmt.Fprintf(app.output, "\nNone of these clients has pushed metrics yet. Running clients notice a subscription within 5 minutes.\nSubscriptions: %s\n",
			printable(strings.Join(r.Subscriptions, ", ")))
	}
}

// subscriptionTarget adds the flag that names a subscription.
func subscriptionTarget(command *cobra.Command) *configTarget {
	target := &configTarget{kind: kmsg.ConfigResourceTypeClientMetrics}
	command.Flags().StringVar(&target.name, "name", "ringlog", "name of the subscription")
	return target
}

func newClientsSubscribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "subscribe",
		Short:   "Ask clients to push the metrics that ringlog clients shows",
		Example: "  ringlog clients subscribe\n  ringlog clients subscribe --name checkout --match 'client_id=checkout-.*' --interval 5s",
		Args:    exactly(),
	}
	target := subscriptionTarget(command)
	interval := command.Flags().Duration("interval", time.Minute, "time between pushes")
	match := command.Flags().StringArray("match", nil, "only clients that meet this `selector=pattern`; may be repeated")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		outcome, err := app.alterConfigs(ctx, *target, []kadm.AlterConfig{
			{Name: "metrics", Value: new(strings.Join(clientmetrics.Names(), ","))},
			{Name: "interval.ms", Value: new(fmt.Sprint(interval.Milliseconds()))},
			{Name: "match", Value: new(strings.Join(*match, ","))},
		}, false)
		if err != nil {
			return err
		}
		return app.print(outcome, func() {
			fmt.Fprintf(app.output, "Stored %s. Running clients notice it within 5 minutes.\n", target)
		})
	})
	return command
}

func newClientsUnsubscribe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "unsubscribe",
		Short:   "Delete a client metrics subscription",
		Example: "  ringlog clients unsubscribe\n  ringlog clients unsubscribe --name checkout",
		Args:    exactly(),
	}
	target := subscriptionTarget(command)
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		settings, err := app.describe(ctx, *target, nil)
		if err != nil {
			return err
		}
		var changes []kadm.AlterConfig
		exists := false
		for _, s := range settings {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: s.Name})
			exists = exists || !strings.EqualFold(s.Source, kmsg.ConfigSourceDefaultConfig.String())
		}
		if !exists {
			return &failure{exitNotFound, fmt.Errorf("there is no %s", target), "list the names: ringlog clients --json | jq .subscriptions"}
		}
		outcome, err := app.alterConfigs(ctx, *target, changes, false)
		if err != nil {
			return err
		}
		return app.print(outcome, func() { fmt.Fprintf(app.output, "Deleted %s.\n", target) })
	})
	return command
}
