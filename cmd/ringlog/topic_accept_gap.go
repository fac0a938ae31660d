package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/gaps"
	"ringlog/internal/adminwire"
)

// gapReport shows what `topic accept-gap` gives up.
type gapReport struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Executed    bool   `json:"executed"`
	LostOffsets int64  `json:"lost_offsets"`
	adminwire.Gaps
}

func newTopicAcceptGap(app *application) *cobra.Command {
	var (
		request adminwire.GapRequest
		offsets string
		wait    time.Duration
		yes     bool
	)
	command := &cobra.Command{
		Use:   "accept-gap TOPIC",
		Short: "Give up corrupt or missing records that no copy has",
		Long: "Give up the offsets of a partition that neither a replica nor tiered storage can supply, so that consumers and\n" +
			"followers can pass them. All other records are kept. It fails while a replica is down. A transaction whose outcome\n" +
			"was known only from those offsets is aborted, and in a compacted topic an older value of a key may apply again.",
		Example: `  ringlog topic accept-gap orders --partition 0 --dry-run
  ringlog topic accept-gap orders --partition 0 --offsets 2100-2199 --yes`,
		Args: exactly("TOPIC"),
	}
	app.clientFlags(command)
	flags := command.Flags()
	flags.Int32VarP(&request.Partition, "partition", "p", 0, "`number` of the partition (required)")
	flags.StringVar(&offsets, "offsets", "", "fail if anything outside this `list` is lost, such as 100-199,250")
	flags.BoolVar(&request.DryRun, "dry-run", false, "show what is lost without giving it up")
	flags.DurationVar(&wait, "give-up-after", 10*time.Minute, "how long the leader may take; it reads a log that has transactions")
	flags.BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.RunE = app.runs(func(ctx context.Context, arguments []string) (err error) {
		if !flags.Changed("partition") {
			return usageErrorf("--partition is required; ringlog cluster status names the partitions with lost records")
		}
		if wait <= 0 {
			return usageErrorf("--give-up-after %s must be positive", wait)
		}
		if request.Topic = arguments[0]; flags.Changed("offsets") {
			if request.Within, err = adminwire.ParseSpans(offsets); err != nil {
				return usageErrorf("--offsets: %v", err)
			}
		}
		return app.withClientAndAdmin(ctx, func(client *kgo.Client, _ *kadm.Client) error { return app.acceptGap(ctx, client, request, wait, yes) })
	})
	return command
}

func (app *application) acceptGap(ctx context.Context, client *kgo.Client, request adminwire.GapRequest, wait time.Duration, yes bool) error {
	if !yes && !request.DryRun {
		preview := request
		preview.DryRun = true
		found, err := gaps.Accept(ctx, client, preview, wait)
		if err != nil {
			return err
		}
		if len(found.Lost) == 0 {
			return app.printGaps(preview, found)
		}
		warning := fmt.Sprintf("This permanently gives up %s.%s", describeGaps(request, found), describeEffects(found))
		if err := app.confirmLoss(ctx, false, warning, fmt.Sprintf("offsets %s were not given up", found.Lost)); err != nil {
			return err
		}
		request.Within = found.Lost
	}
	found, err := gaps.Accept(ctx, client, request, wait)
	if err != nil {
		return err
	}
	return app.printGaps(request, found)
}

func describeGaps(r adminwire.GapRequest, found adminwire.Gaps) string {
	return fmt.Sprintf("%s of %s-%d: %s", count(int(found.Lost.Count()), "offset"), r.Topic, r.Partition, found.Lost)
}

func describeEffects(found adminwire.Gaps) (text string) {
	if unusable := found.Unusable.String(); unusable != "" {
		text = "\n" + unusable + "."
	}
	for _, a := range found.Aborted {
		text += fmt.Sprintf("\nThe outcome of producer %d's transaction at offsets %s is unknown, so it counts as aborted.", a.ProducerID, adminwire.Spans{a.Span})
	}
	for _, broker := range found.Refilling {
		text += fmt.Sprintf("\nThe replica on broker %d is incomplete until it has copied the leader's log.", broker)
	}
	if len(found.Refilling) > 0 {
		text += "\nWrites with acks=all fail while fewer than min.insync.replicas are in sync. Keep the leader running, and check ringlog cluster status."
	}
	return text
}

func (app *application) printGaps(r adminwire.GapRequest, found adminwire.Gaps) error {
	if found.Lost == nil {
		found.Lost = adminwire.Spans{}
	}
	report := gapReport{r.Topic, r.Partition, !r.DryRun && len(found.Lost) > 0, found.Lost.Count(), found}
	return app.print(report, func() {
		switch {
		case len(found.Lost) == 0:
			fmt.Fprintf(app.output, "No records of %s-%d are known to be lost.\n", r.Topic, r.Partition)
		case r.DryRun:
			fmt.Fprintf(app.output, "Would give up %s.%s\n", describeGaps(r, found), describeEffects(found))
		default:
			fmt.Fprintf(app.output, "Gave up %s.%s\n", describeGaps(r, found), describeEffects(found))
		}
	})
}
