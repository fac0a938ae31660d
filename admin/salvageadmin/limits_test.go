package salvageadmin

import (
	"errors"
	"testing"

	"ringlog/record"
)

func TestLimitsRejectWhatDecodesTooLarge(t *testing.T) {
	for _, c := range []struct {
		records, bytes, headers int
		want                    error
	}{{2, 90_000, 1, nil}, {1, 110_000, 0, errLimit}, {1, 0, 2000, errLimit}, {5, 90_000, 0, errLimit}} {
		var b record.Builder
		b.Reset(record.BuilderOptions{Codec: record.CodecGzip})
		for range c.records {
			b.Append(1, nil, make([]byte, c.bytes), make([]record.Header, c.headers)...)
		}
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		for limits, want := range map[Limits]error{{}: nil, {RecordBytes: 100_000, BatchBytes: 300_000}: c.want} {
			err := eachRecord(batch, limits, func(r *record.Record) error {
				if len(r.Value) != c.bytes {
					t.Errorf("%+v: visited a value of %d bytes", c, len(r.Value))
				}
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("%+v within %+v: got %v", c, limits, err)
			}
		}
	}
}
