package txnadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// Hanging is a transaction that no coordinator will end, with the leader of its partition.
type Hanging struct {
	adminwire.Hanging
	Broker  int32 `json:"broker"`
	Aborted bool  `json:"aborted"`
}

// ListHanging asks every broker. If some do not respond, it returns what the others have found, and an error.
func ListHanging(ctx context.Context, client *kgo.Client) ([]Hanging, error) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	list := []Hanging{}
	for _, id := range brokers.NodeIDs() {
		facts, failure := askFacts(ctx, client.Broker(int(id)))
		if failure == nil && facts.HangingCount > len(facts.Hanging) {
			failure = fmt.Errorf("it has %d more hanging transactions than it lists; repeat the command after an abort", facts.HangingCount-len(facts.Hanging))
		}
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("broker %d: %w", id, failure))
		}
		for _, h := range facts.Hanging {
			list = append(list, Hanging{Hanging: h, Broker: id})
		}
	}
	return list, err
}

func askFacts(ctx context.Context, broker *kgo.Broker) (facts health.Broker, err error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{}
	request.UnknownTags.Set(adminwire.HealthTag, []byte{1})
	response, err := request.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return facts, err
	}
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.HealthTag {
			err = json.Unmarshal(value, &facts)
		}
	})
	if err == nil && !facts.FindsHanging {
		err = errors.New("it cannot check all transactions, because a coordinator is unavailable or a broker runs an older release")
	}
	return facts, err
}

// AbortHanging aborts the transactions, and marks those for which that succeeded.
func AbortHanging(ctx context.Context, client *kgo.Client, list []Hanging) (err error) {
	for i := range list {
		h := &list[i]
		request := kmsg.NewPtrWriteTxnMarkersRequest()
		request.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: h.ProducerID, ProducerEpoch: h.Epoch,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: h.Topic, Partitions: []int32{h.Partition}}}}}
		request.UnknownTags.Set(adminwire.OnlyHangingTag, nil)
		response, failure := request.RequestWith(ctx, client.Broker(int(h.Broker)))
		if failure == nil {
			failure = markerError(response)
		}
		if h.Aborted = failure == nil; failure != nil {
			err = errors.Join(err, fmt.Errorf("producer %d in %s-%d: %w", h.ProducerID, h.Topic, h.Partition, failure))
		}
	}
	return err
}

func markerError(r *kmsg.WriteTxnMarkersResponse) error {
	if len(r.Markers) != 1 || len(r.Markers[0].Topics) != 1 || len(r.Markers[0].Topics[0].Partitions) != 1 {
		return errors.New("the response lacks the partition")
	}
	err := kerr.ErrorForCode(r.Markers[0].Topics[0].Partitions[0].ErrorCode)
	if errors.Is(err, kerr.CorruptMessage) {
		return errors.New("the transaction spans unreadable offsets: wait for their repair, or run ringlog topic accept-gap, then repeat the command")
	}
	return err
}
