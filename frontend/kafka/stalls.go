package kafka

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/stalls"
	"ringlog/meta"
)

// serveStallsTag serves `ringlog stalls`. The request has been authorized: it needs Describe on the cluster.
func serveStallsTag(c *call, request, response *kmsg.Tags) {
	request.Each(func(tag uint32, body []byte) {
		var q stalls.Query
		if tag != adminwire.StallsTag || json.Unmarshal(body, &q) != nil {
			return
		}
		report := c.session.protocol.broker.Stalls().Report(q).Visible(func(topic string) bool {
			return c.session.security.Allows(meta.OpDescribe, meta.ACLTopic, topic)
		})
		if encoded, err := json.Marshal(report); err == nil {
			response.Set(tag, encoded)
		}
	})
}

// serveResourcesTag serves the verdict of `ringlog perf run`, with the same authorization.
func serveResourcesTag(c *call, request, response *kmsg.Tags) {
	request.Each(func(tag uint32, _ []byte) {
		if tag != adminwire.ResourcesTag {
			return
		}
		if encoded, err := json.Marshal(c.session.protocol.broker.Resources()); err == nil {
			response.Set(tag, encoded)
		}
	})
}
