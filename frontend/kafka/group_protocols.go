package kafka

// What the heartbeat and describe APIs of consumer, share and streams groups have in common.

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/assign"
	"ringlog/meta"
)

func errProtocolDisabled(name string) error {
	return fmt.Errorf("%w: group.coordinator.rebalance.protocols does not contain %s", errUnsupportedVersion, name)
}

type assignedTopic = struct {
	TopicID     [16]byte
	Partitions  []int32
	UnknownTags kmsg.Tags
}

func assignedTopics[T ~assignedTopic](assignment assign.Partitions) (topics []T) {
	for _, of := range assignment {
		topics = append(topics, T{TopicID: of.Topic, Partitions: of.Partitions})
	}
	return topics
}

// groupResult has the fields that every described group has.
type groupResult struct {
	id         string
	code       int16
	message    *string
	operations int32
}

// describer describes groups of one type; D is the coordinator's response.
type describer[D interface {
	*group.ConsumerGroupDescription | *group.StreamsGroupDescription
}] struct {
	// unavailable, if not nil, is the error of every group.
	unavailable error
	operations  bool
	ask         func(b *broker.Broker, id string) broker.GroupAnswer
	errorOf     func(D) error
}

func errorOfDescription(d *group.ConsumerGroupDescription) error { return d.Err }

// each queries the groups concurrently and calls add once for each distinct id, with nil after an error.
func (d describer[D]) each(ctx context.Context, c *call, ids []string, add func(groupResult, D)) {
	ids = distinct(ids)
	askGroups(len(ids), func(i int) (pending broker.GroupAnswer) {
		if d.unavailable == nil {
			pending = d.ask(c.session.protocol.broker, ids[i])
		}
		return pending
	}, func(i int, pending broker.GroupAnswer) {
		var described D
		err := d.unavailable
		if err == nil {
			described, err = broker.AwaitGroup[D](ctx, pending)
		}
		if err == nil {
			err = d.errorOf(described)
		}
		result := groupResult{id: ids[i], operations: math.MinInt32}
		if result.code, result.message = c.answerTo(err); err != nil {
			described = nil
		} else if d.operations {
			result.operations = groupOperations
		}
		add(result, described)
	})
}

func (g guard) describeGroup(id string) error { return g.group(meta.OpDescribe, id) }

func (g guard) hidesTopic(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return g.hidden(meta.ACLTopic, name) })
}
