package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/traffic"
)

func newTopicHot(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "hot TOPIC",
		Short: "Find skewed partitions and their most frequent keys",
		Example: `  ringlog topic hot orders
  ringlog topic hot orders --window 10s`,
		Args: exactly("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	window := flags.Duration("window", 0, "count the records produced during this time instead of all retained ones")
	top := flags.Int("limit", 5, "`number` of partitions to show, at most 100")
	sample := flags.Int64("sample", 5000, "`number` of newest records to read from each, at most 100000")
	command.RunE = app.runs(func(ctx context.Context, topics []string) error {
		if *window < 0 || *top < 1 || *top > 100 || *sample < 1 || *sample > 100_000 {
			return usageErrorf("--limit must be 1 to 100, --sample 1 to 100000, and --window not negative")
		}
		client, err := app.connect(ctx, kgo.KeepControlRecords())
		if err != nil {
			return err
		}
		defer client.Close()
		if _, err := partitionsOf(ctx, kadm.NewClient(client), topics[0]); err != nil {
			return err
		}
		if *window > 0 {
			fmt.Fprintf(app.errorOutput, "observing for %s\n", *window)
		}
		skew, err := traffic.Observer{Client: client, Window: *window}.Skew(ctx, topics[0], *top, *sample)
		if err != nil {
			return err
		}
		return app.print(skew, func() { app.printSkew(skew) })
	})
	return command
}

func (app *application) printSkew(skew traffic.Skew) {
	if skew.Records == 0 {
		fmt.Fprintln(app.output, "no records to compare")
		return
	}
	rows := [][]string{{"PARTITION", "RECORDS", "TO AVERAGE", "TOP KEYS IN SAMPLE"}}
	var hot []int32
	for _, p := range skew.Partitions {
		var keys []string
		for _, key := range p.Keys {
			keys = append(keys, fmt.Sprintf("%s (%d%%)", printable(key.Key), 100*key.Records/p.Sampled))
		}
		rows = append(rows, []string{fmt.Sprint(p.Partition), fmt.Sprint(p.Records), fmt.Sprintf("%.2fx", p.Ratio), strings.Join(keys, ", ")})
		if p.Hot {
			hot = append(hot, p.Partition)
		}
	}
	table(app.output, rows)
	if len(hot) == 0 {
		fmt.Fprintln(app.output, "\nno hot partition")
		return
	}
	fmt.Fprintf(app.output, "\nhot partitions: %s\nA dominant key that needs no ordering can be split: key#0 to key#7.\n", joinNumbers(hot))
}
