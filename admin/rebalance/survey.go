package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// growthSample is for how long partitions are watched to estimate their produce rate.
const growthSample = time.Second

// Cluster operates a cluster through a Kafka client.
type Cluster struct {
	client *kgo.Client
	admin  *kadm.Client
}

// New returns a Cluster that uses client.
func New(client *kgo.Client) *Cluster { return &Cluster{client, kadm.NewClient(client)} }

// Plan is a set of moves, including those already running.
type Plan struct {
	Moves []*Partition `json:"moves"`
	// Bytes is what remains to be copied.
	Bytes int64 `json:"bytes"`
	// Throttle limits what each broker copies, in bytes per second; 0 is no limit.
	Throttle int64 `json:"throttle_bytes_per_second"`
	// WaitingFor lists the brokers that are to receive replicas but do not respond.
	WaitingFor []int32 `json:"waiting_for_brokers,omitempty"`
	// ETASeconds is nil without a throttle, if producers outpace it, and while waiting for a broker.
	ETASeconds *float64 `json:"eta_seconds"`
	// Running and Absent are the brokers that were up, and starting or down. Only PlanSettled sets them.
	Running []int32 `json:"running_brokers,omitempty"`
	Absent  []int32 `json:"absent_brokers,omitempty"`

	// FormerThrottle is the rate of the moves in progress, if the plan changes it.
	FormerThrottle int64 `json:"former_throttle_bytes_per_second,omitempty"`

	keepsFactor bool
	topics      []string // of the Goal
}

// Reduced returns the moves that leave a partition with fewer replicas.
func (plan *Plan) Reduced() []*Partition {
	return slices.DeleteFunc(slices.Clone(plan.Moves), func(p *Partition) bool { return len(p.To) >= len(p.From) })
}

// Plan works out the moves that reach goal. It changes nothing. throttle may be UsualThrottle.
func (c *Cluster) Plan(ctx context.Context, goal Goal, throttle int64) (*Plan, error) {
	brokers, err := c.brokers(ctx)
	if err != nil {
		return nil, fmt.Errorf("describing the brokers: %w", err)
	}
	partitions, err := c.partitions(ctx)
	if err != nil {
		return nil, fmt.Errorf("describing the partitions: %w", err)
	}
	inProgress := moving(partitions) // before place adds to them
	current, err := c.readThrottle(ctx, partitions)
	if err != nil {
		return nil, fmt.Errorf("describing the throttle: %w", err)
	}
	if err := cmp.Or(goal.check(brokers, partitions), place(brokers, partitions, goal), c.checkRemoval(ctx, brokers, goal.Evacuate)); err != nil {
		return nil, err
	}
	plan := &Plan{Moves: moving(partitions), keepsFactor: goal.Replicas <= 0, topics: goal.Topics}
	if plan.Throttle, err = current.rateFor(throttle, goal.Topics, inProgress); err != nil {
		return nil, err
	}
	isThrottled := func(p *Partition) bool { return current.Replicas[p.Topic] != "" && covers(goal.Topics, p.Topic) }
	if plan.Throttle != current.Rate && slices.ContainsFunc(inProgress, isThrottled) {
		plan.FormerThrottle = current.Rate
	}
	sizes, began := c.sizes(ctx), time.Now()
	if plan.measure(sizes); plan.Bytes == 0 {
		return plan, nil
	}
	err = pacing.Sleep(ctx, growthSample)
	sizes = c.sizes(ctx)
	for _, p := range plan.Moves {
		p.growth = float64(max(sizes.of(p, p.From...)-p.Bytes, 0)) / time.Since(began).Seconds()
	}
	plan.measure(sizes)
	return plan, err
}

func moving(partitions []*Partition) []*Partition {
	return slices.DeleteFunc(append([]*Partition{}, partitions...), func(p *Partition) bool { return slices.Equal(p.From, p.To) })
}

func (g Goal) check(brokers []broker, partitions []*Partition) error {
	for _, id := range g.Evacuate {
		if !slices.ContainsFunc(brokers, func(b broker) bool { return b.ID == id }) {
			return fmt.Errorf("the cluster has no broker %d", id)
		}
		if len(brokers) == 1 {
			return fmt.Errorf("broker %d is the only broker", id)
		}
	}
	// It would count as a rack of its own, and attract a replica of every partition.
	rackless := slices.IndexFunc(brokers, func(b broker) bool { return b.Rack == "" && !b.Down && !b.Cordoned })
	if g.Evacuate == nil && rackless >= 0 && slices.ContainsFunc(brokers, func(b broker) bool { return b.Rack != "" }) {
		return fmt.Errorf("broker %d has no rack, but others do: set broker.rack on all brokers or on none", brokers[rackless].ID)
	}
	for _, topic := range g.Topics {
		if !slices.ContainsFunc(partitions, func(p *Partition) bool { return p.Topic == topic }) {
			return fmt.Errorf("topic %q: %w", topic, kerr.UnknownTopicOrPartition)
		}
	}
	return nil
}

// measure updates the remaining bytes and time. The broker with the most to copy determines the time.
func (plan *Plan) measure(sizes logSizes) {
	inbound, growth := map[int32]int64{}, map[int32]float64{}
	plan.Bytes, plan.ETASeconds = 0, nil
	for _, p := range plan.Moves {
		p.Bytes = sizes.of(p, p.From...)
		for _, id := range p.added() {
			left := max(p.Bytes-sizes.of(p, id), 0)
			plan.Bytes, inbound[id], growth[id] = plan.Bytes+left, inbound[id]+left, growth[id]+p.growth
		}
	}
	plan.WaitingFor = slices.DeleteFunc(slices.Sorted(maps.Keys(inbound)), func(id int32) bool { return sizes[id] != nil })
	var seconds float64
	for id, bytes := range inbound {
		rate := float64(plan.Throttle) - growth[id]
		if rate <= 0 || len(plan.WaitingFor) > 0 {
			return
		}
		seconds = max(seconds, float64(bytes)/rate)
	}
	plan.ETASeconds = &seconds
}

type logSizes kadm.DescribedAllLogDirs

// sizes omits brokers that do not respond: sizes only feed estimates.
func (c *Cluster) sizes(ctx context.Context) logSizes {
	dirs, _ := c.admin.DescribeAllLogDirs(ctx, nil)
	return logSizes(dirs)
}

// of returns the size of a partition's largest replica on the brokers.
func (s logSizes) of(p *Partition, brokers ...int32) (size int64) {
	for _, id := range brokers {
		log, _ := s[id].LookupPartition(p.Topic, p.Partition)
		size = max(size, log.Size)
	}
	return size
}

func (c *Cluster) brokers(ctx context.Context) (brokers []broker, err error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, described := range response.Brokers {
		b := broker{ID: described.NodeID, Rack: *cmp.Or(described.Rack, new("")), Down: described.IsFenced}
		if !b.Down {
			configs, err := c.admin.DescribeBrokerConfigs(ctx, b.ID)
			b.Down = err != nil || len(configs) == 0
			b.Cordoned = !b.Down && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == cordonSetting && meta.CordonsBroker(c.MaybeValue()) })
		}
		brokers = append(brokers, b)
	}
	return brokers, responseError(response.ErrorCode, response.ErrorMessage)
}

// partitions returns all partitions with the reassignments in progress.
func (c *Cluster) partitions(ctx context.Context) (all []*Partition, err error) {
	// Both come from one broker, in this order, so a move that completes in between is not taken for a larger replica set.
	via, err := c.brokerOtherThan(ctx, -1)
	if err != nil {
		return nil, err
	}
	running, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	byName := map[string]*Partition{}
	for _, topic := range metadata.Topics {
		for _, d := range topic.Partitions {
			p := &Partition{Topic: *topic.Topic, Partition: d.Partition, From: d.Replicas, To: d.Replicas, offline: d.Leader < 0}
			all, byName[p.String()] = append(all, p), p
		}
	}
	for _, topic := range running.Topics {
		for _, r := range topic.Partitions {
			if p := byName[(&Partition{Topic: topic.Topic, Partition: r.Partition}).String()]; p != nil {
				p.From, p.To = except(r.Replicas, r.AddingReplicas...), except(r.Replicas, r.RemovingReplicas...)
			}
		}
	}
	return all, responseError(running.ErrorCode, running.ErrorMessage)
}
