package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"ringlog/admin/rebalance"
)

const (
	movesShown           = 20
	moveProgressInterval = 2 * time.Second
)

func newClusterBalance(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "balance",
		Short: "Spread replicas and leaders evenly, or change the replication factor",
		Long:  `Plan moves that spread each topic's replicas and leaders over the racks and running brokers, and show the bytes to copy and the estimated time. It first waits up to 15 seconds for brokers that are starting or down. Nothing changes without --execute. A lower replication factor deletes copies of records, so the command asks for confirmation; scripts must then pass --yes. If the command is interrupted the moves continue; run it again to follow them and to remove the throttle.`,
		Example: `  ringlog cluster balance
  ringlog cluster balance --execute --throttle 50MiB
  ringlog cluster balance --topic orders --replication-factor 3 --execute`,
		Args: exactly(),
	}
	var goal rebalance.Goal
	execute := command.Flags().Bool("execute", false, "run the plan and wait for it")
	command.Flags().IntVarP(&goal.Replicas, "replication-factor", "r", 0, "change the replication factor to this `number`")
	command.Flags().StringSliceVarP(&goal.Topics, "topic", "t", nil, "move only this `topic`; may be repeated")
	yes := command.Flags().BoolP("yes", "y", false, "do not ask before the replication factor is lowered")
	throttle, cancel := moveFlags(command)
	return app.operates(command, func(ctx context.Context, cluster *rebalance.Cluster, _ []string) error {
		if command.Flags().Changed("replication-factor") && goal.Replicas < 1 {
			return usageErrorf("--replication-factor must be at least 1")
		}
		if *cancel {
			return app.cancelMoves(ctx, cluster)
		}
		plan, err := app.planMoves(ctx, cluster, goal, *throttle)
		if err != nil {
			return err
		}
		if goal.Replicas > 0 { // otherwise such moves are already running
			if err := app.confirmReduction(ctx, plan.Reduced(), goal.Replicas, *execute && !*yes); err != nil {
				return err
			}
		}
		if !*execute {
			return app.reportMoves(plan, false, "Dry run: add --execute to apply the plan.")
		}
		if err := cluster.Execute(ctx, plan, app.moveProgress(plan)); err != nil {
			return interruptedMoves(ctx, err)
		}
		if err := cluster.CheckVisible(ctx, plan); err != nil {
			return err
		}
		return app.reportMoves(plan, true, "Done.")
	})
}

// confirmReduction says which topics lose replicas, and asks for confirmation if ask is set.
func (app *application) confirmReduction(ctx context.Context, reduced []*rebalance.Partition, factor int, ask bool) error {
	if len(reduced) == 0 {
		return nil
	}
	var topics []string
	var deleted int
	for _, p := range reduced {
		topics = append(topics, p.Topic)
		deleted += len(p.From) - len(p.To)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	named := strings.Join(topics[:min(len(topics), movesShown)], ", ")
	if len(topics) > movesShown {
		named += " and " + count(len(topics)-movesShown, "other topic")
	}
	fmt.Fprintf(app.errorOutput, "This lowers the replication factor of %s to %d, and deletes %s.", named, factor, count(deleted, "replica"))
	if factor == 1 {
		fmt.Fprint(app.errorOutput, " The loss of one disk then loses records.")
	}
	if !ask {
		fmt.Fprintln(app.errorOutput)
		return nil
	}
	if !app.interactive { // goOn would suggest --dry-run
		fmt.Fprintln(app.errorOutput)
		return &failure{exitUsage, errors.New("nothing was changed: confirmation requires a terminal"), "to confirm: --yes"}
	}
	return app.goOn(ctx, "nothing was changed")
}

func newClusterDecommission(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "decommission BROKER",
		Short: "Move all replicas off a broker and remove it from the cluster",
		Long:  `Keep new replicas off a running or dead broker, move its replicas to the others, pass its vote to an observer if there is one, and remove it. Its process then exits. The command fails if a partition would be left with fewer replicas or the quorum would be lost. Run it again to resume. It also removes a dedicated controller.`,
		Example: `  ringlog cluster decommission 4 --dry-run
  ringlog cluster decommission 4`,
		Args: exactly("BROKER"),
	}
	dryRun := command.Flags().Bool("dry-run", false, "show the plan and change nothing")
	throttle, cancel := moveFlags(command)
	return app.operates(command, func(ctx context.Context, cluster *rebalance.Cluster, arguments []string) error {
		ids, err := parseBrokerIDs(arguments)
		if err != nil {
			return err
		}
		if *cancel {
			if err := cluster.Uncordon(ctx, ids[0]); err != nil {
				return err
			}
			return app.cancelMoves(ctx, cluster)
		}
		if dedicated, _ := cluster.IsController(ctx, ids[0]); dedicated { // planning reports an error
			return app.removeController(ctx, cluster, "Controller", ids[0], *dryRun)
		}
		if unregistered, _ := cluster.IsUnregistered(ctx, ids[0]); unregistered {
			fmt.Fprintf(app.errorOutput, "warning: node %d never finished a startup, so its disks may have logs that the cluster does not know. Keep them.\n", ids[0])
			return app.removeController(ctx, cluster, "Node", ids[0], *dryRun)
		}
		plan, err := app.planMoves(ctx, cluster, rebalance.Goal{Evacuate: ids}, *throttle)
		if err != nil {
			return err
		}
		if down, err := cluster.IsDown(ctx, ids[0]); err != nil {
			return err
		} else if down {
			fmt.Fprintf(app.errorOutput, "warning: broker %d is down, so it cannot be checked for salvage, held logs, or records that only its replicas have. "+
				"After its removal the cluster reports known salvage as missing, and nothing else. To check, start it and run ringlog salvage list first; otherwise keep its disks.\n", ids[0])
		}
		if *dryRun {
			return app.reportMoves(plan, false, "Dry run: nothing was changed.")
		}
		if err := cluster.Decommission(ctx, ids[0], plan, app.moveProgress(plan)); err != nil {
			return interruptedMoves(ctx, err)
		}
		return app.reportMoves(plan, true, fmt.Sprintf("Broker %d was removed from the cluster.", ids[0]))
	})
}

func (app *application) removeController(ctx context.Context, cluster *rebalance.Cluster, noun string, id int32, dryRun bool) error {
	if err := cluster.RemoveController(ctx, id, dryRun); err != nil {
		return err
	}
	sentence := fmt.Sprintf("%s %d was removed from the cluster.", noun, id)
	if dryRun {
		sentence = "Dry run: nothing was changed."
	}
	return app.reportMoves(&rebalance.Plan{Moves: []*rebalance.Partition{}}, !dryRun, sentence)
}

func moveFlags(command *cobra.Command) (throttle *string, cancel *bool) {
	return command.Flags().String("throttle", "", "`bytes` per second that each broker may copy; 0 is no limit (default: the rate that is in use, or 100MiB)"),
		command.Flags().Bool("cancel", false, "cancel all moves in progress")
}

// operates makes command run with a connection to the cluster.
func (app *application) operates(command *cobra.Command, run func(context.Context, *rebalance.Cluster, []string) error) *cobra.Command {
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		return run(ctx, rebalance.New(client), arguments)
	})
	return command
}

func parseBrokerIDs(arguments []string) (ids []int32, err error) {
	for _, argument := range arguments {
		id, err := strconv.ParseUint(argument, 10, 31)
		if err != nil {
			return nil, usageErrorf("%q is not a broker id", argument)
		}
		if slices.Contains(ids, int32(id)) {
			return nil, usageErrorf("broker %d is named twice", id)
		}
		ids = append(ids, int32(id))
	}
	return ids, nil
}

func (app *application) planMoves(ctx context.Context, cluster *rebalance.Cluster, goal rebalance.Goal, throttle string) (*rebalance.Plan, error) {
	rate := int64(rebalance.UsualThrottle)
	if throttle != "" {
		var err error
		if rate, err = app.bytesPerSecond(throttle); err != nil {
			return nil, usageErrorf("--throttle %w", err)
		}
	}
	var announced sync.Once
	plan, err := cluster.PlanSettled(ctx, goal, rate, func(absent []int32) {
		announced.Do(func() { app.announceWait("broker " + joinNumbers(absent) + " (starting or down)") })
	})
	if err != nil || app.json {
		return plan, err
	}
	rows := [][]string{{"PARTITION", "FROM", "TO", "SIZE"}}
	for _, p := range plan.Moves[:min(len(plan.Moves), movesShown)] {
		rows = append(rows, []string{p.String(), joinNumbers(p.From), joinNumbers(p.To), fmt.Sprintf("%.1f MiB", float64(p.Bytes)/(1<<20))})
	}
	if len(plan.Moves) > 0 {
		table(app.output, rows)
	}
	if len(plan.Moves) > movesShown {
		fmt.Fprintf(app.output, "and %d more (--json lists all)\n", len(plan.Moves)-movesShown)
	}
	fmt.Fprintln(app.output, summarizeMoves(plan))
	if len(plan.Moves) > 0 {
		fmt.Fprintln(app.output, plan.DescribeThrottle())
	}
	if len(plan.Absent) > 0 {
		fmt.Fprintf(app.output, "Broker %s is still starting or down, and gets no new replicas. Run ringlog cluster balance once it is up.\n", joinNumbers(plan.Absent))
	} else if len(plan.Moves) == 0 && len(plan.Running) > 0 {
		fmt.Fprintf(app.output, "Broker ids in this plan: %s. If one is missing, it has not joined yet: see its log.\n", joinNumbers(plan.Running))
	}
	return plan, nil
}

func summarizeMoves(plan *rebalance.Plan) string {
	text := fmt.Sprintf("%s to move, %.1f MiB to copy", count(len(plan.Moves), "partition"), float64(plan.Bytes)/(1<<20))
	switch {
	case len(plan.WaitingFor) > 0:
		return fmt.Sprintf("%s; waiting for broker %s (not responding)", text, joinNumbers(plan.WaitingFor))
	case plan.ETASeconds != nil:
		return fmt.Sprintf("%s, ETA %s", text, time.Duration(*plan.ETASeconds*float64(time.Second)).Round(time.Second))
	case plan.Throttle > 0:
		return text + "; producers outpace the copy, so raise --throttle"
	}
	return text
}

func (app *application) moveProgress(plan *rebalance.Plan) func(*rebalance.Plan) {
	last := time.Now()
	return func(left *rebalance.Plan) {
		if time.Since(last) >= moveProgressInterval && !app.json {
			last = time.Now()
			fmt.Fprintf(app.errorOutput, "%3d%%  %s\n", max(100-100*left.Bytes/max(plan.Bytes, 1), 0), summarizeMoves(left))
		}
	}
}

func (app *application) reportMoves(plan *rebalance.Plan, executed bool, sentence string) error {
	return app.print(struct {
		*rebalance.Plan
		Executed bool `json:"executed"`
	}{plan, executed}, func() { fmt.Fprintln(app.output, sentence) })
}

func (app *application) cancelMoves(ctx context.Context, cluster *rebalance.Cluster) error {
	canceled, err := cluster.Cancel(ctx)
	if err != nil {
		return err
	}
	return app.print(map[string]int{"canceled": canceled}, func() { fmt.Fprintf(app.output, "Canceled %s.\n", count(canceled, "move")) })
}

func interruptedMoves(ctx context.Context, err error) error {
	f := &failure{exitFailed, err, "moves that have started continue: run the command again to resume, or with --cancel"}
	if ctx.Err() != nil {
		f.code = exitInterrupted
	}
	return f
}
