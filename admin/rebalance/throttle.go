package rebalance

// A throttle has two parts: one rate for the whole cluster, and on each topic a list of the replicas that obey it.
// Topics that are throttled at the same time therefore share the rate. This file is the only one that changes either:
//
//   - A plan keeps the rate that is in use, unless it names another. It may do that only if it covers all topics that
//     use the rate.
//   - When moves end or are canceled, their topics lose their lists, and the rate goes with the last list.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

const (
	// UsualThrottle, as the throttle of a plan, stands for the rate that is in use, or else for 100 MiB/s.
	UsualThrottle = -1
	defaultRate   = 100 << 20

	rateSetting     = "follower.replication.throttled.rate"
	replicasSetting = "follower.replication.throttled.replicas"
	allReplicas     = "*"
	// listedReplicasMax keeps replicasSetting within the size of a configuration value.
	listedReplicasMax = 1500
)

// ErrThrottleInUse rejects a plan that would change the rate of topics that it does not cover.
var ErrThrottleInUse = errors.New("the throttle is in use")

// Throttle is what is set in a cluster.
type Throttle struct {
	// Rate is in bytes per second, or 0 if none is set for the whole cluster.
	Rate int64
	// Replicas has the lists that are set, by topic.
	Replicas map[string]string
}

// ThrottleOf reads the throttle from a broker's metadata.
func ThrottleOf(image *meta.Image) Throttle {
	t := Throttle{Replicas: map[string]string{}}
	t.Rate, _ = strconv.ParseInt(image.BrokerConfigs(meta.EveryBroker)[rateSetting], 10, 64)
	for topic := range image.Topics() {
		if list := topic.Configs[replicasSetting]; list != "" {
			t.Replicas[topic.Name] = list
		}
	}
	return t
}

// readThrottle leaves out what the user may not describe, and so could not change either.
func (c *Cluster) readThrottle(ctx context.Context, partitions []*Partition) (Throttle, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ConfigNames: []string{rateSetting}}}
	for topic := range topicsOf(partitions) {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{replicasSetting}})
	}
	via, err := c.brokerOtherThan(ctx, -1)
	if err != nil {
		return Throttle{}, err
	}
	response, err := request.RequestWith(ctx, via)
	if err != nil {
		return Throttle{}, err
	}
	t := Throttle{Replicas: map[string]string{}}
	for _, resource := range response.Resources {
		for _, config := range resource.Configs {
			switch value := *cmp.Or(config.Value, new("")); {
			case config.Name == rateSetting && config.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig:
				t.Rate, _ = strconv.ParseInt(value, 10, 64)
			case config.Name == replicasSetting && value != "":
				t.Replicas[resource.ResourceName] = value
			}
		}
	}
	return t, nil
}

func topicsOf(partitions []*Partition) map[string]bool {
	topics := map[string]bool{}
	for _, p := range partitions {
		topics[p.Topic] = true
	}
	return topics
}

// covers reports whether a topic is among those of a plan, where none stands for all.
func covers(topics []string, topic string) bool {
	return len(topics) == 0 || slices.Contains(topics, topic)
}

// users returns, in order, the topics that depend on the rate: those with a throttled move, and those of which an
// operator throttles all replicas. Any other list is left over from moves that have ended.
func (t Throttle) users(moves []*Partition, planned []string) []string {
	isMoving := topicsOf(moves)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.Replicas)), func(topic string) bool {
		return !isMoving[topic] && (t.Replicas[topic] != allReplicas || covers(planned, topic))
	})
}

// rateFor returns the rate of a plan for some topics, while moves are in progress.
func (t Throttle) rateFor(wanted int64, topics []string, moves []*Partition) (int64, error) {
	users := t.users(moves, topics)
	if t.Rate == 0 {
		users = nil
	}
	others := slices.DeleteFunc(slices.Clone(users), func(topic string) bool { return covers(topics, topic) })
	switch {
	case wanted == UsualThrottle && len(users) > 0:
		return t.Rate, nil
	case wanted == UsualThrottle:
		return defaultRate, nil
	case wanted != 0 && wanted != t.Rate && len(others) > 0:
		return 0, fmt.Errorf("%w: all topics share one rate, and topic %s is throttled to %s; "+
			"give no throttle to keep that rate, or add that topic to the plan to change it", ErrThrottleInUse, strings.Join(others, ", "), FormatRate(t.Rate))
	}
	return wanted, nil
}

// without returns the changes that remove the lists of all topics but the kept ones, and then also the unused rate.
func (t Throttle) without(kept []string) (changes []configChange) {
	for _, topic := range slices.Sorted(maps.Keys(t.Replicas)) {
		if !slices.Contains(kept, topic) {
			changes = append(changes, setConfig(kmsg.ConfigResourceTypeTopic, topic, replicasSetting, ""))
		}
	}
	if t.Rate != 0 && len(kept) == 0 {
		changes = append(changes, setConfig(kmsg.ConfigResourceTypeBroker, "", rateSetting, ""))
	}
	return changes
}

// throttle applies the plan's rate to its topics. The moves of other topics stay as they are.
func (c *Cluster) throttle(ctx context.Context, plan *Plan) error {
	if plan.Throttle == 0 {
		return c.keepThrottleOf(ctx, func(t Throttle, moves []*Partition) []string {
			return slices.DeleteFunc(t.users(moves, plan.topics), func(topic string) bool { return covers(plan.topics, topic) })
		})
	}
	lists := map[string][]string{}
	for _, p := range plan.Moves {
		for _, id := range p.added() {
			if covers(plan.topics, p.Topic) {
				lists[p.Topic] = append(lists[p.Topic], fmt.Sprintf("%d:%d", p.Partition, id))
			}
		}
	}
	changes := []configChange{setConfig(kmsg.ConfigResourceTypeBroker, "", rateSetting, strconv.FormatInt(plan.Throttle, 10))}
	for topic, list := range lists {
		if len(list) > listedReplicasMax {
			list = []string{allReplicas}
		}
		changes = append(changes, setConfig(kmsg.ConfigResourceTypeTopic, topic, replicasSetting, strings.Join(list, ",")))
	}
	return c.alter(ctx, changes...)
}

// unthrottle follows the end of the moves of some topics, or of all. It also removes what an interrupted run has left.
func (c *Cluster) unthrottle(ctx context.Context, topics []string) error {
	err := c.keepThrottleOf(ctx, func(t Throttle, moves []*Partition) []string { return t.users(moves, topics) })
	if err != nil {
		return fmt.Errorf("removing the throttle: %w", err)
	}
	return nil
}

// keepThrottleOf removes the throttle of all topics but those that choose returns.
func (c *Cluster) keepThrottleOf(ctx context.Context, choose func(t Throttle, moves []*Partition) []string) error {
	partitions, err := c.partitions(ctx)
	if err != nil {
		return err
	}
	t, err := c.readThrottle(ctx, partitions)
	if err != nil {
		return err
	}
	if changes := t.without(choose(t, moving(partitions))); len(changes) > 0 {
		return c.alter(ctx, changes...)
	}
	return nil
}

// DescribeThrottle says in a sentence which throttle the plan has, and which it replaces.
func (plan *Plan) DescribeThrottle() string {
	text := "The plan has no throttle"
	if plan.Throttle > 0 {
		text = "The throttle is " + FormatRate(plan.Throttle) + " per broker"
	}
	if plan.FormerThrottle > 0 {
		text += ", which replaces the " + FormatRate(plan.FormerThrottle) + " of the moves in progress"
	}
	return text + "."
}

// FormatRate prints the rate of a throttle without rounding.
func FormatRate(bytes int64) string {
	if bytes%(1<<20) == 0 {
		return fmt.Sprintf("%d MiB/s", bytes>>20)
	}
	return fmt.Sprintf("%d bytes/s", bytes)
}
