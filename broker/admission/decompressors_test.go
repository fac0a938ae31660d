package admission

import (
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

func TestDecompressorsAreCountedByCost(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.Decompressors, 1)
	inUse := func() [2]int {
		return [2]int{len(decompressors[record.CostDecompressor]), len(decompressors[record.CostBlock])}
	}
	for codec, want := range map[record.Codec][2]int{record.CodecNone: {}, record.CodecZstd: {1, 0}, record.CodecSnappy: {0, 1}} {
		var builder record.Builder
		builder.Reset(record.BuilderOptions{Codec: codec})
		builder.Append(0, nil, make([]byte, 2<<20))
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		d := AwaitDecompressor(batch)
		got := inUse()
		if d.Release(); got != want || inUse() != [2]int{} {
			t.Errorf("%v: took %v and kept %v, want %v", codec, got, inUse(), want)
		}
		if record.CostOf(batch) == record.CostBlock {
			only := AwaitDecompressor(batch)
			testenv.BlockAtLimit(t, limits.Decompressors, func() { AwaitDecompressor(batch).Release() }, only.Release)
		}
	}
}
