package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/broker/tier"
)

const tierRequestTimeout = 30 * time.Second

func newTier(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "tier",
		Short:   "Inspect and verify tiered storage",
		Example: "  ringlog tier status\n  ringlog tier verify orders",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(&cobra.Command{
		Use:     "status [TOPIC...]",
		Short:   "Show what is remote, local and waiting for upload",
		Example: "  ringlog tier status orders",
		RunE:    app.runs(app.tierStatus),
	}, &cobra.Command{
		Use:   "verify [TOPIC...]",
		Short: "Check remote segments for gaps and corruption",
		Long: `Have the broker download and check every remote segment of the given topics, or
of all. The command fails on a gap, on a corrupt or missing object, and if a
replica's store does not match the metadata. It also counts orphans: unused
objects that the leader has yet to delete. It warns if the bucket's lifecycle
rules never erase deleted objects, or expire or archive current ones.`,
		Example: "  ringlog tier verify orders",
		RunE:    app.runs(app.tierVerify),
	}, newTierHeld(app), newTierExport(app))
	for _, sub := range command.Commands() {
		app.securityFlags(sub)
		app.adminFlag(sub)
		sub.Flag("admin").Usage = "`address` of any broker's admin API, or set RINGLOG_ADMIN"
		run := sub.RunE
		sub.RunE = func(command *cobra.Command, arguments []string) error {
			if !command.Flags().Changed("admin") && app.variable("RINGLOG_BROKERS") != "" {
				if err := app.checkSameCluster(command.Context()); err != nil {
					return err
				}
			}
			return run(command, arguments)
		}
	}
	command.AddCommand(newTierTake(app), newTierRelease(app))
	return command
}

// checkSameCluster fails if the admin address and RINGLOG_BROKERS lead to different clusters. Otherwise tier held
// would describe one of them, and tier release would delete the objects of the other. An address that does not respond
// proves nothing.
func (app *application) checkSameCluster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	var broker struct {
		Cluster string `json:"cluster"`
	}
	if app.askAdmin(ctx, "broker", nil, &broker) != nil {
		return nil
	}
	var metadata kadm.Metadata
	err := app.withAdmin(ctx, func(admin *kadm.Client) (err error) {
		metadata, err = admin.BrokerMetadata(ctx)
		return err
	})
	if err != nil || broker.Cluster == "" || metadata.Cluster == broker.Cluster {
		return nil
	}
	return &failure{exitUsage, fmt.Errorf("the admin address %s and RINGLOG_BROKERS=%s belong to different clusters", app.admin, app.brokers),
		"choose the cluster with --admin, or set RINGLOG_ADMIN"}
}

func newTierTake(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "take",
		Short: "Make the configured store this cluster's, after a restore, move or loss",
		Long: `Claim the store at ringlog.remote.url although it does not match the metadata:
the cluster was restored or recovered, or the store was restored, copied or
replaced. Do not use it for a store that is only unmounted.

Any other copy of the cluster stops tiering. The objects that it may need, and
those that this cluster's metadata lacks, are kept until ringlog tier release.
The command changes nothing if the store lacks committed records, unless
--accept-loss is given.`,
		Example: "  ringlog tier take\n  ringlog tier take --accept-loss",
		Args:    exactly(),
	}
	acceptLoss := command.Flags().Bool("accept-loss", false, "drop the remote records that the store lacks, and upload again those that are still local")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		mode := tier.TakeIfComplete
		if *acceptLoss {
			mode = tier.TakeAcceptingLoss
		}
		if err := app.requestOfStore(ctx, command, mode); err != nil {
			return fmt.Errorf("cannot take the store: %w", err)
		}
		return app.print(map[string]bool{"taken": true}, func() {
			fmt.Fprintln(app.output, "This cluster now owns the store. ringlog tier held shows which objects it keeps for other copies.")
		})
	})
	return command
}

// requestOfStore sends a value of tier.TakeoverConfig. The broker responds when it has carried out the request.
func (app *application) requestOfStore(ctx context.Context, command *cobra.Command, value string) error {
	if !command.Flag("timeout").Changed {
		app.timeout = time.Minute
	}
	return app.withAdmin(ctx, func(admin *kadm.Client) error {
		responses, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: tier.TakeoverConfig, Value: &value}})
		if err == nil {
			_, err = responses.On("", func(r *kadm.AlterConfigsResponse) error { return brokerError(r.Err, r.ErrMessage) })
		}
		return err
	})
}

func askTier[T any](ctx context.Context, app *application, resource string, query url.Values) (response T, err error) {
	ctx, cancel := context.WithTimeout(ctx, tierRequestTimeout)
	defer cancel()
	if err := app.askAdmin(ctx, resource, query, &response); err != nil {
		return response, fmt.Errorf("admin API (--admin): %v", err)
	}
	return response, nil
}

// tieredPartitions returns the partitions of the given topics, or of all tiered ones.
func (app *application) tieredPartitions(ctx context.Context, topics []string) ([]tier.Status, error) {
	all := []tier.Status{}
	for after, more := "", true; more; more = after != "" {
		page, err := askTier[tier.StatusPage](ctx, app, "tier", url.Values{"after": {after}})
		if err != nil {
			return nil, err
		}
		if all, after = append(all, page.Partitions...), page.Next; after == "" && len(all) == 0 && page.StoreMismatch != "" {
			return nil, fmt.Errorf("no topic has remote.storage.enable=true; %s", escapeControls(page.StoreMismatch))
		}
	}
	for _, topic := range topics {
		if !slices.ContainsFunc(all, func(s tier.Status) bool { return s.Topic == topic }) {
			return nil, fmt.Errorf("no topic %q with remote.storage.enable=true", topic)
		}
	}
	if len(all) == 0 {
		fmt.Fprintln(app.errorOutput, "No topic has remote.storage.enable=true.")
	}
	return slices.DeleteFunc(all, func(s tier.Status) bool { return len(topics) > 0 && !slices.Contains(topics, s.Topic) }), nil
}

func (app *application) tierStatus(ctx context.Context, topics []string) error {
	partitions, err := app.tieredPartitions(ctx, topics)
	if err != nil {
		return err
	}
	return app.print(partitions, func() {
		rows := [][]string{{"TOPIC", "PARTITION", "REMOTE START", "REMOTE END", "SEGMENTS", "REMOTE BYTES", "LOCAL START", "LOCAL BYTES", "BACKLOG BYTES", "STATE"}}
		for _, p := range partitions {
			row := []string{printable(p.Topic)}
			for _, n := range []int64{int64(p.Partition), p.RemoteStart, p.RemoteEnd, p.RemoteSegments, p.RemoteBytes, p.LocalStart, p.LocalBytes, p.BacklogBytes} {
				row = append(row, fmt.Sprint(n))
			}
			rows = append(rows, append(row, escapeControls(cmp.Or(strings.Join(p.StoreMismatch, "; "), p.Error, "ok"))))
		}
		table(app.output, rows)
	})
}

type verifiedPartition struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Bytes     int64    `json:"bytes"`
	Orphans   int      `json:"orphans"`
	Problems  []string `json:"problems"`
	// Warnings concern the whole store, and only the last partition has them.
	Warnings []string `json:"warnings,omitempty"`
}

func (app *application) tierVerify(ctx context.Context, topics []string) error {
	partitions, err := app.tieredPartitions(ctx, topics)
	if err != nil {
		return err
	}
	results, err := app.verifyPartitions(ctx, partitions)
	if err != nil {
		return err
	}
	err = app.print(results, func() {
		for _, r := range results {
			fmt.Fprintf(app.output, "%s-%d: %d bytes checked, %s, %s\n", printable(r.Topic), r.Partition, r.Bytes, count(len(r.Problems), "problem"), count(r.Orphans, "orphan"))
			for _, problem := range r.Problems {
				fmt.Fprintf(app.output, "  %s\n", escapeControls(problem))
			}
			for _, warning := range r.Warnings {
				fmt.Fprintf(app.output, "warning: %s\n", escapeControls(warning))
			}
		}
	})
	if err == nil && slices.ContainsFunc(results, func(r verifiedPartition) bool { return len(r.Problems) > 0 }) {
		return errors.New("tiered storage has corrupt or missing data, or does not match the metadata")
	}
	return err
}

func (app *application) verifyPartitions(ctx context.Context, partitions []tier.Status) (results []verifiedPartition, err error) {
	var done, total int64
	for _, p := range partitions {
		total += p.RemoteBytes
	}
	progress := app.bytesProgress("verifying")
	defer progress.done()
	results = []verifiedPartition{}
	for i, p := range partitions {
		result := verifiedPartition{Topic: p.Topic, Partition: p.Partition, Problems: append([]string{}, p.StoreMismatch...)}
		for page := (tier.Verification{}); !page.Done; {
			query := url.Values{"topic": {p.Topic}, "partition": {fmt.Sprint(p.Partition)}, "offset": {fmt.Sprint(page.Next)}}
			query.Set("warnings", fmt.Sprint(i == len(partitions)-1))
			if page, err = askTier[tier.Verification](ctx, app, "tier-verify", query); err != nil {
				return nil, err
			}
			result.Bytes, result.Orphans, result.Problems = result.Bytes+page.Bytes, page.Orphans, append(result.Problems, page.Problems...)
			result.Warnings = page.Warnings
			done += page.Bytes
			progress.set(done, max(done, total))
		}
		results = append(results, result)
	}
	return results, nil
}
