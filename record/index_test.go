package record

import (
	"fmt"
	"slices"
	"testing"
)

func TestExcerptHasTheSelectedRecordsUnchanged(t *testing.T) {
	describe := func(batch Batch, offsets ...int64) (records []string) {
		var reader Reader
		defer reader.Close()
		for reader.Reset(batch); reader.Next(); {
			if r := reader.Record(); offsets == nil || slices.Contains(offsets, r.Offset) {
				records = append(records, fmt.Sprint(r.Offset, r.Timestamp, r.Key, r.Value, r.headers))
			}
		}
		if err := reader.Err(); err != nil {
			t.Fatal(err)
		}
		return records
	}
	for _, codec := range []Codec{CodecNone, CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		var b Builder
		b.Reset(BuilderOptions{Codec: codec, BaseOffset: 100})
		for n := range int32(50) { // every other offset, as after compaction
			b.AppendAt(2*n, 1000+int64(n), []byte{byte(n)}, make([]byte, 7*n), Header{Key: []byte("h"), Value: []byte{byte(n)}})
		}
		batch, _ := b.Build()
		index, err := NewIndex(batch, 1<<20)
		if err != nil {
			t.Fatal(codec, err)
		}
		excerpt := index.Excerpt()
		if excerpt.Add(0, 99); excerpt.Batch() != nil {
			t.Errorf("%v: an excerpt of no records is not nil", codec)
		}
		excerpt.Add(90, 102)
		excerpt.Add(151, 151)
		excerpt.Add(195, 1<<40)
		got := excerpt.Batch()
		if err := Check(got); err != nil || !slices.Equal(describe(got), describe(batch, 100, 102, 196, 198)) {
			t.Errorf("%v: the excerpt has %v, %v", codec, describe(got), err)
		}
		if _, err := NewIndex(batch, 100); err == nil && codec != CodecNone {
			t.Errorf("%v: the limit is ignored", codec)
		}
		batch[len(batch)-1] ^= 1
		if _, err := NewIndex(batch, 1<<20); err == nil {
			t.Errorf("%v: a corrupt batch would get a new checksum", codec)
		}
	}
}
