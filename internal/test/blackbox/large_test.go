package blackbox

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/record"
)

const largeValueBytes = 70_000_000

// A record above 64 MiB is compacted and recompressed like any other.
func TestLargeDecompressedRecords(t *testing.T) {
	t.Parallel()
	s := newStage(t, "log.cleaner.backoff.ms=50")
	c, _ := s.fill(0, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0.0001", "max.message.bytes=10000000")
	large := compressible(record.CodecSnappy, largeValueBytes, "kept", "replaced")
	c.mustProduce(9, large)
	s.await("the replaced record is removed", func() bool {
		c.mustProduce(9, compressible(record.CodecNone, 1, "replaced"))
		return batches(c.fetch(12, 0).RecordBatches)[0].RecordCount() == 1
	})
	s.expectLargeValue(c, "kept")

	for codec, want := range map[string]int16{"zstd": 0, "uncompressed": kerr.MessageTooLarge.Code} {
		s.topic = codec
		c, _ = s.fill(0, "compression.type="+codec)
		expect(s, fmt.Sprint("recompressed as ", codec), c.produce(9, compressible(record.CodecLZ4, largeValueBytes, "key")).ErrorCode, want)
		if want == 0 {
			s.expectLargeValue(c, "key")
		}
	}
}

func (s *stage) expectLargeValue(c *connection, key string) {
	s.Helper()
	reader := record.Reader{DecompressedBytesMax: 2 * largeValueBytes}
	defer reader.Close()
	reader.Reset(batches(c.fetch(12, 0).RecordBatches)[0])
	expect(s, "a record", reader.Next(), true)
	expect(s, "key", string(reader.Record().Key), key)
	expect(s, "value", len(reader.Record().Value), largeValueBytes)
}
