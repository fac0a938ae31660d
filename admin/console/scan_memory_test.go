package console

import (
	"context"
	"errors"
	"testing"

	"ringlog/broker/admission"
	"ringlog/record"
)

func TestScanChargesLargeCompressedRecords(t *testing.T) {
	var builder record.Builder
	builder.Reset(record.BuilderOptions{Codec: record.CodecZstd})
	sizes := []int{1, 2 << 20, 1, 5 << 20}
	for _, size := range sizes {
		builder.Append(0, nil, make([]byte, size))
	}
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	log, memory := fakeLog{batches: []record.Batch{batch}}, admission.New(8<<20)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	scan := func(backward bool, from int64) (*scanResult, error) {
		s := scanner{scanRequest: &scanRequest{Limit: 9, Backward: backward}, result: &scanResult{End: 4, Next: from}, read: log.read, budget: 1 << 20,
			memory: scanMemory{ctx: ended, memory: memory}}
		return s.result, s.run(0)
	}
	result, err := scan(false, 0)
	if err != nil || len(result.Records) != len(sizes) || result.Records[3].Value.Size != sizes[3] || memory.Usage().InUseBytes != 0 {
		t.Fatalf("got %+v, %v, and memory %+v", result, err, memory.Usage())
	}
	if err := memory.Take(t.Context(), new(admission.Holding), 7<<20); err != nil {
		t.Fatal(err)
	}
	if result, err = scan(false, 0); !errors.Is(err, errScanMemory) || len(result.Records) != 1 || result.Next != 1 {
		t.Errorf("forward without memory: got %+v, %v", result, err)
	}
	if result, err = scan(true, 4); !errors.Is(err, errScanMemory) || len(result.Records) != 0 || result.Next != 4 {
		t.Errorf("backward without memory: got %+v, %v", result, err)
	}
}
