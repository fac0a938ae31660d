package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/rebalance"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

const throttledTopicsShown = 5

type rebalancePreview struct {
	*rowList[*rebalance.Partition]
	Summary string `json:"summary"`
	// Throttle says which rate the moves get.
	Throttle string `json:"throttle"`
	// Plan identifies the moves. The change makes no others.
	Plan string `json:"plan"`
	// Reduces says that some partitions end with fewer replicas.
	Reduces bool `json:"reduces_replicas"`
}

func rebalanceCommand(r *request) commandLine {
	return cli("cluster", "balance", "--execute").option("--throttle", r.text("throttle")).option("--topic", r.commaList("topic")).option("--replication-factor", r.text("replicas"))
}

func rebalanceGoal(r *request) (goal rebalance.Goal, throttle int64, err error) {
	throttle = rebalance.UsualThrottle
	if text := r.text("throttle"); text != "" {
		if throttle, err = units.BytesPerSecond(text); err != nil {
			return goal, 0, invalid("throttle: %v", err)
		}
	}
	replicas, err := r.integer("replicas", 0, 1, meta.ReplicationFactorMax)
	return rebalance.Goal{Topics: r.items("topic"), Replicas: int(replicas)}, throttle, err
}

func previewOf(plan *rebalance.Plan) *rebalancePreview {
	preview, hash := &rebalancePreview{Summary: describeMoves(plan), Throttle: plan.DescribeThrottle(), Reduces: len(plan.Reduced()) > 0}, sha256.New()
	for _, p := range plan.Moves {
		fmt.Fprintln(hash, p, p.To)
	}
	preview.Plan = fmt.Sprintf("%.12x", hash.Sum(nil))
	return preview
}

func (c *Console) previewRebalance(r *request) (preview *rebalancePreview, _ error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	goal, throttle, err := rebalanceGoal(r)
	if err != nil {
		return nil, err
	}
	err = c.withClient(r.ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) error {
		plan, err := rebalance.New(client).Plan(ctx, goal, throttle)
		if err = cmp.Or(err, ctx.Err()); err == nil { // after a timeout the plan lacks sizes
			preview = previewOf(plan)
			preview.rowList, err = listOf(r, plan.Moves)
		}
		return err
	})
	if errors.Is(err, rebalance.ErrThrottleInUse) {
		return nil, conflict("%v", err)
	}
	return preview, err
}

func executeRebalance(r *request) (*task, error) {
	goal, throttle, err := rebalanceGoal(r)
	previewed, unconfirmed := r.text("plan"), r.confirmLoss("fewer replicas", "this deletes copies of records")
	return &task{run: func(ctx context.Context, t *taskRun) (string, error) {
		cluster := rebalance.New(t.client)
		plan, err := cluster.Plan(ctx, goal, throttle)
		if err != nil {
			return "", err
		}
		switch now := previewOf(plan); {
		case now.Plan != previewed:
			return "", conflict("the plan differs from the preview, so nothing was changed; preview it again")
		case now.Reduces && unconfirmed != nil:
			return "", unconfirmed
		}
		if err = cluster.Execute(ctx, plan, t.remainingMoves); err == nil {
			err = cluster.CheckVisible(ctx, plan)
		}
		return "Moved " + plural(len(plan.Moves), "partition") + " and removed their throttle.", movesContinue(err)
	}}, cmp.Or(r.precheckCluster(meta.OpAlterConfigs), err)
}

// ThrottleInEffect names the topics that are throttled, as far as the user may know them, or is empty.
func (s *screen) ThrottleInEffect() string {
	r := s.Request
	throttle := rebalance.ThrottleOf(r.image)
	topics := slices.DeleteFunc(slices.Sorted(maps.Keys(throttle.Replicas)), func(topic string) bool {
		return !r.Allows(meta.OpDescribeConfigs, meta.ACLTopic, topic)
	})
	if len(topics) == 0 {
		return ""
	}
	text := "A throttle"
	if throttle.Rate > 0 && r.Allows(meta.OpDescribeConfigs, meta.ACLCluster, meta.ClusterResourceName) {
		text += " of " + rebalance.FormatRate(throttle.Rate) + " per broker"
	}
	text += " is set for replicas of " + strings.Join(topics[:min(len(topics), throttledTopicsShown)], ", ")
	if len(topics) > throttledTopicsShown {
		text += " and " + plural(len(topics)-throttledTopicsShown, "other topic")
	}
	return text + "."
}
