package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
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
