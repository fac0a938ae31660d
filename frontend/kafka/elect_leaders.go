package kafka

// ElectLeaders (key 43): versions 0 to 2.
//
//	0    the preferred leader (KIP-183)
//	1    or any live replica, be it not in sync (KIP-460); an error for the whole answer
//	2    flexible
//
// As in Kafka, the response to a request for all partitions omits those that need no election. After an unclean
// election, the error message says what may have been lost.

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

// Election types of KIP-460.
const (
	electionPreferred = 0
	electionUnclean   = 1
)

func electLeaders(ctx context.Context, c *call, asked *kmsg.ElectLeadersRequest, answer *kmsg.ElectLeadersResponse) {
	if asked.ElectionType != electionPreferred && asked.ElectionType != electionUnclean {
		answer.ErrorCode = c.failed(fmt.Errorf("%w: unknown election type %d", errInvalidRequest, asked.ElectionType))
		return
	}
	ctx, cancel := within(ctx, asked.TimeoutMillis)
	defer cancel()
	b := c.session.protocol.broker
	names := electionNames(b.Image(), asked)
	losses, errs := b.Elect(ctx, names, asked.ElectionType == electionUnclean)
	for i, name := range names {
		if asked.Topics == nil && errors.Is(errs[i], meta.ErrElectionNotNeeded) {
			continue
		}
		result := kmsg.ElectLeadersResponseTopicPartition{Partition: name.Partition}
		if result.ErrorCode, result.ErrorMessage = c.answerTo(errs[i]); errs[i] == nil && losses != nil {
			result.ErrorMessage = new(losses[i][:min(len(losses[i]), messageBytesMax)])
		}
		if n := len(answer.Topics); n == 0 || answer.Topics[n-1].Topic != name.Topic {
			answer.Topics = append(answer.Topics, kmsg.ElectLeadersResponseTopic{Topic: name.Topic})
		}
		topic := &answer.Topics[len(answer.Topics)-1]
		topic.Partitions = append(topic.Partitions, result)
	}
}

// electionNames returns the requested partitions, each once.
func electionNames(image *meta.Image, asked *kmsg.ElectLeadersRequest) (names []broker.PartitionName) {
	if asked.Topics == nil {
		for topic, p := range image.Partitions() {
			names = append(names, broker.PartitionName{Topic: topic.Name, Partition: p.ID})
		}
	}
	seen := make(map[broker.PartitionName]bool)
	for _, topic := range asked.Topics {
		for _, number := range topic.Partitions {
			if name := (broker.PartitionName{Topic: topic.Topic, Partition: number}); !seen[name] {
				names, seen[name] = append(names, name), true
			}
		}
	}
	return names
}
