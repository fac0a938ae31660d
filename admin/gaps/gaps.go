// Package gaps asks a partition's leader to give up the offsets that no copy has.
//
// This package is implementation, and can change in any release.
package gaps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// rejection is a Kafka error with the broker's own message.
type rejection struct {
	code    *kerr.Error
	message string
}

func (r *rejection) Error() string { return r.message + " (" + r.code.Message + ")" }
func (r *rejection) Unwrap() error { return r.code }

// Accept has the leader carry out a request within timeout. The request may be repeated.
func Accept(ctx context.Context, client *kgo.Client, r adminwire.GapRequest, timeout time.Duration) (adminwire.Gaps, error) {
	leader, err := leaderOf(ctx, client, r.Topic, r.Partition)
	if err != nil {
		return adminwire.Gaps{}, err
	}
	body, _ := json.Marshal(r) // strings and numbers cannot fail
	request := &kmsg.DeleteRecordsRequest{TimeoutMillis: int32(min(timeout, 24*time.Hour).Milliseconds())}
	request.UnknownTags.Set(adminwire.GapTag, body)
	carrier, err := request.RequestWith(ctx, client.Broker(int(leader)))
	if err != nil {
		return adminwire.Gaps{}, err
	}
	var response adminwire.GapResponse
	err = fmt.Errorf("broker %d runs a release that cannot accept gaps; upgrade it, or use ringlog topic trim", leader)
	carrier.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.GapTag {
			err = json.Unmarshal(value, &response)
		}
	})
	if err == nil && response.ErrorCode != 0 {
		err = &rejection{kerr.TypedErrorForCode(response.ErrorCode), response.Error}
	}
	return response.Gaps, err
}

func leaderOf(ctx context.Context, client *kgo.Client, topic string, partition int32) (int32, error) {
	metadata, err := kadm.NewClient(client).Metadata(ctx, topic)
	if err != nil {
		return 0, err
	}
	detail := metadata.Topics[topic]
	p, exists := detail.Partitions[partition]
	switch {
	case detail.Err != nil:
		err = detail.Err
	case !exists:
		err = kerr.UnknownTopicOrPartition
	case p.Leader < 0:
		err = errors.Join(kerr.LeaderNotAvailable, errors.New("see ringlog cluster status"))
	default:
		return p.Leader, nil
	}
	return 0, fmt.Errorf("partition %d of topic %q: %w", partition, topic, err)
}
