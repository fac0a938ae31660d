package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/internal/base/seek"
)

type trimFlags struct {
	to          string
	partitions  []int32
	dryRun, yes bool
}

// trimReport shows the start offsets before and after a trim.
type trimReport struct {
	Topic      string             `json:"topic"`
	Executed   bool               `json:"executed"`
	Partitions []trimmedPartition `json:"partitions"`
}

type trimmedPartition struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
}

func newTopicTrim(app *application) *cobra.Command {
	var f trimFlags
	command := &cobra.Command{
		Use:     "trim TOPIC",
		Aliases: []string{"trim-prefix"},
		Short:   "Delete the records before an offset or a time",
		Long: "Delete the records before a position. Asks for confirmation on a terminal.\n\n" +
			"With -N, it keeps an open transaction and all that follows it, and N committed\nrecords before it, because the transaction may abort.\n\n" + positionHelp,
		Example: `  ringlog topic trim orders --to 7d --dry-run
  ringlog topic trim orders --to 1500 --partition 0
  ringlog topic trim orders --to end --yes`,
		Args: exactly("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.StringVarP(&f.to, "to", "o", "", "`position` of the first record to keep (required)")
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "`number` of a partition to trim, all without it; may be repeated")
	flags.BoolVar(&f.dryRun, "dry-run", false, "show the result without deleting anything")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		if f.to == "" {
			return usageErrorf("--to is required: the position of the first record to keep")
		}
		to, err := app.pastPosition("--to", f.to)
		if err != nil {
			return err
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, admin *kadm.Client) error {
			return app.trim(ctx, client, admin, arguments[0], to, f)
		})
	})
	return command
}

// pastPosition rejects a time in the future.
func (app *application) pastPosition(flag, text string) (seek.Position, error) {
	p, err := app.position(flag, text)
	if err == nil && p.InFuture(time.Now()) {
		return p, &failure{exitUsage, fmt.Errorf("%s %s is in the future: it is now %s", flag, text, time.Now().UTC().Format(time.RFC3339)),
			fmt.Sprintf("a time without a zone is UTC; for the end of the log: %s end", flag)}
	}
	return p, err
}

func (app *application) trim(ctx context.Context, client *kgo.Client, admin *kadm.Client, topic string, to seek.Position, f trimFlags) error {
	start, isolation := seek.Position{Kind: seek.Beginning}, readUncommitted
	if to.Kind == seek.Last { // the records of an open transaction do not count, because it may abort
		isolation = readCommitted
	}
	spans, err := resolveSpans(ctx, admin, topic, f.partitions, start, to, isolation)
	if err != nil {
		return err
	}
	if err := app.countBack(ctx, kafkaWalker(client, readCommitted), topic, spans, start, to, func(s *span) int64 { return s.stableEnd }); err != nil {
		return err
	}
	report := trimReport{Topic: topic}
	var records int64
	trimmed := map[int32]queueadmin.TrimmedRange{}
	for _, partition := range slices.Sorted(maps.Keys(spans)) {
		s := spans[partition]
		if to.Kind == seek.Offset && s.end > s.logEnd {
			return &failure{exitNotFound, fmt.Errorf("partition %d of topic %q ends at offset %d, before %d", partition, topic, s.logEnd, s.end),
				"nothing was deleted; to delete all records: --to end"}
		}
		if to.Kind == seek.Last && s.stableEnd < s.logEnd {
			fmt.Fprintf(app.errorOutput, "note: in partition %d, -%d counts back from the open transaction at offset %d, because it may abort; all later records are kept too\n",
				partition, to.Number, s.stableEnd)
		}
		report.Partitions = append(report.Partitions, trimmedPartition{partition, s.next, max(s.next, s.end)})
		records += max(s.end-s.next, 0)
		trimmed[partition] = queueadmin.TrimmedRange{From: s.next, To: s.end}
	}
	if warning := queueadmin.WarnOfTrim(ctx, client, topic, trimmed); warning != "" {
		fmt.Fprintln(app.errorOutput, "warning:", warning)
	}
	if f.dryRun {
		fmt.Fprintln(app.errorOutput, "dry run: nothing was deleted")
		return app.printTrim(report)
	}
	if app.interactive && !f.yes && records > 0 {
		fmt.Fprintf(app.errorOutput, "This permanently deletes up to %s of %s.", countRecords(records), topic)
		if err := app.goOn(ctx, "nothing was deleted"); err != nil {
			return err
		}
	}
	if err = report.execute(ctx, admin); !report.Executed {
		return err
	}
	fmt.Fprint(app.errorOutput, holdNotice(ctx, client, topic))
	return errors.Join(err, app.printTrim(report))
}

// execute deletes the records. A partition that fails is reported with its old start offset.
func (r *trimReport) execute(ctx context.Context, admin *kadm.Client) error {
	var offsets kadm.Offsets
	for _, p := range r.Partitions {
		offsets.AddOffset(r.Topic, p.Partition, p.To, -1)
	}
	responses, err := admin.DeleteRecords(ctx, offsets)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		p.To = p.From
		if response, ok := responses.Lookup(r.Topic, p.Partition); ok && response.Err == nil {
			p.To, r.Executed = response.LowWatermark, true
		} else if ok && err == nil {
			err = fmt.Errorf("trimming %s, partition %d: %w", r.Topic, p.Partition, response.Err)
		}
	}
	return err
}

func (app *application) printTrim(report trimReport) error {
	return app.print(report, func() {
		rows := [][]string{{"PARTITION", "OLD-START", "NEW-START"}}
		for _, p := range report.Partitions {
			rows = append(rows, []string{fmt.Sprint(p.Partition), fmt.Sprint(p.From), fmt.Sprint(p.To)})
		}
		table(app.output, rows)
	})
}
