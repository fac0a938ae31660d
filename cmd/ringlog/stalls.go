package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/stalls"
	"ringlog/perf"
)

func newStalls(app *application) *cobra.Command {
	var q stalls.Query
	command := &cobra.Command{
		Use:   "stalls",
		Short: "Show why the slowest produce requests were slow",
		Long: `Show why the slowest produce requests were slow, and what to do about it. Each broker records the requests that exceed its recent p99, ` +
			`if they take 1 ms or more, and all that take 100 ms. It also records its own pauses of 100 ms or more. It keeps them in memory for an hour. Needs Describe on the cluster.`,
		Example: "  ringlog stalls\n  ringlog stalls --since 1m --limit 3",
		Args: cobra.MatchAll(exactly(), func(*cobra.Command, []string) error {
			if q.Window <= 0 || q.Window > stalls.HistoryLength {
				return fmt.Errorf("--since is %v, but must be above 0 and at most 1h", q.Window)
			}
			if q.Limit < 0 || q.Limit > stalls.ListedMax {
				return fmt.Errorf("--limit is %d, but must be from 0 to %d", q.Limit, stalls.ListedMax)
			}
			return nil
		}),
	}
	command.Flags().DurationVar(&q.Window, "since", 15*time.Minute, "how far to look back, up to 1h")
	command.Flags().IntVarP(&q.Limit, "limit", "n", 10, "how many of the longest stalls to list")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		result, err := stalladmin.Gather(ctx, client, q, app.timeout)
		if err != nil {
			return err
		}
		return app.print(result, func() { app.printStalls(result) })
	})
	return command
}

func (app *application) printStalls(r stalladmin.Result) {
	for _, m := range r.Missing {
		fmt.Fprintf(app.output, "Broker %d is not included: %s\n", m.Broker, printable(m.Error))
	}
	if i := slices.IndexFunc(r.Stalls, func(s stalls.Stall) bool { return s.Pause }); i >= 0 {
		fmt.Fprintf(app.output, "Broker %d was paused for %s. Requests that arrived meanwhile waited unread, and their times below omit that wait.\n", r.Stalls[i].Broker, stallTime(r.Stalls[i].Seconds))
	}
	app.printStallCauses(r.Report)
	if len(r.Stalls) > 0 {
		rows := [][]string{{"TIME", "BROKER", "TOOK", "REQUESTS", "PARTITION", "CLIENT", "CAUSES", "BACKGROUND"}}
		for _, s := range r.Stalls {
			partition := "-"
			if s.Topic != "" {
				partition = fmt.Sprintf("%s-%d", s.Topic, s.Partition)
			} else if s.Pause {
				partition = "(pause)"
			}
			rows = append(rows, []string{s.At.Local().Format("15:04:05.000"), fmt.Sprint(s.Broker), stallTime(s.Seconds), fmt.Sprint(s.Requests),
				partition, cmp.Or(printable(s.Client), "-"), s.Summary(), cmp.Or(strings.Join(s.Background, ", "), "-")})
		}
		fmt.Fprintln(app.output)
		table(app.output, rows)
	}
	for _, remedy := range r.Remedies {
		fmt.Fprintf(app.output, "\n%s: %s.\n  %s\n", remedy.Cause, remedy.Meaning, remedy.Advice)
	}
}

func (app *application) printStallCauses(r stalls.Report) {
	if r.SlowRequests == 0 {
		fmt.Fprintf(app.output, "No slow produce requests among about %s.\n", grouped(float64(r.Requests)))
		return
	}
	fmt.Fprintf(app.output, "%s of about %s produce requests were slow, and took %s on average.\n\n",
		grouped(float64(r.SlowRequests)), grouped(float64(r.Requests)), stallTime(r.SlowSeconds/float64(r.SlowRequests)))
	rows := [][]string{{"CAUSE", "BROKER", "SHARE", "TIME"}}
	for _, c := range r.Causes {
		if c.Share >= 0.001 {
			rows = append(rows, []string{c.Cause, fmt.Sprint(c.Broker), fmt.Sprintf("%.1f %%", 100*c.Share), stallTime(c.Seconds)})
		}
	}
	table(app.output, rows)
	if len(r.Background) > 0 {
		fmt.Fprintf(app.output, "\nBackground work at the same time: %s\n", stalls.SummarizeWork(r.Background))
	}
}

func stallTime(seconds float64) string { return micros(int64(seconds * 1e6)) }

// printRunStalls adds the stalls to the report of a benchmark.
func printRunStalls(output io.Writer, r *perf.StallReport) {
	fmt.Fprintf(output, "  %-12s%s in the broker: %s\n", "slowest", count(int(r.SlowRequests), "request"), stalls.Summarize(r.Causes))
	if len(r.Background) > 0 {
		fmt.Fprintf(output, "  %-12sduring %s\n", "", stalls.SummarizeWork(r.Background))
	}
	for _, remedy := range r.Remedies {
		fmt.Fprintf(output, "  %-12s%s: %s\n", "", remedy.Cause, remedy.Advice)
	}
}
