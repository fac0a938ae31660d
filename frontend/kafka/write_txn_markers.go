package kafka

// WriteTxnMarkers (key 27): versions 1 and 2.
//
// Administrators use it to abort a hanging transaction (KIP-664). Coordinators send their markers over the peer port.

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/txn"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/overlap"
)

func writeTxnMarkers(ctx context.Context, c *call, request *kmsg.WriteTxnMarkersRequest, response *kmsg.WriteTxnMarkersResponse) {
	b, onlyHanging := c.session.protocol.broker, false
	request.UnknownTags.Each(func(tag uint32, _ []byte) { onlyHanging = onlyHanging || tag == adminwire.OnlyHangingTag })
	end := b.Transactions().ForceMarker
	if onlyHanging {
		end = func(ctx context.Context, p txn.Partition, marker txn.Marker) error {
			return b.Transactions().AbortHanging(ctx, p, marker.Producer)
		}
	}
	for _, m := range request.Markers {
		marker := txn.Marker{Producer: txn.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}, Serial: m.CoordinatorEpoch, Commit: m.Committed}
		result := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			numbers := once(t.Partitions)
			topic.Partitions = make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(numbers))
			overlap.Each(len(numbers), overlap.Waits, func(i int) { // entries stay in order, since two may name one partition
				err := end(ctx, txn.Partition{Topic: t.Topic, Number: numbers[i]}, marker)
				topic.Partitions[i] = kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: numbers[i], ErrorCode: c.failed(err)}
			})
			result.Topics = append(result.Topics, topic)
		}
		response.Markers = append(response.Markers, result)
	}
}
