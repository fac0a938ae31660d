package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/internal/lostlogs"
	"ringlog/meta"
)

// AcceptLoss lists the partitions whose last log is missing or corrupt, on any broker, and replaces the logs that the
// request accepts.
func (b *Broker) AcceptLoss(ctx context.Context, r lostlogs.Request) (response lostlogs.Response, err error) {
	if r.NextOffset < 0 || r.NextOffset > lostlogs.NextOffsetMax {
		return response, fmt.Errorf("%w: the next offset must be from 0 to %d", meta.ErrInvalidRequest, int64(lostlogs.NextOffsetMax))
	}
	if err := b.CatchUp(ctx); err != nil {
		return response, err
	}
	image := b.Image()
	if err := image.RequireFeature(meta.FeatureLostLogs); err != nil {
		return response, err
	}
	for _, name := range r.Topics {
		if _, exists := image.Topic(name); !exists {
			return response, fmt.Errorf("%w: %s", meta.ErrUnknownTopic, name)
		}
	}
	response = b.lostLogs.plan(ctx, image, r)
	if len(r.Accept) > 0 {
		b.lostLogs.carryOut(ctx, image, r.Accept, response.Partitions)
		if err := b.CatchUp(ctx); err != nil {
			return response, err
		}
		b.lostLogs.noteReplaced(r.Accept, &response)
	}
	return response, ctx.Err()
}

func (l *lostLogs) plan(ctx context.Context, image *meta.Image, r lostlogs.Request) lostlogs.Response {
	var brokers []int32
	for _, broker := range image.Brokers() {
		brokers = append(brokers, broker.ID)
	}
	listed, missing := l.list.CallEach(ctx, brokers, r.Topics)
	names := slices.Concat(slices.Collect(maps.Values(listed))...)
	slices.SortFunc(names, func(a, b PartitionName) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	response := lostlogs.Response{Partitions: []lostlogs.Partition{}, Missing: slices.Sorted(maps.Keys(missing))}
	if names = slices.Compact(names); len(names) == 0 {
		return response
	}
	inspected, _ := l.inspect.CallEach(ctx, slices.Sorted(maps.Keys(listed)), inspectRequest{names, r.Fresh})
	for i, name := range names {
		var replicas []lostlogs.Replica
		for _, broker := range brokers {
			if len(inspected[broker]) == len(names) {
				replicas = append(replicas, inspected[broker][i])
			} else if !slices.Contains(response.Missing, broker) {
				response.Missing = append(response.Missing, broker)
			}
		}
		if topic, p, err := findPartition(image, name); err == nil {
			if plan, needed := lostlogs.Plan(topic, p, replicas, r); needed {
				response.Partitions = append(response.Partitions, plan)
			}
		}
	}
	return response
}

// carryOut has the brokers replace the accepted logs, and notes their progress in the plans.
func (l *lostLogs) carryOut(ctx context.Context, image *meta.Image, tokens []string, plans []lostlogs.Partition) {
	accepted := make(map[string]bool, len(tokens))
	for _, token := range tokens {
		accepted[token] = true
	}
	requests, asked := make(map[int32][]replaceRequest), make(map[int32][]*lostlogs.Partition)
	for i := range plans {
		if plan := &plans[i]; plan.Token != "" && accepted[plan.Token] {
			topic, p, _ := findPartition(image, PartitionName{plan.Topic, plan.Partition}) // it was planned on this image
			requests[plan.Broker] = append(requests[plan.Broker], replaceRequest{topic.ID, p.ID, p.LeaderEpoch, plan.Token, plan.NextOffset, plan.KnownEnd})
			asked[plan.Broker] = append(asked[plan.Broker], plan)
		}
	}
	for broker, plans := range asked {
		outcomes, err := l.replace.Call(ctx, broker, requests[broker])
		for i, plan := range plans {
			if err != nil || len(outcomes) != len(plans) {
				plan.Error = fmt.Sprintf("broker %d did not confirm the replacement: %v", broker, err)
			} else {
				plan.Pending, plan.BytesDone, plan.Error = outcomes[i].Pending, outcomes[i].BytesDone, outcomes[i].Error
			}
		}
	}
}

// noteReplaced moves the logs that the metadata has dropped from the plans to Replaced, once their brokers are done.
func (l *lostLogs) noteReplaced(tokens []string, response *lostlogs.Response) {
	listed := make(map[string]bool)
	for id := range l.Image().ListedLogs() {
		listed[id.String()] = true
	}
	response.Partitions = slices.DeleteFunc(response.Partitions, func(p lostlogs.Partition) bool { return !listed[p.Log] && !p.Pending })
	for _, p := range response.Partitions {
		listed[p.Log] = true
	}
	for _, token := range tokens {
		if log, _, _ := strings.Cut(token, ":"); !listed[log] {
			response.Replaced = append(response.Replaced, token)
		}
	}
}
