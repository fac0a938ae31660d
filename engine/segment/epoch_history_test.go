package segment

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestCheckpointWithRecentEpochs(t *testing.T) {
	want := &Checkpoint{Run: 2, Logs: []CheckpointLog{
		{LogID: [16]byte{1}, Durable: 9, EpochsBelow: 4, Recent: &RecentEpochs{[]Epoch{{3, 4}, {5, 9}}}},
		{LogID: [16]byte{2}, Durable: 3, HighWatermark: 2},
		{LogID: [16]byte{3}, Unproven: true, Recent: new(RecentEpochs)},
	}}
	file, err := os.ReadFile("testdata/epochs.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeCheckpoint(file); err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(want.Encode(), file) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
	slices.Reverse(want.Logs[0].Recent.Epochs)
	if _, err := DecodeCheckpoint(want.Encode()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("falling epochs: %v", err)
	}
}

func TestEpochHistory(t *testing.T) {
	entry := CheckpointLog{Gen: 1, EpochsBelow: 10}
	entry.SetEpochHistory([]Epoch{{1, 0}, {3, 10}, {5, 20}})
	for name, c := range map[string]struct {
		manifest Manifest
		want     []Epoch
		complete bool
	}{
		"older manifest":      {Manifest{Gen: 1, Epochs: []Epoch{{1, 0}}}, []Epoch{{1, 0}, {3, 10}, {5, 20}}, true},
		"newer manifest":      {Manifest{Gen: 1, Epochs: []Epoch{{1, 0}, {3, 10}, {6, 15}}}, []Epoch{{1, 0}, {3, 10}, {6, 15}}, true},
		"after a truncation":  {Manifest{Gen: 2, Epochs: []Epoch{{1, 0}}}, []Epoch{{1, 0}}, true},
		"during a truncation": {Manifest{State: Cutting, Epochs: []Epoch{{1, 0}}}, []Epoch{{1, 0}}, true},
		"during a reset":      {Manifest{Epochs: []Epoch{{1, 0}}}, []Epoch{{1, 0}}, false},
	} {
		if got, complete := entry.EpochHistory(&c.manifest); !slices.Equal(got, c.want) || complete != c.complete {
			t.Errorf("%s: %v, complete %t", name, got, complete)
		}
	}
}
