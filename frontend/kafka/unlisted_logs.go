package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// UnlistedLogs serves the requests of `ringlog cluster logs`.
type UnlistedLogs interface {
	// Serve takes and returns JSON.
	Serve(ctx context.Context, request []byte) []byte
}

// serveUnlistedLogsTag responds to adminwire.UnlistedLogsTag. UpdateFeatures has been authorized: it needs Alter on the cluster.
func serveUnlistedLogsTag(ctx context.Context, c *call, request *kmsg.UpdateFeaturesRequest, response *kmsg.Tags) {
	request.UnknownTags.Each(func(tag uint32, body []byte) {
		if logs := c.session.protocol.unlistedLogs; tag == adminwire.UnlistedLogsTag && logs != nil && !request.ValidateOnly {
			response.Set(tag, logs.Serve(ctx, body))
		}
	})
}
