package record

import (
	"bytes"
	"testing"
)

// The ranges are those of the topic settings.
func TestEveryLevelCompresses(t *testing.T) {
	plain := bytes.Repeat([]byte("a record "), 100)
	for codec, levels := range map[Codec][2]int{CodecGzip: {-1, 9}, CodecLZ4: {1, 17}, CodecZstd: {-7, 22}} {
		for level := levels[0]; level <= levels[1]; level++ {
			packed, err := compressLevel(nil, codec, level, plain)
			if err != nil || len(packed) >= len(plain) {
				t.Fatalf("%v at level %d: %d bytes, %v", codec, level, len(packed), err)
			}
			if got, err := Decompress(nil, codec, packed, int64(len(plain))); err != nil || !bytes.Equal(got, plain) {
				t.Errorf("%v at level %d: %d bytes come back, %v", codec, level, len(got), err)
			}
		}
	}
}
