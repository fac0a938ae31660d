package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

// A signal handler closes the client while the polling goroutine commits its last records.
func TestCloseKeepsARunningCommit(t *testing.T) {
	commit := func(ctx context.Context, s *Consumer, _ []TopicPartition) { _ = s.Commit(ctx) }
	for name, config := range map[string]ConsumerConfig{
		"automatic":           {Group: "g", MaxPollRecords: 1},
		"manual":              {Group: "g", MaxPollRecords: 1, ManualCommit: true},
		"commit when revoked": {Group: "g", MaxPollRecords: 1, ManualCommit: true, OnRevoked: commit},
	} {
		t.Run(name, func(t *testing.T) {
			withFaultyBroker(t, config, func(b *faultyBroker) { b.commitDelay = time.Second }, func(t *testing.T, b *faultyBroker, s *Consumer) {
				for range 2 {
					if _, err := s.Poll(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				committed := make(chan error)
				go func() { committed <- s.Commit(t.Context()) }()
				synctest.Wait()
				if err := errors.Join(s.Close(t.Context()), <-committed); err != nil || b.committed.Load() != 2 {
					t.Errorf("the group is at offset %d, want 2; error: %v", b.committed.Load(), err)
				}
			})
		})
	}
}

func TestCommitOutdatesALookup(t *testing.T) {
	var assigned context.Context
	var cancel context.CancelFunc
	config := ConsumerConfig{Group: "g", ManualCommit: true, OnAssigned: func(context.Context, *Consumer, []TopicPartition) { cancel() }}
	withFaultyBroker(t, config, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		assigned, cancel = context.WithCancel(t.Context())
		defer cancel()
		if _, err := s.Poll(assigned); !errors.Is(err, context.Canceled) {
			t.Fatalf("got error %v", err)
		}
		synctest.Wait() // the lookup has found offset 0
		for _, offset := range []int64{2, 0} {
			if err := s.CommitOffsets(t.Context(), map[TopicPartition]int64{{Topic: "t"}: offset}); err != nil || b.committed.Load() != offset {
				t.Errorf("the group is at offset %d, want %d; error: %v", b.committed.Load(), offset, err)
			}
			pollFor(t, s, time.Second, nil)
		}
	})
}

func TestCommitStaysInTheLog(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true, MaxPollRecords: 1}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		for range 2 {
			if _, err := s.Poll(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		at := TopicPartition{Topic: "t"}
		for _, step := range []struct {
			seek, offset        int64
			err                 error
			committed, listings int64
		}{
			{offset: 2, committed: 2},
			{offset: 4, err: ErrOffsetOutOfRange, committed: 2, listings: 1},
			{offset: 3, committed: 3, listings: 1},
			{seek: 1, offset: 2, committed: 2},
			{seek: 5, offset: 5, err: ErrOffsetOutOfRange, committed: 2, listings: 1},
		} {
			if step.seek > 0 {
				if err := s.Seek(t.Context(), at, AtOffset(step.seek)); err != nil {
					t.Fatal(err)
				}
			}
			err := s.CommitOffsets(t.Context(), map[TopicPartition]int64{at: step.offset})
			if listings := b.listings.Swap(0); !errors.Is(err, step.err) || b.committed.Load() != step.committed || listings != step.listings {
				t.Errorf("%+v: error %v, offset %d, %d lookups", step, err, b.committed.Load(), listings)
			}
		}
		if err := s.Commit(t.Context()); !errors.Is(err, ErrOffsetOutOfRange) {
			t.Errorf("Commit after a Seek past the end gave %v", err)
		}
	})
}

func TestCloseReturnsTheFailureOfClientClose(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Group: "g"}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Second, nil)
		b.revoking.Store(true)
		s.client.Close()
		if first, second := s.Close(t.Context()), s.Close(t.Context()); first == nil || second != first {
			t.Errorf("got errors %v and %v", first, second)
		}
	})
}

func TestFailedLeaveIsLogged(t *testing.T) {
	for _, test := range []struct {
		join, leave wire.Code
		warnings    int64
	}{{}, {0, wire.CodeMemberFenced, 0}, {wire.CodeDenied, wire.CodeDenied, 0}, {0, wire.CodeDenied, 1}, {0, wire.CodeNotCoordinator, 1}} {
		prepare := func(b *faultyBroker) { b.heartbeatCode.Store(int32(test.join)) }
		withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true}, prepare, func(t *testing.T, b *faultyBroker, s *Consumer) {
			synctest.Wait()
			b.heartbeatCode.Store(int32(test.leave))
			if err := s.Close(t.Context()); err != nil || s.client.log.count.Load() != test.warnings {
				t.Errorf("%+v: error %v, %d warnings", test, err, s.client.log.count.Load())
			}
		})
	}
}

func TestAutomaticCommitsLeaveOutASeekPastTheEnd(t *testing.T) {
	for seek, want := range map[int64]int64{3: 3, 4: 0} {
		for _, wait := range []time.Duration{time.Second, 2 * autoCommitInterval} {
			config := ConsumerConfig{Group: "g", OnAssigned: func(ctx context.Context, s *Consumer, partitions []TopicPartition) {
				if err := s.Seek(ctx, partitions[0], AtOffset(seek)); err != nil {
					t.Error(err)
				}
			}}
			withFaultyBroker(t, config, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
				pollFor(t, s, wait, nil)
				if err := s.Close(t.Context()); err != nil || b.committed.Load() != want {
					t.Errorf("%v after a Seek to %d, the group is at offset %d; error: %v", wait, seek, b.committed.Load(), err)
				}
			})
		}
	}
}
