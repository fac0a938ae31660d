package client

import (
	"context"
	"testing"
	"time"

	wire "ringlog/internal/nativewire"
)

func TestFailingPartitionBacksOff(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Start: AtOffset(0)}, func(b *faultyBroker) { b.partitionCode.Store(int32(wire.CodeNotLeader)) }, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, 10*time.Second, nil)
		b.requests.Store(0)
		pollFor(t, s, 10*time.Second, nil)
		if requests := b.requests.Load(); requests > 60 {
			t.Errorf("%d requests in 10 s", requests)
		}
		b.partitionCode.Store(0)
		if records, _ := pollFor(t, s, 2*time.Second, nil); records != 2 {
			t.Errorf("read %d records after the failure, want 2", records)
		}
	})
}

func TestMemberKeepsPartitionsForItsSession(t *testing.T) {
	for _, millis := range []int64{0, 6000, 120_000} { // 0 stands for a broker that does not tell
		session, lost := defaultSessionTimeout, 0
		if millis > 0 {
			session = time.Duration(millis) * time.Millisecond
		}
		config := ConsumerConfig{Group: "g", ManualCommit: true, OnLost: func(context.Context, *Consumer, []TopicPartition) { lost++ }}
		withFaultyBroker(t, config, func(b *faultyBroker) { b.sessionMillis = millis }, func(t *testing.T, b *faultyBroker, s *Consumer) {
			pollFor(t, s, 2*session, nil)
			b.heartbeatCode.Store(int32(wire.CodeUnavailable))
			if pollFor(t, s, session-2*time.Second, nil); lost != 0 {
				t.Errorf("the partitions were lost before the session of %v ended", session)
			}
			if pollFor(t, s, 2*time.Second+time.Millisecond, nil); lost != 1 || len(s.Assignment()) != 0 {
				t.Errorf("after the session of %v: %d calls of OnLost, assignment %v", session, lost, s.Assignment())
			}
			b.heartbeatCode.Store(0)
			if records, _ := pollFor(t, s, 5*time.Second, nil); records == 0 {
				t.Error("the member did not join again")
			}
		})
	}
}

func TestFailingCommitBeforeRevocationBacksOff(t *testing.T) {
	withFaultyBroker(t, ConsumerConfig{Group: "g"}, func(*faultyBroker) {}, func(t *testing.T, b *faultyBroker, s *Consumer) {
		pollFor(t, s, time.Second, nil)
		b.revoking.Store(true)
		b.requests.Store(0)
		pollFor(t, s, 10*time.Second, nil)
		if requests := b.requests.Load(); requests > 200 || len(s.Assignment()) != 1 {
			t.Errorf("%d requests in 10 s, assignment %v", requests, s.Assignment())
		}
		b.revoking.Store(false)
	})
}
