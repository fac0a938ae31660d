package replicationtest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ringlog/admin/drill/devcluster"
	"ringlog/record"
)

// sendSequence produces one idempotent batch to partition 0 on a node and returns the error in the response.
func sendSequence(ctx context.Context, node *kgo.Broker, sequence int32) error {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Idempotent: true, ProducerID: 1, BaseSequence: sequence})
	builder.Append(time.Now().UnixMilli(), nil, []byte("value"))
	batch, err := builder.Build()
	if err != nil {
		return err
	}
	request := kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	response, err := request.RequestWith(ctx, node)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}

func TestOnlyAConfirmedLeaderReportsASequenceGap(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	client := s.client(kgo.MaxVersions(kversion.V3_7_0()))
	var leader int32
	s.check(devcluster.Await(s.ctx, "the sequence error", func(ctx context.Context) error {
		leader = leader%3 + 1
		if err := sendSequence(ctx, client.Broker(int(leader)), 0); err != nil {
			return err
		}
		if err := sendSequence(ctx, client.Broker(int(leader)), 5); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			return fmt.Errorf("a gap got %v", err)
		}
		return nil
	}))
	// To the leader this looks like a network partition, behind which a successor may have taken sequences 1 to 4.
	s.Nodes[leader%3].Kill()
	s.Nodes[(leader+1)%3].Kill()
	if err := sendSequence(s.ctx, client.Broker(int(leader)), 5); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Fatalf("a gap got %v without followers", err)
	}
}
