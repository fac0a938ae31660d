package controller

import (
	"slices"
	"testing"

	"ringlog/meta"
)

func TestSilentBrokerKeepsOnlyPartitionsWithoutASuccessor(t *testing.T) {
	s := newPingScene(t, []int32{0}, []int32{0, 1, 2}, []int32{2, 0})
	s.pass(testSilence, everyone)
	s.pass(testSilence, withoutZero)
	s.inquire()
	s.pass(PingInterval, everyone)
	for range 2 { // one command per leader
		s.Step(s.now, s.image) // a proposal with an unknown outcome
		d, ok := s.Step(s.now, s.image)
		if !ok || s.Grant(s.image, s.beat(0).Process) != 0 {
			t.Fatalf("no decision, or a lease before it is applied: %v", d)
		}
		s.apply(d.Command)
	}
	if d, ok := s.Step(s.now, s.image); ok || s.Grant(s.image, s.beat(0).Process) != s.image.Index {
		t.Errorf("no lease after the removal; decision %v", d)
	}
	for name, want := range map[string][]int32{"a": {0}, "b": {1, 2}, "c": {2}} {
		topic, _ := s.image.Topic(name)
		if p := topic.Partitions[0]; p.Leader != want[0] || !slices.Equal(p.ISR, want) {
			t.Errorf("%s: leader %d, ISR %v, want %v", name, p.Leader, p.ISR, want)
		}
	}
}

func TestRemovalEndsOnlyWhenItCannotTakeEffect(t *testing.T) {
	s := newPingScene(t, []int32{0}, []int32{0, 2})
	s.pass(testSilence, everyone)
	s.pass(testSilence, withoutZero)
	i := s.Inquire(s.now, s.image, testTerm)[0]
	s.Confirm(s.now, s.image, i, 2, testSilence)
	late, _ := s.Step(s.now, s.image)
	s.pass(testSilence, func(from, _ int32) bool { return from == 1 })
	s.Confirm(s.now, s.image, i, 2, 2*testSilence) // finds no successor
	if s.Step(s.now, s.image); s.Grant(s.image, i.Process) != 0 {
		t.Fatal("a second confirmation withdrew the removal")
	}
	s.fence(2, false)
	if s.Step(s.now, s.image); s.Grant(s.image, i.Process) == 0 {
		t.Error("a stale removal withholds the lease")
	}
	s.apply(late.Command.(meta.AlterPartitions))
	if topic, _ := s.image.Topic("b"); topic.Partitions[0].Leader != 0 {
		t.Error("a stale removal took effect")
	}
}
