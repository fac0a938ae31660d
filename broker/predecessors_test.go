package broker

import (
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func TestSuccessorsAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.SuccessorBatches, 2)
	var s successors
	first, second := sequencedPart(t, "a", 0, 0), sequencedPart(t, "a", 0, 1)
	const last = 3 * successorsMax
	for ; first.Partition <= last; first.Partition++ {
		_ = s.rejected(spanOf(first.Records), first, ErrNotLeader)
	}
	if count := len(s.recent) + len(s.older); count > 2*successorsMax {
		t.Errorf("%d batches are remembered", count)
	}
	for partition, want := range map[int32]error{0: ErrOutOfOrderSequence, last - 1: ErrAwaitingPredecessor, last: ErrAwaitingPredecessor} {
		second.Partition = partition
		if got := s.rejected(spanOf(second.Records), second, ErrOutOfOrderSequence); got != want {
			t.Errorf("partition %d: got %v, want %v", partition, got, want)
		}
	}
}

func TestGapIsReportedWhenThePredecessorIsGivenUp(t *testing.T) {
	for name, step := range map[string]int32{"retries": 0, "new batches": 1} {
		var s successors
		reject := func(topic string, sequence int32, err error) error {
			part := sequencedPart(t, topic, 0, sequence)
			return s.rejected(spanOf(part.Records), part, err)
		}
		_ = reject("a", 1, ErrNoSpace)
		if got := reject("b", 2, ErrOutOfOrderSequence); got != ErrOutOfOrderSequence {
			t.Errorf("another topic got %v", got)
		}
		for i := range int32(2 * deferralsMax) {
			if got := reject("a", 2+i*step, ErrOutOfOrderSequence); (got == ErrAwaitingPredecessor) != (i < deferralsMax) {
				t.Errorf("%s: attempt %d got %v", name, i, got)
			}
		}
	}
}
