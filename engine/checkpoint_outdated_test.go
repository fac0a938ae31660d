package engine

import (
	"fmt"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// backUp reads a file and returns a function that writes that content to a path.
func (s *epochScene) backUp(name string) (restore func(to string)) {
	content, err := s.disk.ReadFile(name)
	if err != nil {
		s.Fatal(err)
	}
	return func(to string) {
		if err := s.disk.WriteFile(to, content); err != nil {
			s.Fatal(err)
		}
	}
}

func TestRestoredCheckpointDoesNotHideNewEpochs(t *testing.T) {
	for _, journalBytes := range []int64{0, 1 << 20} {
		for _, truncated := range []bool{false, true} {
			t.Run(fmt.Sprint(journalBytes, truncated), func(t *testing.T) {
				s := emptyCheckpointedScene(t, LogConfig{}, journalBytes).add(50_000, 2)
				restore := s.backUp(segment.CheckpointName(0))
				if truncated {
					if err := s.step.Truncate(t.Context(), s.id, s.fill(1, 50_000)[0].BaseOffset()); err != nil {
						t.Fatal(err)
					}
				}
				s.add(50_000, 4, 6)
				restore(segment.CheckpointName(0))
				for range 2 {
					s.restart(0, false)
					s.expectHistory(0)
					s.expect(s.all, s.readAll(0))
				}
			})
		}
	}
}

func TestRaisedEpochsDoNotRefuteACurrentCheckpoint(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6)
	s.restart(7, false, 6, 7) // a batch of the known epoch follows
	s.expectHistory(1)

	s = emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6)
	s.checkpointWithoutEpochs()
	s.restart(7, false, 7, 8) // the checkpoint is newer than these
	s.expectHistory(1)
}

// addSingle fills the log so that only its last batch has epoch 6, and calls before ahead of that batch.
func (s *epochScene) addSingle(size int, before func()) {
	s.add(size, 2, 4)
	s.all = append(s.all, s.fill(2, size)...)
	before()
	s.leadUnder(6)
	s.all = append(s.all, s.fill(1, size)...)
	s.add(size)
}

func TestRepairKeepsAnEpochThatARestoredFileMayLack(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0)
	var restore func(string)
	s.addSingle(1000, func() { restore = s.backUp(segment.CheckpointName(0)) })
	restore(segment.CheckpointName(0))
	s.restart(0, false)
	s.add(1000, 8)
	for quarantined, guess := range []bool{false, true} {
		if _, err := s.step.Narrow(t.Context(), s.id, guess); err != nil || len(s.log.Quarantined()) != 1-quarantined {
			t.Fatalf("guess %v: quarantined %v: %v", guess, s.log.Quarantined(), err)
		}
	}
}

// The log has moved away from the shard whose checkpoint is left.
func TestMissingCheckpointDoesNotHideANewEpoch(t *testing.T) {
	for _, journalBytes := range []int64{0, 1 << 20} {
		t.Run(fmt.Sprint(journalBytes), func(t *testing.T) {
			s := emptyCheckpointedScene(t, LogConfig{}, journalBytes)
			var restore func(string)
			s.addSingle(50_000, func() { restore = s.backUp(segment.CheckpointName(0)) })
			restore(segment.CheckpointName(1))
			if err := s.step.onLog(t.Context(), s.id, func(j *job, _ *Log) error { return j.simple(disk.Unlink, segment.CheckpointName(0)) }); err != nil {
				t.Fatal(err)
			}
			s.restart(0, false)
			s.expectHistory(0)
			s.expect(s.all, s.readAll(0))
		})
	}
}

func TestRestoredCheckpointDoesNotHideBatchesAboveItsLimit(t *testing.T) {
	overhead := len(emptyCheckpointedScene(t, LogConfig{}, 0).fill(1, 4000)[0]) - 4000
	for _, size := range []int{1000, 50_000, disk.BlockBytes - overhead} { // the last puts a header at the limit
		for _, epochs := range [][]int32{{2, 2}, {4, 6}} {
			s := emptyCheckpointedScene(t, LogConfig{}, 0).add(size, 2)
			s.close()
			restore := s.backUp(segment.CheckpointName(0))
			s.restart(0, false)
			s.log.epochLead = -1 // the rig leads under the next epoch
			s.add(size, epochs...)
			restore(segment.CheckpointName(0))
			for range 2 {
				s.restart(0, false)
				s.expectHistory(0)
				s.expect(s.all, s.readAll(0))
			}
		}
	}
}
