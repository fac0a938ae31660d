package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"ringlog/engine/segment"
	"ringlog/record"
)

func emptyCheckpointedScene(t *testing.T, config LogConfig, journalBytes int64) *epochScene {
	s := new(epochScene)
	s.rig, s.disk = crashRig(t, config, func(o *Options) { o.JournalBytes = journalBytes })
	s.step.EnableEpochCheckpoints()
	return s
}

// add appends three batches in each of the epochs.
func (s *epochScene) add(size int, epochs ...int32) *epochScene {
	for _, epoch := range epochs {
		s.leadUnder(epoch)
		s.all = append(s.all, s.fill(3, size)...)
	}
	s.want = slices.Clone(s.log.epochs)
	return s
}

func (s *epochScene) expectRewritten() {
	s.Helper()
	s.expectHistory(1)
	s.leadUnder(9)
	if _, err := s.step.Narrow(s.Context(), s.id, true); err != nil {
		s.Fatal(err)
	}
	s.expectHistory(0)
	s.expect(s.all, s.readAll(0))
}

func TestEpochCheckpointExposesAPlausibleEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		config  LogConfig
		journal int64
		size    int
	}{
		"no journal": {size: 1000},
		"relaxed":    {config: relaxedConfig, size: 1000},
		"direct":     {journal: storyRing, size: directBytes},
	} {
		for batch, epoch := range map[int]int32{0: 0, 2: 3, 3: 2, 5: 6, 6: 4, 8: 7} {
			t.Run(fmt.Sprint(name, batch), func(t *testing.T) {
				s := emptyCheckpointedScene(t, c.config, c.journal).add(c.size, 2, 4, 6)
				s.restart(epoch, false, batch)
				s.expectRewritten()
			})
		}
	}
}

func TestEpochCheckpointKeepsAWrongRunAtTheEnd(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6)
	s.restart(4, false, 6, 7, 8)
	s.expectHistory(1)
}

func TestEpochCheckpointSurvivesDestroyedHeaders(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6)
	s.killed(s.disk, func(content []byte) { clear(content[2*len(s.all[0]) : 6*len(s.all[0])]) }) // up to the checkpoint
	s.expectHistory(1)
	s.all[3].SetLeaderEpoch(2)
	if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err == nil {
		t.Error("a divergent copy was accepted")
	}
}

func TestEpochCheckpointIsCompletedByTheJournal(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 1<<20).add(1000, 2)
	s.checkpointWithoutEpochs()
	checkpoints := &s.step.shards[0].counters.checkpoints
	before := checkpoints.Load()
	if s.add(1000, 4, 6); checkpoints.Load() != before {
		t.Error("journaled appends caused a checkpoint")
	}
	s.restart(0, false)
	s.expectHistory(0)
	s.restart(4, false, 6)
	s.expectRewritten()
}

// A follower may get batches of the previous epoch for those offsets.
func TestEpochCheckpointForgetsAnEpochWithoutBatches(t *testing.T) {
	for _, journalBytes := range []int64{0, 1 << 20} {
		s := emptyCheckpointedScene(t, LogConfig{}, journalBytes).add(1000, 2)
		s.log.noteEpoch(8, s.log.next.offset+1) // as if the batches around it were in flight
		s.checkpointWithoutEpochs()
		s.restart(0, false)
		s.log.epochLead = -1 // the rig leads under the next epoch
		s.add(1000, 2, 4).restart(0, false)
		s.expectHistory(0)
	}
}

func TestEpochCheckpointFollowsATruncation(t *testing.T) {
	for kept, appended := range map[int][]int32{9: nil, 6: {8}} {
		s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6, 8)
		if err := s.step.Truncate(t.Context(), s.id, s.all[kept].BaseOffset()); err != nil {
			t.Fatal(err)
		}
		s.all = s.all[:kept]
		s.add(1000, appended...).restart(4, false, 6)
		s.expectRewritten()
	}
}

func TestEpochCheckpointDoesNotConfirmAGuess(t *testing.T) {
	s := newEpochScene(t)
	s.restart(2, true, 3)
	s.step.EnableEpochCheckpoints()
	s.checkpointWithoutEpochs()
	s.restart(0, false)
	if _, err := s.step.Patch(t.Context(), s.id, copyOf(s.all, 0)); err != nil {
		t.Fatal(err)
	}
	s.expectHistory(0)
}

func TestEpochCheckpointOfAnotherShardDoesNotHideNewEpochs(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4)
		s.checkpointWithoutEpochs()
		older, err := s.disk.ReadFile(segment.CheckpointName(0))
		s.add(1000, 6)
		newer, readErr := s.disk.ReadFile(segment.CheckpointName(0))
		if damaged {
			newer[40] ^= 1
		}
		if err := errors.Join(err, readErr, s.disk.WriteFile(segment.CheckpointName(0), older), s.disk.WriteFile(segment.CheckpointName(1), newer)); err != nil {
			t.Fatal(err)
		}
		s.restart(0, false)
		s.expectHistory(0)
	}
}

func TestEpochCheckpointIsSharedByAllLogs(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0)
	var logs []*Log
	for n := range byte(100) {
		s.id = LogID{0xee, n}
		s.open()
		s.fill(1, 100)
		s.leadUnder(2)
		logs = append(logs, s.log)
	}
	checkpoints := &s.step.shards[0].counters.checkpoints
	for _, most := range []int64{2, 0} { // the epoch's first appends, and its second ones
		before := checkpoints.Load()
		var last *produced
		for _, s.log = range logs {
			last = s.submit(batchOf(1, 1, 100, s.millis))
		}
		if s.settle(); last.answered != 1 || last.Appends[0].Err != nil {
			t.Fatalf("%d responses: %v", last.answered, last.Appends[0].Err)
		}
		if n := checkpoints.Load() - before; n > most {
			t.Errorf("%d checkpoints, want at most %d", n, most)
		}
	}
}

func TestLastBatchOfATruncatedLogIsRewrittenOnlyWithProof(t *testing.T) {
	l := &Log{epochLead: 9}
	for _, c := range []struct {
		gen            uint64
		offset, millis int64 // of the segment's largest timestamp
		want           bool
	}{{0, -1, -1, true}, {1, -1, -1, false}, {1, 0, 77, true}, {0, 0, 78, false}} {
		l.gen = c.gen
		d := corruptRange{header: batchOf(1, 1, 10, 77)[:record.HeaderBytes], file: &segmentFile{Summary: segment.Summary{MaxTimestamp: c.millis, MaxTimestampOffset: c.offset}}}
		if l.isOwnBatch(d) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestEpochCheckpointKeepsEpochsUntilTheirDeletionIsDurable(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2, 4, 6)
	l := s.log
	l.shard.start("delete", func(j *job) { _ = l.deleteSegments(j, 0, s.all[7].BaseOffset()) })
	for l.start == 0 {
		if err := s.step.Turn(); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(l.storedEpochs(), s.want) || l.epochsBelow() != 0 {
		t.Errorf("epochs %v, saved below %d", l.storedEpochs(), l.epochsBelow())
	}
	if s.settle(); !slices.Equal(l.storedEpochs(), s.want[2:]) {
		t.Errorf("epochs %v after the deletion", l.storedEpochs())
	}
}
