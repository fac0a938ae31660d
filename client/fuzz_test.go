package client

import (
	"bytes"
	"math"
	"testing"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// FuzzPushedFrames feeds arbitrary bytes to the frame reader and the consumer's decoder.
func FuzzPushedFrames(f *testing.F) {
	for codec := range record.CodecZstd + 1 {
		var b record.Builder
		b.Reset(record.BuilderOptions{Codec: codec})
		b.Append(1, []byte("k"), []byte("v"), Header{Key: []byte("h")})
		batch, _ := b.Build()
		data := append(new(wire.Codec).Append(make([]byte, wire.HeaderBytes), &wire.Section{Bytes: int32(len(batch))}), batch...)
		wire.Header{Length: len(data), Kind: wire.KindRecords}.Put(data)
		f.Add(bytes.Repeat(data, 2))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		source := &feed{conn: &conn{}}
		source.cursors = []*cursor{{next: AtOffset(0), feed: source}}
		s := &Consumer{client: new(Client), view: new(snapshot), config: ConsumerConfig{MaxPollRecords: 3, PrefetchBytes: math.MaxInt32}, feeds: map[string]*feed{"": source}}
		defer s.decoder.reader.Close()
		for r, next := bytes.NewReader(data), new(frame); next.read(r) == nil; next = new(frame) {
			next.conn = source.conn
			s.inbox.onPush(next)
		}
		last := int64(-1)
		for records := s.decode(); len(records) > 0; records = s.decode() {
			for _, r := range records {
				if r.Offset <= last && last < math.MaxInt64 {
					t.Fatalf("offset %d after %d", r.Offset, last)
				}
				last = r.Offset
			}
		}
	})
}
