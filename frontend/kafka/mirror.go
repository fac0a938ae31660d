package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// Mirrors serves the requests of `ringlog mirror`.
type Mirrors interface {
	// Serve takes and returns JSON. Without mayChange it must change nothing.
	Serve(ctx context.Context, request []byte, mayChange bool) []byte
}

// serveMirrorTag responds to adminwire.MirrorTag. The API that carries it has been authorized: UpdateFeatures, which
// needs Alter on the cluster, may change mirrors, and ListPartitionReassignments, which needs Describe, may not.
func serveMirrorTag(ctx context.Context, c *call, request, response *kmsg.Tags, mayChange bool) {
	mirrors := c.session.protocol.mirrors
	request.Each(func(tag uint32, body []byte) {
		if tag == adminwire.MirrorTag && mirrors != nil {
			response.Set(tag, mirrors.Serve(ctx, body, mayChange))
		}
	})
}
