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

// hasEndMarker reports whether the broker has ended a part with an empty batch, which stands for the records that
// compaction has removed from the end of the log.
func hasEndMarker(part *broker.FetchPart) bool {
	return len(part.Batches) > 0 && len(part.Batches[len(part.Batches)-1]) == record.HeaderBytes
}

// checkEndMarker delays a response that has only the end marker, and removes the marker for old clients.
func (c *fetchCall) checkEndMarker(part *broker.FetchPart) {
	if !hasEndMarker(part) {
		return
	}
	if part.Bytes == record.HeaderBytes {
		c.pause = max(c.pause, min(c.fetch.Wait, endMarkerPause))
	}
	if c.version < endMarkerVersionMin {
		part.Batches, part.Bytes = part.Batches[:len(part.Batches)-1], part.Bytes-record.HeaderBytes
	}
}

// replaceEndMarker returns a part's batches, what follows them and the size of both. The empty batch becomes a commit
// marker of no producer: kafkajs and librdkafka ignore an empty batch, but commit the offset of a control record.
func (c *fetchCall) replaceEndMarker(part *broker.FetchPart) (batches [][]byte, marker []byte, size int) {
	if !hasEndMarker(part) {
		return part.Batches, nil, part.Bytes
	}
	last := len(part.Batches) - 1
	empty := record.Batch(part.Batches[last])
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: empty.LastOffset(), LeaderEpoch: empty.LeaderEpoch(), Control: true, Transactional: true})
	b.AppendEndTransaction(c.session.protocol.broker.Now(), record.ControlCommit, 0)
	marker, err := b.Build()
	if err != nil {
		panic("kafka: building an end marker: " + err.Error()) // only a compressor fails
	}
	return part.Batches[:last], marker, part.Bytes - len(empty) + len(marker)
}
