package record

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestSequentialCallsShareOneZstdEncoder(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	src, dst := bytes.Repeat([]byte("several blocks "), 20_000), make([]byte, 0, 1<<20)
	allocatedAfter := func(calls int) uint64 {
		for range calls {
			if _, err := Compress(dst, CodecZstd, src); err != nil {
				t.Fatal(err)
			}
		}
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.TotalAlloc
	}
	first := allocatedAfter(1)
	if more := allocatedAfter(8) - first; more > 1<<20 {
		t.Errorf("later calls allocated %d bytes", more)
	}
}
