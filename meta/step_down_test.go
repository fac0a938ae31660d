package meta

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

func newStepDownScene(t *testing.T) partitionScene {
	s := newPartitionScene(t)
	s.must(RaiseLevel{Level: LevelMax})
	return s
}

// cutOff reports that one broker and the others cannot connect to each other.
func (s partitionScene) cutOff(id int32, others ...int32) {
	applyChecked(s.t.(*testing.T), s.cluster, ReportUnreachable{id, s.epoch(id), others})
	for _, other := range others {
		s.accepts(ReportUnreachable{other, s.epoch(other), []int32{id}})
	}
}

func (s partitionScene) stepDown(successor int32) Command {
	return StepDown{[]Succession{{Topic: s.topic("t").ID, PartitionEpoch: s.partition().PartitionEpoch, Successor: successor}}}
}

func TestStepDown(t *testing.T) {
	t.Run("to an in-sync replica", func(t *testing.T) {
		s := newStepDownScene(t)
		s.cutOff(0, 1, 2)
		command := s.stepDown(2)
		applyChecked(t, s.cluster, command)
		s.expect(2, []int32{1, 2}, nil)
		s.rejects(ErrStalePartition, command)
	})
	t.Run("to an eligible replica", func(t *testing.T) {
		s := newStepDownScene(t)
		s.accepts(s.alter(0, 2))
		s.accepts(s.alter(0))
		s.accepts(s.stepDown(2))
		s.expect(2, []int32{2}, []int32{0})
	})
	t.Run("after the successor has left the ISR", func(t *testing.T) {
		s := newStepDownScene(t)
		late := s.stepDown(1)
		s.accepts(s.alter(0, 2))
		s.accepts(s.alter(0, 1, 2))
		s.rejects(ErrStalePartition, late)
	})
	for name, prepare := range map[string]func(partitionScene){
		"that lacks committed records": func(s partitionScene) { s.accepts(s.alter(0, 1)) },
		"that is fenced":               func(s partitionScene) { s.accepts(s.fence(1), s.fence(2)) },
		"that has restarted":           func(s partitionScene) { s.accepts(s.fence(1), s.restart(2)) },
		"under review": func(s partitionScene) {
			s.accepts(s.alter(0))
			report := DisputeReport{Topic: s.topic("t").ID, LeaderEpoch: s.partition().LeaderEpoch, Dispute: Dispute{Broker: 2}}
			s.accepts(ReportDisputes{s.epoch(2), []DisputeReport{report}})
		},
	} {
		t.Run("not to a replica "+name, func(t *testing.T) {
			s := newStepDownScene(t)
			prepare(s)
			before := *s.partition()
			s.accepts(s.stepDown(2))
			if before.PartitionEpoch++; !before.equal(s.partition()) {
				t.Errorf("partition %+v, want %+v", *s.partition(), before)
			}
		})
	}
}

func TestFailoverPrefersAReachableReplica(t *testing.T) {
	s := newStepDownScene(t)
	s.accepts(ReportUnreachable{2, s.epoch(2), []int32{1}}, s.fence(0))
	s.expect(2, []int32{1, 2}, nil)
}

func TestReportsEndWithTheirProcess(t *testing.T) {
	s := newStepDownScene(t)
	s.cutOff(0, 1, 2, 3)
	if !s.image.CutOff(0) || s.image.CutOff(1) {
		t.Fatal("broker 0 is not the one that is cut off")
	}
	report := ReportUnreachable{2, s.epoch(2), []int32{0}}
	s.accepts(s.fence(1), s.restart(2))
	if s.image.CannotReach(1, 0) || s.image.CannotReach(2, 0) || s.image.CutOff(0) {
		t.Error("the report of a fenced or restarted broker still counts")
	}
	s.rejects(ErrStaleBroker, report)
}

func TestNewPartitionsAvoidACutOffBroker(t *testing.T) {
	s := newStepDownScene(t)
	s.cutOff(0, 1, 2, 3, 4)
	s.create(topic(t, "narrow", 20, 3))
	s.create(topic(t, "wide", 5, 5))
	for topic, p := range s.image.Partitions() {
		if topic.Name != "t" && (p.Leader == 0 || slices.Contains(p.ISR, 0) || topic.Name == "narrow" && slices.Contains(p.Replicas, 0)) {
			t.Errorf("%s: %+v", topic.Name, *p)
		}
	}
}

func TestStepDownFixture(t *testing.T) {
	report := ReportUnreachable{Broker: 2, BrokerEpoch: 7, Peers: []int32{0, 3}}
	s := newStepDownScene(t)
	s.cutOff(2, 0, 3)
	var section encoder
	encodeUnreachableLists(&section, s.image)
	got := fmt.Sprintf("%x\n%x\n%x\n", section.dst, AppendCommand(nil, report), AppendCommand(nil, StepDown{[]Succession{{TopicID{1}, 2, 300, 4}}}))
	if want, err := os.ReadFile("testdata/step-down-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
