package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ringlog/admin/rebalance"
)

func movePartitionCommand(r *request) commandLine {
	return cli("cluster", "move").option("--partition", r.text("partition")).option("--to", r.commaList("to")).operands(r.text("topic"))
}

func movePartition(r *request) (*task, error) {
	topic, noTopic := r.topicName()
	partition, badPartition := r.requiredNumber("partition")
	to, badReplicas := r.numbers("to")
	return &task{run: func(ctx context.Context, t *taskRun) (string, error) {
		cluster := rebalance.New(t.client)
		plan, err := cluster.StartMove(ctx, topic, partition, to)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("The replicas of %s are now %s.", plan.Moves[0], formatIDs(to)), movesContinue(cluster.Await(ctx, plan, t.remainingMoves))
	}}, cmp.Or(noTopic, badPartition, badReplicas)
}

func (t *taskRun) remainingMoves(left *rebalance.Plan) { t.progress(describeMoves(left)) }

func describeMoves(plan *rebalance.Plan) string {
	text := fmt.Sprintf("%s to move, %s to copy", plural(len(plan.Moves), "partition"), formatBytes(float64(plan.Bytes)))
	switch {
	case len(plan.WaitingFor) > 0:
		text += "; waiting for broker " + formatIDs(plan.WaitingFor) + ", which does not respond"
	case plan.ETASeconds != nil:
		text += ", in about " + formatSeconds(max(*plan.ETASeconds, 1))
	case plan.Throttle > 0:
		text += "; producers outpace the copy, so raise the throttle"
	}
	return text + "."
}

func movesContinue(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; moves that have started and were not canceled continue", err)
}

func cancelsAllMoves(r *request) bool { return r.text("topic")+r.text("partition") == "" }

func cancelReassignmentsCommand(r *request) commandLine {
	if cancelsAllMoves(r) {
		return cli("cluster", "balance", "--cancel")
	}
	return cli("cluster", "move", "--cancel").option("--partition", r.text("partition")).operands(r.text("topic"))
}

func cancelReassignments(r *request) (*task, error) {
	if cancelsAllMoves(r) {
		return &task{cancels: true, run: func(ctx context.Context, t *taskRun) (string, error) {
			canceled, err := rebalance.New(t.client).Cancel(ctx)
			if err != nil && canceled > 0 {
				err = fmt.Errorf("the moves were canceled, but their throttle stays: %w", err)
			}
			return "Canceled " + plural(canceled, "move") + ".", err
		}}, nil
	}
	topic, noTopic := r.topicName()
	partition, badPartition := r.requiredNumber("partition")
	return &task{cancels: true, run: func(ctx context.Context, t *taskRun) (string, error) {
		return "Canceled 1 move.", rebalance.New(t.client).CancelMove(ctx, topic, partition)
	}}, cmp.Or(noTopic, badPartition)
}

func electCommand(r *request) commandLine {
	return cli("cluster", "elect").operands(r.items("topic")...)
}

func electLeaders(r *request) (*task, error) {
	topics := r.items("topic")
	return &task{run: func(ctx context.Context, t *taskRun) (string, error) {
		elections, err := rebalance.New(t.client).Elect(ctx, topics, false)
		if err != nil || len(elections) == 0 {
			return "No election is needed.", err
		}
		t.Columns = []string{"Partition", "Result"}
		slices.SortStableFunc(elections, by(func(e rebalance.Election) int { return oneIf(e.Elected) }))
		failed := 0
		for _, e := range elections {
			result := "elected"
			if !e.Elected {
				failed, result = failed+1, cmp.Or(e.Message, "failed")
			}
			t.row(fmt.Sprintf("%s-%d", e.Topic, e.Partition), result)
		}
		if failed > 0 {
			return "", fmt.Errorf("%d of %s failed, such as that of %s: %s", failed, plural(len(elections), "election"), t.Rows[0][0], t.Rows[0][1])
		}
		return "Elected " + plural(len(elections), "preferred leader") + ".", nil
	}}, nil
}
