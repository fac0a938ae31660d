package queue

import (
	"testing"

	"ringlog/group/share"
)

func TestShareReadCoversWhatAFetchTakes(t *testing.T) {
	const batchBytes = 16_000
	c := shareChunk{data: make([]byte, 2*batchBytes), batches: []share.Batch{{First: 32, Last: 47}, {First: 48, Last: 63}}}
	for records, batches := range map[int64]int{1: 1, 160: 10, 161: 11, 1 << 30: shareReadBytes / batchBytes} {
		if got := c.sizes().readBytes(records) / batchBytes; got != batches {
			t.Errorf("%d records: %d batches, want %d", records, got, batches)
		}
	}
}
