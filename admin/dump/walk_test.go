package dump

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"ringlog/record"
)

// TestOldBytesAreNotReadForEachSizeTheyClaim: what lies behind the end of a reused file looks like the begin of a batch at thousands of places. Only
// one whose offset may come next is read as far as its size says.
func TestOldBytesAreNotReadForEachSizeTheyClaim(t *testing.T) {
	const from = 1000
	old := make([]byte, 4*walkBytesLarge)
	for at := 0; at+record.HeaderBytes < len(old); at += record.HeaderBytes {
		header := old[at:]
		offset := uint64(from - 1) // of a batch that was there before
		if at%2 == 0 {
			offset = from + math.MaxInt32 + 1 + uint64(at)<<20 // of no segment that begins here
		}
		binary.BigEndian.PutUint64(header, offset)
		binary.BigEndian.PutUint32(header[8:], 3*walkBytesLarge)
		header[16] = record.Magic
	}
	w := &walker{}
	at, _, found, err := w.resync(&file{ReaderAt: bytes.NewReader(old), name: "old", size: int64(len(old))}, 0, int64(len(old)), from)
	if err != nil || found || at != int64(len(old)) {
		t.Errorf("a batch was found: %v at %d, %v", found, at, err)
	}
	if len(w.data) > walkBytesLarge {
		t.Errorf("%d bytes were read at once", len(w.data))
	}
}
