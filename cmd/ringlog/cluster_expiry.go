package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/adminwire"
)

// expiryReport is the result of `cluster expiry` and `cluster expiry resume`.
type expiryReport struct {
	// Now is the time of the machine that runs the command.
	Now     time.Time                    `json:"now"`
	Brokers []clusterstatus.BrokerExpiry `json:"brokers"`
}

func newClusterExpiry(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "expiry",
		Short: "Show the agreed time, wrong clocks, and whether expiry is paused",
		Long: `Show the time by which each broker stamps and expires records, offsets and producer state.
A broker deletes by age only while a majority of the nodes agrees on the time. A standalone broker waits after a gap of more than an hour.`,
		Example: "  ringlog cluster expiry\n  ringlog cluster expiry resume --execute",
		Args:    exactly(),
	}
	app.clientFlags(command)
	command.RunE = app.runsWithStatus(func(_ context.Context, _ *kgo.Client, status clusterstatus.Status) error {
		return app.printExpiry(status.Expiry())
	})
	command.AddCommand(newClusterExpiryResume(app))
	return command
}

func newClusterExpiryResume(app *application) *cobra.Command {
	var execute bool
	command := &cobra.Command{
		Use:   "resume",
		Short: "Confirm the time, so that paused brokers delete by age again",
		Long: `Tell each paused broker that the clock of this machine is correct. The broker then deletes what has expired by that time and by the settings that it knows.
It rejects the request if its clock, or that of a running node, differs by more than 30 s. In a cluster the confirmation lasts until a majority agrees again or the broker restarts.
If a broker does not report its expiry, the command resumes the others, names it and exits with code 3.
Without --execute the command only shows the times.`,
		Example: "  ringlog cluster expiry resume\n  ringlog cluster expiry resume --execute",
		Args:    exactly(),
	}
	command.Flags().BoolVar(&execute, "execute", false, "resume expiry; the default is a dry run")
	app.clientFlags(command)
	command.RunE = app.runsWithStatus(func(ctx context.Context, client *kgo.Client, status clusterstatus.Status) error {
		brokers := status.Expiry()
		if !slices.ContainsFunc(brokers, func(b clusterstatus.BrokerExpiry) bool { return b.Expiry != nil }) {
			return &failure{code: exitRefused, cause: errors.New("no broker reports its expiry"), hint: "this needs Describe on the cluster, and brokers of this release"}
		}
		if !execute {
			defer fmt.Fprintln(app.errorOutput, "Dry run. If the time of this machine is correct, add --execute.")
			return app.printExpiry(brokers)
		}
		brokers = status.ResumeExpiry(ctx, client, app.timeout/2)
		return cmp.Or(app.printExpiry(brokers), resumeFailure(brokers))
	})
	return command
}

// resumeFailure names the brokers that rejected the request or could not be asked, or is nil.
func resumeFailure(brokers []clusterstatus.BrokerExpiry) error {
	var causes []error
	result := &failure{code: exitUnreachable, hint: "repeat the command once ringlog cluster expiry shows these brokers"}
	for _, b := range brokers {
		switch {
		case b.Error != "":
			causes, result = append(causes, fmt.Errorf("cannot resume expiry on broker %d: %s", b.Broker, b.Error)), &failure{code: exitRefused}
		case b.Expiry == nil && !b.Resumed:
			causes = append(causes, fmt.Errorf("expiry may still be paused on broker %d (%s), which did not report it", b.Broker, b.State))
		}
	}
	if result.cause = errors.Join(causes...); result.cause == nil {
		return nil
	}
	return result
}

func (app *application) printExpiry(brokers []clusterstatus.BrokerExpiry) error {
	report := expiryReport{time.Now().UTC().Truncate(time.Millisecond), brokers}
	return app.print(report, func() {
		fmt.Fprintf(app.output, "Time of this machine: %s\n\n", report.Now.Format(time.RFC3339))
		rows, notes := [][]string{{"BROKER", "TIME IN USE", "CLOCK OFFSET", "EXPIRY"}}, []string(nil)
		for _, b := range brokers {
			e := b.Expiry
			if e == nil {
				rows = append(rows, []string{fmt.Sprint(b.Broker), "-", "-", fmt.Sprintf("unknown (%s)", b.State)})
				continue
			}
			state := "running"
			if e.Paused != "" {
				state, notes = "paused", append(notes, fmt.Sprintf("Broker %d has paused expiry: %s.", b.Broker, e.Detail))
			} else if e.Confirmed || b.Resumed {
				state = "running (confirmed)"
			}
			offset := (time.Duration(e.OffsetMillis) * time.Millisecond).Round(time.Second)
			rows = append(rows, []string{fmt.Sprint(b.Broker), time.UnixMilli(e.NowMillis).UTC().Format(time.RFC3339), offset.String(), state})
			for _, id := range slices.Sorted(maps.Keys(e.WrongClocks)) {
				if note := fmt.Sprintf("The clock of node %d is %s the agreed time.", id, adminwire.DescribeOffset(e.WrongClocks[id])); !slices.Contains(notes, note) {
					notes = append(notes, note)
				}
			}
			for _, name := range e.KeptSettings {
				notes = append(notes, fmt.Sprintf("Broker %d started without %s, and applies its last value.", b.Broker, printable(name)))
			}
			if len(e.HeldBy) > 0 {
				notes = append(notes, fmt.Sprintf("Broker %d applies settings of brokers %v, which keep data longer.", b.Broker, e.HeldBy))
			}
		}
		table(app.output, rows)
		for _, note := range notes {
			fmt.Fprintln(app.output, note)
		}
	})
}
