package dump

import (
	"testing"
	"testing/fstest"

	"ringlog/engine/segment"
	"ringlog/meta"
)

func TestCheckpointsMergeAsAtStartup(t *testing.T) {
	for run, unproven := range map[uint64]bool{1: false, 3: true} {
		winner := segment.Checkpoint{Run: 2, Logs: []segment.CheckpointLog{{Recent: new(segment.RecentEpochs)}}}
		other := segment.Checkpoint{Run: run, Logs: []segment.CheckpointLog{{Unproven: true}}}
		s, err := Open(fstest.MapFS{segment.CheckpointName(0): {Data: winner.Encode()}, segment.CheckpointName(1): {Data: other.Encode()}})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.checkpoints()[meta.LogID{}]; got.Unproven != unproven || got.Recent != nil {
			t.Errorf("flag of run %d: unproven %t, recent epochs %v", run, got.Unproven, got.Recent)
		}
	}
}
