package engine

import (
	"errors"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

func (s *epochScene) failCheckpoints(err error) {
	s.disk.AddFault(crash.Fault{Kind: disk.Write, Path: segment.CheckpointName(0) + "*", Err: err})
}

func TestCloseEndsWithoutSpaceForAnEpochCheckpoint(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 1<<20).add(1000, 2, 4, 6)
	s.failCheckpoints(syscall.ENOSPC)
	shard := s.step.shards[0]
	shard.checkpointer.wantCheckpoint(shard)
	s.settle()
	s.step.drive = func() error {
		err := s.step.Turn()
		if !shard.closed && s.step.Idle() {
			t.Fatal("Close waits for space")
		}
		return err
	}
	s.close()
	s.disk.ClearFaults()
	s.on(s.disk.Crash(1))
	s.start()
	s.open()
	s.expectHistory(0)
	s.expect(s.all, s.readAll(0))
}

func TestCheckpointThatAWriteAwaitsIsRetriedWithBackoff(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 0).add(1000, 2)
	for _, epoch := range []int32{4, 6} { // a success resets the pause
		s.failCheckpoints(syscall.ENOSPC)
		s.leadUnder(epoch)
		p := s.submit(batchOf(1, 1, 100, s.millis))
		s.settle()
		s.pass(checkpointRetryMin)
		s.disk.ClearFaults()
		for want := range 2 {
			if s.pass(checkpointRetryMin); p.answered != want || p.Appends[0].Err != nil {
				t.Fatalf("%d responses, want %d: %v", p.answered, want, p.Appends[0].Err)
			}
		}
	}
}

func TestFailedEpochCheckpointLosesNothingAcknowledged(t *testing.T) {
	for _, journalBytes := range []int64{0, 1 << 20} {
		s := emptyCheckpointedScene(t, LogConfig{}, journalBytes).add(1000, 2, 4, 6)
		s.failCheckpoints(syscall.EIO)
		s.leadUnder(8)
		p := s.submit(batchOf(1, 1, 200_000, s.millis)) // bypasses the journal
		if s.settle(); p.answered != 1 || !errors.Is(p.Appends[0].Err, ErrPoisoned) {
			t.Fatalf("%d responses: %v", p.answered, p.Appends[0].Err)
		}
		s.disk.ClearFaults()
		s.restart(0, false)
		s.expectHistory(0)
		s.expect(s.all, s.readAll(0))
	}
}

func TestJobThatAwaitsAFailingCheckpointDoesNotSpin(t *testing.T) {
	s := emptyCheckpointedScene(t, LogConfig{}, 1<<20).add(1000, 2, 4, 6)
	s.failCheckpoints(syscall.EMFILE)
	shard := s.step.shards[0]
	l, ended := shard.logs.front(), false
	shard.start("wait", func(j *job) { ended = l.waitFlushed(j, l.next.offset) == nil })
	for turns := 0; !s.step.Idle(); turns++ {
		if err := s.step.Turn(); err != nil || turns > 1000 {
			t.Fatalf("no rest after %d turns: %v", turns, err)
		}
	}
	if ended || !errors.Is(s.step.TakeShortage(), syscall.EMFILE) {
		t.Fatal("the job did not have to wait")
	}
	s.disk.ClearFaults()
	if s.pass(checkpointRetryMin); !ended {
		t.Error("the job waits after the end of the shortage")
	}
}
