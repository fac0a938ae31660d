package rebalance

import (
	"context"
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

// quorum is the metadata quorum and the roles of its members.
type quorum struct {
	voters, learners []int32
	adminwire.Roles
}

// up returns the running nodes: dedicated controllers first.
func (q quorum) up(brokers []broker) (ids []int32) {
	for _, c := range q.Controllers {
		if c.State == adminwire.ControllerUp {
			ids = append(ids, c.ID)
		}
	}
	return append(ids, running(brokers)...)
}

// checkRemoval returns an error if the quorum would be lost without these nodes.
func (q quorum) checkRemoval(brokers []broker, ids []int32) error {
	after, up := except(q.voters, ids...), q.up(brokers)
	for _, id := range except(up, slices.Concat(q.voters, q.BrokersOnly, ids)...) {
		if len(after) < len(q.voters) && !slices.ContainsFunc(brokers, func(b broker) bool { return b.ID == id && b.Cordoned }) {
			after = append(after, id) // it inherits the vote
		}
	}
	return checkMajority(after, up)
}

// IsController reports whether a node is a dedicated controller.
func (c *Cluster) IsController(ctx context.Context, id int32) (bool, error) {
	q, err := c.quorum(ctx)
	return slices.ContainsFunc(q.Controllers, func(c adminwire.Controller) bool { return c.ID == id }), err
}

// IsUnregistered reports whether the node has joined the cluster, but is no broker.
func (c *Cluster) IsUnregistered(ctx context.Context, id int32) (bool, error) {
	q, err := c.quorum(ctx)
	if err != nil || !slices.Contains(slices.Concat(q.voters, q.learners), id) {
		return false, err
	}
	brokers, err := c.brokers(ctx)
	return err == nil && !slices.ContainsFunc(brokers, func(b broker) bool { return b.ID == id }), err
}

// RemoveController removes a dedicated controller or an unregistered node from the cluster. With dryRun it only checks that a quorum would remain.
func (c *Cluster) RemoveController(ctx context.Context, id int32, dryRun bool) error {
	brokers, err := c.brokers(ctx)
	if err != nil {
		return fmt.Errorf("describing the brokers: %w", err)
	}
	if err := c.checkRemoval(ctx, brokers, []int32{id}); err != nil || dryRun {
		return err
	}
	return c.unregister(ctx, id)
}
