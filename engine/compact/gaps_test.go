package compact

import (
	"testing"

	"ringlog/record"
)

func TestGapBatchOfAStandaloneBrokerIsKept(t *testing.T) {
	for epoch, kept := range map[int16]bool{record.GapProducerEpoch: true, record.NoProducerEpoch: false} {
		var b record.Builder
		b.Reset(record.BuilderOptions{Idempotent: true, ProducerID: record.NoProducerID, ProducerEpoch: epoch, BaseSequence: -2})
		b.SetLastOffsetDelta(3)
		if batch, err := b.Build(); err != nil || provesAcceptance(batch) != kept {
			t.Errorf("producer epoch %d: want kept = %v (%v)", epoch, kept, err)
		}
	}
}
