package kafka

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// ExpiryResumer serves `ringlog cluster expiry resume`.
type ExpiryResumer interface {
	// ResumeExpiry takes an operator's word for the time.
	ResumeExpiry(ctx context.Context, nowMillis int64) error
}

// serveResumeExpiry responds to adminwire.ResumeExpiryTag in a request that may alter the cluster.
func serveResumeExpiry(ctx context.Context, c *call, request, response *kmsg.Tags) {
	resume := c.session.protocol.resumeExpiry
	request.Each(func(tag uint32, body []byte) {
		if tag != adminwire.ResumeExpiryTag || resume == nil {
			return
		}
		var stated adminwire.ResumeExpiry
		var result adminwire.ResumeExpiryResult
		err := json.Unmarshal(body, &stated)
		if err == nil {
			err = resume.ResumeExpiry(ctx, stated.NowMillis)
		}
		if err != nil {
			result.Error = err.Error()
		}
		if encoded, err := json.Marshal(result); err == nil {
			response.Set(tag, encoded)
		}
	})
}
