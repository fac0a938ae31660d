package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/record"
)

func newTierHeld(app *application) *cobra.Command {
	return &cobra.Command{
		Use:   "held",
		Short: "Show which objects are exempt from deletion, and why",
		Long: `A takeover, or the start of a copied cluster, holds the objects that the store has
at that time: retention and topic deletion do not erase them. After a reboot or
an upgrade, the hold ends by itself. The command also lists the held segments with
records that no topic serves.`,
		Example: "  ringlog tier held",
		Args:    exactly(),
		RunE: app.runs(func(ctx context.Context, _ []string) error {
			held, err := askTier[tier.Held](ctx, app, "tier-held", nil)
			if err != nil {
				return err
			}
			return app.print(held, func() { app.printHeld(held) })
		}),
	}
}

func (app *application) printHeld(held tier.Held) {
	if len(held.Reasons) == 0 {
		fmt.Fprintln(app.output, "No objects are held.")
		return
	}
	fmt.Fprintf(app.output, "Objects in %s are held because of: %s.\n", escapeControls(held.URL), escapeControls(strings.Join(held.Reasons, ", ")))
	if !held.DelayedUntil.IsZero() {
		fmt.Fprintf(app.output, "The hold because of a restart ends by itself at %s.\n", held.DelayedUntil.Format(time.RFC3339))
	}
	if held.Error != "" {
		fmt.Fprintf(app.output, "Nothing is deleted, because a hold cannot be read: %s\n", escapeControls(held.Error))
	}
	if len(held.Segments) == 0 {
		return
	}
	fmt.Fprintln(app.output, "No topic serves the records of these segments; ringlog tier export prints them.")
	rows := [][]string{{"TOPIC", "PARTITION", "FIRST OFFSET", "REASON"}}
	for _, s := range held.Segments {
		rows = append(rows, []string{printable(s.Topic), fmt.Sprint(s.Partition), fmt.Sprint(s.FirstOffset), printable(s.Reason)})
	}
	table(app.output, rows)
}

func newTierExport(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "export [TOPIC...]",
		Short: "Print the records of held segments that no topic serves",
		Long: `Print the segments that ringlog tier held lists as JSON lines, like consume --json,
without aborted transactions. The first ones may repeat records that the topic
has; skip those with --from.

The command reads the store itself, so it needs the store's credentials or its
directory. It goes on after a corrupt segment, and then fails.`,
		Example: "  ringlog tier export orders | ringlog produce orders --input json --keep-partitions",
	}
	flags := command.Flags()
	url := flags.String("remote-url", "", "`location` of the store, if it differs from the broker's ringlog.remote.url")
	credentials := flags.String("remote-credentials", "env", "`source` of the S3 credentials: env, file or iam")
	clusterID := flags.String("cluster-id", "", "print all segments of this former cluster `id` instead")
	partition := flags.Int32("partition", -1, "export only this `partition`")
	from := flags.Int64("from", 0, "skip records below this `offset`")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		held, err := askTier[tier.Held](ctx, app, "tier-held", nil)
		if err != nil {
			return err
		}
		store, err := objstore.Open(objstore.Config{URL: cmp.Or(*url, held.URL), Endpoint: held.Endpoint, Region: held.Region, Credentials: *credentials})
		if err != nil {
			return err
		}
		hint := "is set aside; see ringlog tier held"
		if *clusterID != "" {
			if held, err = segmentsOfCluster(ctx, store, *clusterID); err != nil {
				return err
			}
			hint = "is stored under that cluster id; name a topic by its id, or name none"
		}
		held.Segments = slices.DeleteFunc(held.Segments, func(s tier.HeldSegment) bool { return *partition >= 0 && *partition != s.Partition })
		for _, topic := range topics {
			if !slices.ContainsFunc(held.Segments, func(s tier.HeldSegment) bool { return s.Topic == topic }) {
				return fmt.Errorf("no segment of the selected partitions of topic %q %s", topic, hint)
			}
		}
		var failures []error
		if held.Error != "" {
			failures = append(failures, fmt.Errorf("a hold cannot be read: %s", held.Error))
		}
		output := bufio.NewWriter(app.output)
		for _, s := range held.Segments {
			if len(topics) == 0 || slices.Contains(topics, s.Topic) {
				failures = append(failures, tier.ExportSegment(ctx, store, s.Key, func(batch record.Batch) error { return exportBatch(output, s, batch, *from) }))
			}
			if err := cmp.Or(output.Flush(), ctx.Err()); err != nil {
				return err
			}
		}
		return errors.Join(failures...)
	})
	return command
}

// segmentsOfCluster stands in for the holds of a cluster that no longer exists.
func segmentsOfCluster(ctx context.Context, store objstore.Store, id string) (held tier.Held, err error) {
	if held.Segments, err = tier.SegmentsOf(ctx, store, id); err == nil && len(held.Segments) == 0 {
		err = fmt.Errorf("the store has no segments under cluster id %q; its top-level directories are the ids", id)
	}
	return held, err
}

func exportBatch(output *bufio.Writer, s tier.HeldSegment, batch record.Batch, from int64) error {
	encoder, label := json.NewEncoder(output), fmt.Sprintf("%s-%d", s.Topic, s.Partition)
	encoder.SetEscapeHTML(false)
	reader := record.Reader{DecompressedBytesMax: record.DecompressedBytesLimit}
	reader.Reset(batch)
	defer reader.Close()
	for reader.Next() {
		if r := reader.Record(); r.Offset >= max(from, s.FirstOffset) {
			if err := encoder.Encode(recordToJSON(label, batch, r)); err != nil {
				return err
			}
		}
	}
	return reader.Err()
}

func newTierRelease(app *application) *cobra.Command {
	const effect = `Segments that no topic serves are deleted for good, and so is what retention or
topic deletion has removed. Any other copy of the cluster loses those records.`
	command := &cobra.Command{
		Use:     "release",
		Short:   "Let this cluster delete the held objects that it does not use",
		Long:    "End the holds that ringlog tier held shows.\n\n" + effect,
		Example: "  ringlog tier release --execute",
		Args:    exactly(),
	}
	execute := command.Flags().Bool("execute", false, "release the objects; without it, only say what that does")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		if !*execute {
			return app.print(map[string]bool{"released": false}, func() {
				fmt.Fprintln(app.output, effect+"\nNothing was changed. Check ringlog tier held, then add --execute.")
			})
		}
		if err := app.requestOfStore(ctx, command, tier.ReleaseHolds); err != nil {
			return fmt.Errorf("cannot release the held objects: %w", err)
		}
		return app.print(map[string]bool{"released": true}, func() { fmt.Fprintln(app.output, "No objects are held any more.") })
	})
	return command
}
