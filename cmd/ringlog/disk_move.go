package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ringlog/admin/disks"
)

// replicaWeight is how many bytes the move of an empty replica counts as in the percentage.
const replicaWeight = 4 << 20

const diskMoveHelp = `The replicas stay online, and requests wait briefly at the switch. The broker
setting replica.alter.log.dirs.io.max.bytes.per.second limits the rate. If the
command is interrupted the moves continue; run it again to wait for them. They
also resume after a restart or the return of a disk.

The copy is verified. A replica with corrupt records is copied again from
another broker; if none has them, the command names the offsets and fails.`

func newDiskMove(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "move TOPIC",
		Short: "Move a topic's replicas to another disk of their broker",
		Long:  "Move one broker's replicas of a topic to another of its disks, and wait.\n\n" + diskMoveHelp,
		Example: `  ringlog disk move orders --to /mnt/b
  ringlog disk move orders --partition 0,3 --broker 2 --to /mnt/b`,
		Args: exactly("TOPIC"),
	}
	var goal disks.Goal
	command.Flags().StringVar(&goal.To, "to", "", "the target `directory`, as in log.dirs")
	command.Flags().Int32SliceVarP(&goal.Partitions, "partition", "p", nil, "move only these `partitions`")
	app.movesReplicas(command, "cancel the topic's moves", func(topic string) disks.Goal {
		goal.Topic = topic
		return goal
	})
	command.MarkFlagsOneRequired("to", "cancel")
	return command
}

func newDiskDrain(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "drain DIRECTORY",
		Short: "Move all replicas off a disk",
		Long: `Cordon a disk, move its replicas to the broker's other disks, and wait. After
that the directory can be removed from log.dirs. The cordon stays until --cancel.

` + diskMoveHelp,
		Example: `  ringlog disk drain /mnt/a --broker 2 --dry-run
  ringlog disk drain /mnt/a --broker 2`,
		Args: exactly("DIRECTORY"),
	}
	app.movesReplicas(command, "cancel the moves and lift the cordon", func(dir string) disks.Goal { return disks.Goal{From: dir} })
	return command
}

// movesReplicas gives a command the flags and the behavior that move and drain share.
func (app *application) movesReplicas(command *cobra.Command, cancelHelp string, goalOf func(argument string) disks.Goal) {
	broker := command.Flags().String("broker", "", "the broker's `id`; needed if several are running")
	dryRun := command.Flags().Bool("dry-run", false, "show the plan and change nothing")
	cancel := command.Flags().Bool("cancel", false, cancelHelp)
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) (err error) {
		goal := goalOf(arguments[0])
		if arguments[0] == "" || goal.From+goal.To == "" && !*cancel {
			return usageErrorf("a topic or directory cannot be empty")
		}
		var brokers []int32
		if *broker != "" {
			if brokers, err = parseBrokerIDs([]string{*broker}); err != nil {
				return err
			}
		}
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		if brokers, err = runningBrokers(ctx, client, brokers); err != nil {
			return err
		}
		if len(brokers) != 1 {
			return usageErrorf("--broker must name one of the running brokers: %s", joinNumbers(brokers))
		}
		mover := disks.Mover{Broker: client.Broker(int(brokers[0])), ID: brokers[0], Timeout: app.timeout}
		if *cancel {
			return app.cancelDiskMoves(ctx, mover, goal)
		}
		return app.runDiskMoves(ctx, mover, goal, *dryRun)
	})
}

func (app *application) runDiskMoves(ctx context.Context, mover disks.Mover, goal disks.Goal, dryRun bool) error {
	moves, err := mover.Plan(ctx, goal)
	if errors.Is(err, disks.ErrNotFound) {
		return &failure{exitNotFound, err, "see: ringlog disk list --replicas"}
	}
	if err != nil {
		return err
	}
	if dryRun || slices.ContainsFunc(moves, hasFailed) {
		return app.reportDiskMoves(mover.ID, moves, "planned", "Nothing was changed.")
	}
	if goal.From != "" {
		if err := mover.Cordon(ctx, goal.From, true); err != nil {
			return err
		}
	}
	total, last := totalBytes(moves)+int64(len(moves))*replicaWeight, time.Now()
	moves, err = mover.Execute(ctx, goal, func(left disks.Progress) {
		work := left.Bytes + int64(left.Replicas)*replicaWeight
		if total = max(total, work); time.Since(last) >= moveProgressInterval && !app.json {
			last = time.Now()
			fmt.Fprintf(app.errorOutput, "%3d%%  %s and %.1f MiB left\n", 100-100*work/total, count(left.Replicas, "replica"), float64(left.Bytes)/(1<<20))
		}
	})
	if err != nil {
		return interruptedMoves(ctx, err)
	}
	if goal.From == "" || slices.ContainsFunc(moves, hasFailed) {
		return app.reportDiskMoves(mover.ID, moves, "moved", "")
	}
	return app.reportDiskMoves(mover.ID, moves, "moved", printable(goal.From)+disks.Drained)
}

func (app *application) cancelDiskMoves(ctx context.Context, mover disks.Mover, goal disks.Goal) error {
	sentence := ""
	if goal.From != "" {
		if err := mover.Cordon(ctx, goal.From, false); err != nil {
			return err
		}
		sentence = printable(goal.From) + " is not listed in cordoned.log.dirs."
	}
	moves, err := mover.Cancel(ctx, goal)
	if err != nil {
		return err
	}
	return app.reportDiskMoves(mover.ID, moves, "canceled", sentence)
}

func hasFailed(m disks.Move) bool { return m.Error != "" }

func totalBytes(moves []disks.Move) (bytes int64) {
	for _, m := range moves {
		bytes += m.Bytes
	}
	return bytes
}

// reportDiskMoves prints the moves, failed ones first, and fails if there are any.
func (app *application) reportDiskMoves(broker int32, moves []disks.Move, result, sentence string) error {
	good := slices.DeleteFunc(slices.Clone(moves), hasFailed)
	failed := slices.DeleteFunc(slices.Clone(moves), func(m disks.Move) bool { return !hasFailed(m) })
	slices.SortStableFunc(good, func(a, b disks.Move) int { return min(len(b.Repaired), 1) - min(len(a.Repaired), 1) })
	moves = append(append([]disks.Move{}, failed...), good...)
	err := app.print(struct {
		Broker int32        `json:"broker"`
		Result string       `json:"result"`
		Moves  []disks.Move `json:"moves"`
	}{broker, result, moves}, func() {
		rows := [][]string{{"PARTITION", "FROM", "TO", "SIZE", "RESULT"}}
		for _, m := range moves[:min(len(moves), movesShown)] {
			row := []string{printable(m.Name()), printable(m.From), printable(m.To), fmt.Sprintf("%.1f MiB", float64(m.Bytes)/(1<<20)), result}
			if hasFailed(m) {
				row[len(row)-1] = printable(m.Error)
			} else if m.Repaired != "" {
				row[len(row)-1] += "; corrupt " + printable(m.Repaired) + " repaired from another broker"
			}
			rows = append(rows, row)
		}
		if len(moves) > 0 {
			table(app.output, rows)
		}
		if len(moves) > movesShown {
			fmt.Fprintf(app.output, "and %d more (--json lists all)\n", len(moves)-movesShown)
		}
		fmt.Fprintf(app.output, "%s, %.1f MiB: %s.\n", count(len(good), "replica"), float64(totalBytes(good))/(1<<20), result)
		if sentence != "" {
			fmt.Fprintln(app.output, sentence)
		}
	})
	if err == nil && len(failed) > 0 {
		err = fmt.Errorf("cannot move %s intact", count(len(failed), "replica"))
	}
	return err
}
