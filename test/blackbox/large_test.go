package blackbox

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

const largeValueBytes = 70_000_000

// A record above 64 MiB is compacted and recompressed like any other.
func TestLargeDecompressedRecords(t *testing.T) {
	t.Parallel()
	s := newStage(t, "log.cleaner.backoff.ms=86400000")
	c, _ := s.fill(0, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0", "max.message.bytes=10000000")
	pattern := make([]byte, 1000) // codecs are slow on runs of a single byte
	_, _ = rand.NewChaCha8([32]byte{}).Read(pattern)
	value := bytes.Repeat(pattern, largeValueBytes/len(pattern))
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: record.CodecSnappy})
	b.Append(oldTimestamp, []byte("kept"), value)
	b.Append(oldTimestamp+1, []byte("replaced"), testenv.Volume(value[:1], value))
	c.mustProduce(9, built(&b))
	replace := func() { c.mustProduce(9, compressible(record.CodecNone, 1, "replaced")) } // also rolls a segment
	replace()

	b.Reset(record.BuilderOptions{Codec: record.CodecLZ4})
	b.Append(oldTimestamp, []byte("key"), value)
	toRecompress := built(&b)

	// Compaction starts only now, because each pass decompresses the large batch.
	replace()
	altered, err := s.admin().AlterBrokerConfigs(s.context(), []kadm.AlterConfig{{Name: "log.cleaner.backoff.ms", Value: new("50")}})
	expect(s, "AlterConfigs", err, nil)
	expect(s, "AlterConfigs", altered[0].Err, nil)
	expect(s, "compaction", devcluster.Await(s.context(), "a dropped record", func(ctx context.Context) error {
		if s.broker.Metric("ringlog_engine_compaction_dropped_records_total") == 0 {
			replace()
			return errors.Join(errors.New("none"), pacing.Sleep(ctx, 3*time.Second))
		}
		return nil
	}), nil)
	s.await("the replaced record is removed", func() bool { return batches(c.fetch(12, 0).RecordBatches)[0].RecordCount() == 1 })
	s.expectLargeValue(c, "kept")

	for codec, want := range map[string]int16{"zstd": 0, "uncompressed": kerr.MessageTooLarge.Code} {
		s.topic = codec
		c, _ = s.fill(0, "compression.type="+codec, "max.message.bytes=10000000")
		expect(s, fmt.Sprint("recompressed as ", codec), c.produce(9, toRecompress).ErrorCode, want)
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

// zstdRuns builds the same records as compressible with zstd, from run-length blocks instead of compressing them.
func zstdRuns(valueBytes int, keys ...string) record.Batch {
	const rawBlock, runBlock, lastBlock, blockBytesMax, windowExponent = 0, 1 << 1, 1, 128 << 10, 23
	batch := append(compressible(record.CodecNone, 0, keys...)[:recordsAt], 0x28, 0xb5, 0x2f, 0xfd, 0, (windowExponent-10)<<3)
	batch[attributesAt+1] = byte(record.CodecZstd)
	block := func(kind, size int, content ...byte) {
		header := size<<3 | kind
		batch = append(append(batch, byte(header), byte(header>>8), byte(header>>16)), content...)
	}
	for i, key := range keys {
		// Attributes, timestamp delta, offset delta, key and value length.
		fields := binary.AppendVarint(binary.AppendVarint([]byte{0}, int64(i)), int64(i))
		fields = binary.AppendVarint(append(binary.AppendVarint(fields, int64(len(key))), key...), int64(valueBytes))
		fields = append(binary.AppendVarint(nil, int64(len(fields)+valueBytes+1)), fields...)
		block(rawBlock, len(fields), fields...)
		for left := valueBytes; left > 0; left -= blockBytesMax {
			block(runBlock, min(left, blockBytesMax), 'x')
		}
		block(rawBlock, 1, 0) // no headers
	}
	block(rawBlock|lastBlock, 0)
	return seal(batch)
}
