package rebalance

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *Cluster) partition(ctx context.Context, topic string, number int32) (*Partition, error) {
	partitions, err := c.partitions(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(partitions, func(p *Partition) bool { return p.Topic == topic && p.Partition == number })
	if at < 0 {
		return nil, fmt.Errorf("partition %d of topic %q: %w", number, topic, kerr.UnknownTopicOrPartition)
	}
	return partitions[at], nil
}

// StartMove gives one partition other replicas, as many as it has. It leaves the throttle alone, which other moves may use.
func (c *Cluster) StartMove(ctx context.Context, topic string, number int32, to []int32) (*Plan, error) {
	p, err := c.partition(ctx, topic, number)
	if err != nil {
		return nil, err
	}
	if len(to) != len(p.To) {
		return nil, fmt.Errorf("%s has a replication factor of %d, so name that many brokers; ringlog cluster balance changes the factor", p, len(p.To))
	}
	p.To = to
	plan := &Plan{Moves: []*Partition{p}}
	plan.measure(c.sizes(ctx))
	return plan, c.reassign(ctx, plan.Moves, false, func(*Partition) []int32 { return to })
}

// Await reports what remains of the plan of StartMove until it is done.
func (c *Cluster) Await(ctx context.Context, plan *Plan, progress func(remaining *Plan)) error {
	if err := c.await(ctx, *plan, progress); err != nil {
		return err
	}
	if _, err := c.partition(ctx, plan.Moves[0].Topic, plan.Moves[0].Partition); err != nil { // that also ends await
		return fmt.Errorf("the move is not confirmed; its topic may be deleted or hidden: %w", err)
	}
	return nil
}

// CheckVisible fails if a topic of the plan is hidden from the user, which ends the wait for its moves early.
func (c *Cluster) CheckVisible(ctx context.Context, plan *Plan) error {
	request, named := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}, map[string]bool{}
	for _, p := range plan.Moves {
		if !named[p.Topic] {
			request.Topics, named[p.Topic] = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &p.Topic}), true
		}
	}
	response, err := request.RequestWith(ctx, c.client)
	if err == nil && slices.ContainsFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.TopicAuthorizationFailed.Code }) {
		err = fmt.Errorf("some moves are not confirmed, because their topic can no longer be described: %w", kerr.TopicAuthorizationFailed)
	}
	return err
}

// CancelMove returns one partition to the replicas that it had, and removes the throttle if no other move needs it.
// It fails if the move is complete.
func (c *Cluster) CancelMove(ctx context.Context, topic string, number int32) error {
	p, err := c.partition(ctx, topic, number)
	if err != nil {
		return err
	}
	if err := c.reassign(ctx, []*Partition{p}, true, func(*Partition) []int32 { return nil }); err != nil {
		return err
	}
	now, err := c.partition(ctx, topic, number)
	if err != nil {
		return err
	}
	if slices.Equal(now.From, p.To) {
		return fmt.Errorf("%s is not moving; its replicas are %v", p, now.From)
	}
	if err := c.unthrottle(ctx, []string{topic}); err != nil {
		return fmt.Errorf("the move was canceled, but its throttle stays: %w", err)
	}
	return nil
}
