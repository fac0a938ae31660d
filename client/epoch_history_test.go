package client

import (
	"testing"

	wire "ringlog/internal/nativewire"
)

// readEpochs is a cursor that has read epoch 1 from offset 10, epoch 3 from 50 and epoch 5 from 80 up to 100.
func readEpochs() *cursor {
	c := &cursor{next: AtOffset(100)}
	for _, start := range []epochStart{{1, 10}, {1, 20}, {3, 50}, {5, 80}, {5, 90}} {
		c.history.note(start.epoch, start.offset)
	}
	return c
}

func TestSharedUntil(t *testing.T) {
	for _, test := range []struct {
		name      string
		epoch     int32
		end, want int64
	}{
		{"same log", 5, 100, 100},
		{"longer log", 5, 200, 100},
		{"last epoch is shorter", 5, 85, 85},
		{"last epoch is missing", 3, 70, 70},
		{"an earlier epoch is longer", 3, 150, 80},
		{"two epochs are missing", 1, 150, 50},
		{"an epoch that the consumer never read", 4, 150, 80},
		{"unknown to the leader", -1, -1, 100},
	} {
		if got := readEpochs().history.sharedUntil(100, wire.EpochEnd{Epoch: test.epoch, Offset: test.end}); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
	if got := new(epochHistory).sharedUntil(100, wire.EpochEnd{Offset: 7}); got != 100 {
		t.Errorf("without a history: got %d", got)
	}
}

func TestCommittedEpoch(t *testing.T) {
	for offset, want := range map[int64]int32{10: -1, 11: 1, 50: 1, 51: 3, 100: 5, 101: -1} {
		if history := readEpochs().historyBefore(offset); history.latest() != want {
			t.Errorf("offset %d: epoch %d, want %d", offset, history.latest(), want)
		}
	}
}
