package kafka

import (
	"time"

	"ringlog/broker"
	"ringlog/record"
)

const (
	// endMarkerVersionMin is the first Fetch version that is sent an empty batch. Of the clients
	// below it, kafka-go rewinds to offset 1 on one and kafka-python 2.0 raises an exception.
	endMarkerVersionMin = 11
	// endMarkerPause keeps a client that does not advance past the marker from polling in a loop.
	endMarkerPause = 100 * time.Millisecond
)

// checkEndMarker handles a partition whose remaining records were all compacted away, for which the
// broker returns one empty batch that moves the consumer to the log end.
func (c *fetchCall) checkEndMarker(part *broker.FetchPart) {
	if part.Bytes != record.HeaderBytes {
		return
	}
	c.pause = max(c.pause, min(c.fetch.Wait, endMarkerPause))
	if c.version < endMarkerVersionMin {
		part.Batches, part.Bytes = nil, 0
	}
}
