package replication

import (
	"bytes"
	"testing"

	"ringlog/record"
)

func TestRemainderOfAGapBatchKeepsItsAcceptance(t *testing.T) {
	gap := func(from, to int64) record.Batch {
		var b record.Builder
		b.Reset(record.BuilderOptions{BaseOffset: from, Idempotent: true, ProducerID: -1, ProducerEpoch: record.GapProducerEpoch, BaseSequence: -3})
		b.SetLastOffsetDelta(int32(to - from - 1))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return batch
	}
	if got, want := emptyRemainder(gap(4, 9), 6), gap(6, 9); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}
