package kafka

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// serveGapTag serves `ringlog topic accept-gap`.
func serveGapTag(ctx context.Context, c *call, request, response *kmsg.Tags) {
	request.Each(func(tag uint32, body []byte) {
		if tag != adminwire.GapTag {
			return
		}
		gaps, err := c.acceptGap(ctx, body)
		r := adminwire.GapResponse{Gaps: gaps}
		if err != nil {
			r.ErrorCode, r.Error = c.failed(err), message(err)
		}
		if encoded, err := json.Marshal(r); err == nil {
			response.Set(tag, encoded)
		}
	})
}

func (c *call) acceptGap(ctx context.Context, body []byte) (adminwire.Gaps, error) {
	var q adminwire.GapRequest
	if json.Unmarshal(body, &q) != nil {
		return adminwire.Gaps{}, fmt.Errorf("%w: malformed request to accept a gap", errInvalidRequest)
	}
	if err := c.access().Check(meta.OpDelete, meta.ACLTopic, q.Topic); err != nil {
		return adminwire.Gaps{}, err
	}
	b := c.session.protocol.broker
	topic, err := b.Topic([]byte(q.Topic))
	if err != nil {
		return adminwire.Gaps{}, err
	}
	return b.AcceptGap(ctx, topic, q)
}
