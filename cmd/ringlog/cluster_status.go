package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

func newClusterStatus(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:     "status",
		Aliases: []string{"health", "info"},
		Short:   "Show brokers, the controller and unhealthy partitions",
		Long:    `Show the cluster's problems with their remedies, the brokers, the controller, and under-replicated and offline partitions. The exit code is 1 if a broker or dedicated controller is fenced or unreachable, a broker fails /healthz or is far behind the metadata, there is no controller, a disk is offline, or a partition lacks a leader or an in-sync replica. Other problems do not change it. For consumer groups, see ringlog lag.`,
		Example: `  ringlog cluster status
  ringlog cluster status --json | jq .under_replicated_partitions`,
		Args: exactly(),
	}
	allFixes := command.Flags().Bool("fixes", false, "list every way to fix each problem, with its steps and what it loses")
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		var status clusterstatus.Status
		client, err := app.connect(ctx)
		if err == nil {
			defer client.Close()
			status, err = clusterstatus.AwaitStoreCheck(ctx, func() (clusterstatus.Status, error) { return clusterstatus.Fetch(ctx, client, app.timeout) })
		}
		if err != nil {
			status, err = app.heldStatus(ctx, err)
		}
		if err != nil {
			return err
		}
		if err := app.print(status, func() { app.printClusterStatus(status, *allFixes) }); err != nil || status.Healthy {
			return err
		}
		return &failure{code: exitFailed, cause: errors.New("the cluster is unhealthy: " + strings.Join(status.Problems, "; "))}
	})
	return command
}

func (app *application) printClusterStatus(s clusterstatus.Status, allFixes bool) {
	if len(s.Brokers) == 0 && len(s.Findings) > 0 {
		fmt.Fprintln(app.output, "The cluster is unhealthy: none of the given brokers serves clients")
		app.printFindings(s.Findings, allFixes)
		return
	}
	fmt.Fprintf(app.output, "Cluster %s is %s\nController: %s\nPartitions: %d (%d under-replicated, %d offline)\n",
		printable(s.ClusterID), clusterVerdict(s), brokerOrNone(s.Controller), s.Partitions, len(s.UnderReplicated), len(s.Offline))
	if s.AvailableLevel > 1 {
		fmt.Fprintf(app.output, "Feature level: %d\n", s.FeatureLevel)
	}
	app.printFindings(slices.Concat(s.Findings, s.Notes), allFixes)
	fmt.Fprintln(app.output)
	rows := [][]string{{"BROKER", "ADDRESS", "RACK", "STATE", "QUORUM", "LEADERS", "REPLICAS", "VERSION"}}
	for _, b := range s.Brokers {
		rows = append(rows, []string{fmt.Sprint(b.ID), b.Address, b.Rack, string(b.State), b.Quorum, fmt.Sprint(b.Leaders), fmt.Sprint(b.Replicas), nodeVersion(b.Version, b.SupportedLevel)})
	}
	table(app.output, rows)
	app.printControllers(s)
	app.printUnhealthyDisks(s.Brokers)
	app.printUnhealthyPartitions("OFFLINE", s.Offline)
	app.printUnhealthyPartitions("UNDER-REPLICATED", s.UnderReplicated)
	app.printDisputes(slices.Concat(s.Offline, s.UnderReplicated))
}

func clusterVerdict(s clusterstatus.Status) string {
	has := func(kind health.Kind) bool {
		return slices.ContainsFunc(s.Findings, func(p health.Problem) bool { return p.Kind == kind })
	}
	switch {
	case !s.Healthy:
		return "unhealthy"
	case has(health.LimitReached):
		return "at a limit that affects clients"
	case len(s.Findings) > 0 && s.Findings[0].Severity == health.Critical:
		return "healthy apart from the problems below"
	case has(health.LimitNear):
		return "close to a limit"
	}
	return "healthy"
}

func (app *application) printFindings(problems []health.Problem, allFixes bool) {
	for _, g := range health.Grouped(problems) {
		var summaries []string
		for _, line := range g.Lines {
			summaries = append(summaries, line.String())
		}
		app.printProblem(g.Severity, g.Remedy, summaries...)
		for _, loss := range g.Losses {
			fmt.Fprintf(app.output, "  That command loses: %s\n", printable(loss))
		}
		fmt.Fprintf(app.output, "  See %s\n", g.Doc)
		if allFixes {
			app.printFixes(g.Fixes)
		}
	}
}

func (app *application) printFixes(fixes []adminwire.Fix) {
	for _, fix := range fixes {
		if fix.LosesData {
			fmt.Fprintf(app.output, "  Loses data: %s\n    Lost: %s\n", printable(fix.String()), printable(fix.Loss))
		} else {
			fmt.Fprintf(app.output, "  Loses nothing: %s\n", printable(fix.String()))
		}
	}
}

func (app *application) printProblem(severity health.Severity, remedy string, summaries ...string) {
	label := cmp.Or(map[health.Severity]string{health.Critical: "Critical", health.Warning: "Warning"}[severity], "Note")
	for _, summary := range summaries {
		fmt.Fprintf(app.output, "%s: %s\n", label, printable(summary))
	}
	fmt.Fprintf(app.output, "  %s\n", printable(remedy))
}

func (app *application) printUnhealthyDisks(brokers []*clusterstatus.Broker) {
	rows := [][]string{{"DISK", "BROKER", "STATE", "CAUSE"}}
	for _, b := range brokers {
		for _, d := range b.Disks {
			if d.State != adminwire.DiskOnline {
				rows = append(rows, []string{d.Path, fmt.Sprint(b.ID), string(d.State), d.Error})
			}
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(app.output)
		table(app.output, rows)
	}
}

func (app *application) printControllers(s clusterstatus.Status) {
	if len(s.Controllers) == 0 {
		return
	}
	rows := [][]string{{"CONTROLLER", "PEER ADDRESS", "STATE", "QUORUM", "VERSION"}}
	for _, c := range s.Controllers {
		quorum := "observer"
		if c.Voter {
			quorum = "voter"
		}
		rows = append(rows, []string{fmt.Sprint(c.ID), c.Address, string(c.State), quorum, nodeVersion(c.Version, c.SupportedLevel)})
	}
	fmt.Fprintln(app.output)
	table(app.output, rows)
}

func (app *application) printDisputes(partitions []clusterstatus.Partition) {
	rows := [][]string{{"DISPUTED", "LEADER", "FOLLOWER", "COMMITTED OFFSETS THAT THE LEADER LACKS"}}
	for _, p := range partitions {
		for _, d := range p.Disputes {
			rows = append(rows, []string{fmt.Sprintf("%s-%d", p.Topic, p.Partition), brokerOrNone(p.Leader), fmt.Sprint(d.Broker), fmt.Sprintf("%d to %d", d.From, d.To)})
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(app.output)
		table(app.output, rows)
	}
}

func (app *application) printUnhealthyPartitions(heading string, partitions []clusterstatus.Partition) {
	const shown = 10
	if len(partitions) == 0 {
		return
	}
	rows := [][]string{{heading, "LEADER", "REPLICAS", "IN SYNC"}}
	for _, p := range partitions[:min(shown, len(partitions))] {
		rows = append(rows, []string{fmt.Sprintf("%s-%d", p.Topic, p.Partition), brokerOrNone(p.Leader), joinNumbers(p.Replicas), joinNumbers(p.InSync)})
	}
	fmt.Fprintln(app.output)
	table(app.output, rows)
	if len(partitions) > shown {
		fmt.Fprintf(app.output, "and %d more; --json lists all\n", len(partitions)-shown)
	}
}

func nodeVersion(version string, level int16) string {
	if level == 0 {
		return "unknown"
	}
	return fmt.Sprintf("%s (level %d)", cmp.Or(printable(version), "unknown"), level)
}

func brokerOrNone(id int32) string {
	if id < 0 {
		return "none"
	}
	return fmt.Sprint(id)
}
