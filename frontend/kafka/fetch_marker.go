package kafka

import (
	"time"

	"ringlog/broker"
	"ringlog/record"
)

const (
	// endMarkerVersionMin is the first Fetch version that is sent an end marker. Of the clients
	// below it, kafka-go and kafka-python 2.0 pass control records to the application.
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

// appendEndMarker appends the records field for the broker's empty batch: a commit marker of no producer at that
// batch's last offset. kafkajs and librdkafka ignore an empty batch, but commit the offset of a control record.
func (c *fetchCall) appendEndMarker(dst []byte, empty record.Batch) []byte {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: empty.LastOffset(), LeaderEpoch: empty.LeaderEpoch(), Control: true, Transactional: true})
	b.AppendEndTransaction(c.session.protocol.broker.Now(), record.ControlCommit, 0)
	marker, err := b.Build()
	if err != nil {
		panic("kafka: building an end marker: " + err.Error()) // only a compressor fails
	}
	return append(appendBytesLen(dst, len(marker), c.flexible), marker...)
}
