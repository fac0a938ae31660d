package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/disks"
	"ringlog/admin/relayclient"
)

// diskChange is `ringlog disk move` or `ringlog disk drain`, with or without --cancel.
type diskChange struct{ drain, cancel bool }

var (
	diskMove, diskMoveCancel   = diskChange{}, diskChange{cancel: true}
	diskDrain, diskDrainCancel = diskChange{drain: true}, diskChange{drain: true, cancel: true}
)

func diskMover(client *kgo.Client, node int32) disks.Mover {
	return disks.Mover{Broker: client.Broker(int(node)), ID: node, Timeout: relayclient.Timeout, Unattended: true}
}

func (d diskChange) command(r *request) commandLine {
	line, operand := cli("disk", "drain"), "disk"
	if !d.drain {
		line, operand = cli("disk", "move").option("--partition", r.commaList("partition")).when(!d.cancel, "--to", r.text("to")), "topic"
	}
	return line.option("--broker", r.text("node")).when(d.cancel, "--cancel").operands(r.text(operand))
}

func (d diskChange) goal(r *request) (goal disks.Goal, err error) {
	if d.drain {
		if goal.From = r.text("disk"); goal.From == "" {
			err = invalid("disk is required")
		}
		return goal, err
	}
	if goal.To = r.text("to"); goal.To == "" && !d.cancel {
		return goal, invalid("the target disk is required")
	}
	if goal.Topic, err = r.topicName(); err == nil {
		goal.Partitions, err = r.numbers("partition")
	}
	return goal, err
}

func (d diskChange) prepare(r *request) (*task, error) {
	node, badNode := r.runningBroker()
	goal, badGoal := d.goal(r)
	run := moveBetweenDisks
	if d.cancel {
		run = cancelDiskMoves
	}
	return &task{cancels: d.cancel, run: func(ctx context.Context, t *taskRun) (string, error) {
		return run(ctx, t, diskMover(t.client, node), goal)
	}}, cmp.Or(badNode, badGoal)
}

func moveBetweenDisks(ctx context.Context, t *taskRun, mover disks.Mover, goal disks.Goal) (string, error) {
	moves, err := mover.Plan(ctx, goal)
	if err = cmp.Or(err, failedDiskMoves(moves)); err != nil {
		return "", fmt.Errorf("nothing was changed: %w", err)
	}
	drained := ""
	if goal.From != "" {
		if err := mover.Cordon(ctx, goal.From, true); err != nil {
			return "", err
		}
		drained = " " + goal.From + disks.Drained
	}
	moves, err = mover.Execute(ctx, goal, func(left disks.Progress) {
		t.progress(fmt.Sprintf("%s and %s left.", plural(left.Replicas, "replica"), formatBytes(float64(left.Bytes))))
	})
	t.reportDiskMoves(moves, "moved")
	return "Moved " + plural(len(moves), "replica") + "." + drained, cmp.Or(movesContinue(err), failedDiskMoves(moves))
}

func cancelDiskMoves(ctx context.Context, t *taskRun, mover disks.Mover, goal disks.Goal) (string, error) {
	lifted := ""
	if goal.From != "" {
		if err := mover.Cordon(ctx, goal.From, false); err != nil {
			return "", err
		}
		lifted = " " + goal.From + " is not listed in cordoned.log.dirs."
	}
	moves, err := mover.Cancel(ctx, goal)
	t.reportDiskMoves(moves, "canceled")
	return "Canceled " + plural(len(moves), "move") + "." + lifted, cmp.Or(err, failedDiskMoves(moves))
}

func failedDiskMoves(moves []disks.Move) error {
	failed := slices.DeleteFunc(slices.Clone(moves), func(m disks.Move) bool { return m.Error == "" })
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("cannot move %d of %s intact, such as %s: %s", len(failed), plural(len(moves), "replica"), failed[0].Name(), failed[0].Error)
}

func (t *taskRun) reportDiskMoves(moves []disks.Move, result string) {
	t.Columns = []string{"Partition", "Result", "Size", "To"}
	slices.SortStableFunc(moves, by(func(m disks.Move) int { return oneIf(m.Error == "") }))
	for _, m := range moves {
		if t.row(m.Name(), cmp.Or(m.Error, result), formatBytes(float64(m.Bytes)), m.To); m.Repaired != "" {
			t.warn(m.Name() + ": corrupt " + m.Repaired + " were repaired from another broker")
		}
	}
}

func (c *Console) previewDrain(r *request) (*rowList[disks.Move], error) {
	var moves []disks.Move
	err := c.onBroker(r, func(ctx context.Context, mover disks.Mover) error {
		goal, err := diskDrain.goal(r)
		if err == nil {
			moves, err = mover.Plan(ctx, goal)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return listOf(r, slices.DeleteFunc(moves, func(m disks.Move) bool { return !r.seesTopic(m.Topic) }))
}
