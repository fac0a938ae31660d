package client

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

// Without a stored start, the group's next consumer would begin at the end that the topic has by then.
func TestNewConsumerFailsIfATopicVanishesBeforeItsStartIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(faultyBroker)
		b.committedCode.Store(int32(wire.CodeNotCoordinator))
		var lookups atomic.Int64
		b.onRequest = func(kind wire.Kind) {
			if kind == wire.KindCommittedV2 && lookups.Add(1) == 1 {
				b.denied.Store(true) // the retry finds no topic to look up
			}
		}
		c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: b.dial, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.NewConsumer(t.Context(), ConsumerConfig{Topics: []string{"t"}, Group: "g", Start: Latest()}); !errors.Is(err, ErrDenied) {
			t.Errorf("got error %v, want ErrDenied", err)
		}
	})
}

// The member reads partition 0. During the callback about the next assignment, it loses all partitions.
func TestPartitionsThatVanishDuringACallbackAreNotUsed(t *testing.T) {
	for _, next := range [][]wire.Partition{{{Number: 0}, {Number: 1}}, {{Number: 1}}} {
		var broker *faultyBroker
		slow := func(context.Context, *Consumer, []TopicPartition) {
			if broker.assignment.Load() != nil {
				broker.revoking.Store(true)
				<-time.After(2 * heartbeatIntervalMax)
			}
		}
		config := ConsumerConfig{Group: "g", ManualCommit: true, MaxPollRecords: 1, OnRevoked: slow}
		config.OnAssigned = func(ctx context.Context, s *Consumer, partitions []TopicPartition) {
			if broker.revoking.Load() {
				t.Errorf("after %v: OnAssigned gets %v, which the member has lost", next, partitions)
			}
			slow(ctx, s, partitions)
		}
		withFaultyBroker(t, config, func(b *faultyBroker) { broker = b }, func(t *testing.T, b *faultyBroker, s *Consumer) {
			if _, err := s.Poll(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.assignment.Store(&next)
			<-time.After(2 * heartbeatIntervalMax)
			if records, _ := pollFor(t, s, time.Minute, nil); records > 0 {
				t.Errorf("after %v: Poll returns %d records of a partition that the member has lost", next, records)
			}
		})
	}
}

// The client cannot find the end of a topic that its metadata hides, but the coordinator may accept the commit.
func TestOffsetOfAVanishedTopicIsNotCommittedUnchecked(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Group: "g", ManualCommit: true}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Second, nil)
		b.denied.Store(true)
		<-time.After(2 * metadataMaxAge)
		if err := s.CommitOffsets(t.Context(), map[TopicPartition]int64{{"t", 0}: 1000}); !errors.Is(err, ErrDenied) || b.committed.Load() != 0 {
			t.Errorf("got error %v and offset %d, want ErrDenied and 0", err, b.committed.Load())
		}
	})
}

func TestPartitionOfAHiddenTopicCanBeResumed(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		partition := TopicPartition{"t", 0}
		if err := s.Pause(partition); err != nil {
			t.Fatal(err)
		}
		b.denied.Store(true)
		<-time.After(2 * metadataMaxAge)
		pollFor(t, s, time.Second, ErrDenied)
		if assigned, paused := s.Assignment(), s.Paused(); len(assigned) != 0 || len(paused) != 1 {
			t.Errorf("%v are assigned and %v paused, want none and %v", assigned, paused, partition)
		}
		if err := s.Resume(partition); err != nil || len(s.Paused()) != 0 {
			t.Errorf("Resume returned %v, and %v are still paused", err, s.Paused())
		}
	})
}

// A group with members rejects the commit of a start. The end of a partition must be found now all the same, or the records
// that are written until its leader responds would be skipped.
func TestNewConsumerInABusyGroupWaitsForEveryStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &faultyBroker{busyGroup: true}
		b.endCode.Store(int32(wire.CodeNotLeader))
		time.AfterFunc(5*time.Second, func() { b.endCode.Store(0) })
		c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: b.dial, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.NewConsumer(t.Context(), ConsumerConfig{Topics: []string{"t"}, Group: "g", Start: Latest()})
		if err != nil || b.endCode.Load() != 0 {
			t.Errorf("NewConsumer returned %v, and the partition's error code is %d", err, b.endCode.Load())
		}
	})
}
