package kafka

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/features"
	"ringlog/meta"
)

// serveGapTag serves `ringlog topic accept-gap`.
func serveGapTag(ctx context.Context, c *call, request, response *kmsg.Tags) {
	request.Each(func(tag uint32, body []byte) {
		if tag != features.GapTag {
			return
		}
		gaps, err := c.acceptGap(ctx, body)
		r := features.GapResponse{Gaps: gaps}
		if err != nil {
			r.ErrorCode, r.Error = c.failed(err), message(err)
		}
		if encoded, err := json.Marshal(r); err == nil {
			response.Set(tag, encoded)
		}
	})
}

func (c *call) acceptGap(ctx context.Context, body []byte) (features.Gaps, error) {
	var q features.GapRequest
	if json.Unmarshal(body, &q) != nil {
		return features.Gaps{}, fmt.Errorf("%w: malformed request to accept a gap", errInvalidRequest)
	}
	if err := c.access().Check(meta.OpDelete, meta.ACLTopic, q.Topic); err != nil {
		return features.Gaps{}, err
	}
	b := c.session.protocol.broker
	topic, err := b.Topic([]byte(q.Topic))
	if err != nil {
		return features.Gaps{}, err
	}
	return b.AcceptGap(ctx, topic, q)
}
