package coord_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/group/coord"
)

// epochLog is a memoryLog that accepts appends under one epoch, and whose loads finish even if they are cancelled.
type epochLog struct {
	*memoryLog
	epoch int32
}

func (l epochLog) Append(partition, epoch int32, records []coord.Record, done func(error)) {
	if epoch != l.epoch {
		done(coord.ErrNotCoordinator)
		return
	}
	l.memoryLog.Append(partition, epoch, records, done)
}

func (l epochLog) Load(ctx context.Context, partition, epoch int32, visit func(coord.Record) error) error {
	return l.memoryLog.Load(context.WithoutCancel(ctx), partition, epoch, visit)
}

// withEpochLog runs a test in a synctest bubble, on a log whose leader epoch is 2.
func withEpochLog(t *testing.T, test func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{TB: t, log: newLog()}
		s.runtime = coord.New(coord.Options{Log: epochLog{s.log, 2}, NewMachine: func(int32) coord.Machine { return &ledger{} }})
		t.Cleanup(s.runtime.Close)
		test(s)
	})
}

func TestReplacedCoordinatorSendsClientsElsewhere(t *testing.T) {
	withEpochLog(t, func(s *scene) {
		s.runtime.Lead(0, 1)
		if r := s.wait(s.ask(0, &add{1})); !errors.Is(r.err, coord.ErrNotCoordinator) || errors.Is(r.err, coord.ErrUnavailable) {
			s.Fatalf("under the old epoch: %v, %v", r.answer, r.err)
		}
		s.runtime.Lead(0, 2)
		synctest.Wait()
		if sum := s.must(0, &add{2}); sum != int64(2) {
			s.Fatalf("the sum is %v", sum)
		}
	})
}

func TestLoadOfAnEarlierEpochIsDiscarded(t *testing.T) {
	withEpochLog(t, func(s *scene) {
		slow := make(chan struct{})
		s.log.loading = slow
		s.runtime.Lead(0, 1)
		synctest.Wait()
		s.log.loading = nil
		s.runtime.Lead(0, 2)
		synctest.Wait()
		s.must(0, &add{5})
		close(slow)
		synctest.Wait()
		if sum := s.must(0, &read{}); sum != int64(5) {
			s.Fatalf("the sum went back to %v", sum)
		}
	})
}

func TestRecordsOfADiscardedMachineAreNeverAppended(t *testing.T) {
	withEpochLog(t, func(s *scene) {
		s.runtime.Lead(0, 2)
		s.log.hold()
		for range 3 { // two are in flight, and the third waits for them
			s.ask(0, &add{1})
			synctest.Wait()
		}
		s.log.release(0, errors.New("the disk is full"))
		s.log.release(0, errors.New("the disk is full"))
		s.log.letGo()
		<-time.After(time.Second)
		s.must(0, &add{10})
		if records := s.log.committed[0]; len(records) != 1 {
			s.Fatalf("the log has %d records", len(records))
		}
	})
}
