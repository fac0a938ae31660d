package meta

import (
	"encoding/hex"
	"os"
	"reflect"
	"testing"
)

// mirrorScene has the mirror east with the topic m of two partitions.
type mirrorScene struct {
	partitionScene
	id      uint64
	applied []Command
}

func newMirrorScene(t *testing.T, c *cluster) *mirrorScene {
	s := &mirrorScene{partitionScene: partitionScene{c}}
	c.create(topic(t, "t", 1, 1))
	s.do(RaiseLevel{Level: LevelRecovery}, PutMirror{Mirror{Name: "east", Source: []string{"k:9092"}, SourceClusterID: "kafka", TopicPattern: "m"}})
	s.id = s.image.Index
	s.do(s.add("m"))
	return s
}

// do applies commands, and checks that they and the image survive encoding.
func (s *mirrorScene) do(commands ...Command) {
	s.t.Helper()
	for _, command := range commands {
		before := s.image
		s.accepts(command)
		s.applied = append(s.applied, command)
		decoded, err := DecodeCommand(AppendCommand(nil, command))
		image, imageErr := DecodeImage(AppendImage(nil, s.image))
		if err != nil || imageErr != nil || !reflect.DeepEqual(decoded, command) || !reflect.DeepEqual(image.mirrors, s.image.mirrors) || len(Diff(image, s.image).TopicsChanged) > 0 {
			s.t.Fatalf("%T does not survive encoding: %v, %v", command, err, imageErr)
		}
		if _, reports := command.(ReportMirror); reports && len(Diff(before, s.image).TopicsChanged) != 1 {
			s.t.Fatal("a report changed no topic")
		}
	}
}

func (s *mirrorScene) add(name string) Command {
	return AddMirrorTopics{"east", s.id, CreateTopics{[]NewTopic{topic(s.t, name, 2, 1)}}, []TopicID{{9}}}
}

func (s *mirrorScene) op(op MirrorOp, whole bool) Command {
	return ChangeMirror{"east", s.id, op, []TopicID{s.topic("m").ID}, whole}
}

func (s *mirrorScene) state(id int32, edit func(*MirrorPartition)) Command {
	m := s.topic("m")
	state := m.Mirror.Partition(id)
	edit(&state)
	return ReportMirror{[]MirrorReport{{m.ID, id, m.Partitions[id].LeaderEpoch, state}}}
}

func (s *mirrorScene) seal(id int32) Command {
	return s.state(id, func(p *MirrorPartition) {
		p.SealedEpoch, p.End, p.Aborted = s.topic("m").Partitions[id].LeaderEpoch, 12, 1
	})
}

func (s *mirrorScene) grow(count int32) CreatePartitions {
	return CreatePartitions{[]MorePartitions{s.more("m", count)}}
}

func TestPromotionFencesEachPhase(t *testing.T) {
	for _, c := range []*cluster{newCluster(t, 0), newReplicated(t, "aaa")} {
		s := newMirrorScene(t, c)
		below := func() int32 { return s.topic("m").mirroredBelow() }
		epochs := func(p *MirrorPartition) { p.Epochs = []SourceEpoch{{3, 10}} }
		if _, refused := s.image.CheckMorePartitions(s.grow(3)); refused[0] == nil || below() != allEpochs {
			t.Error("a mirrored topic accepts changes")
		}
		repeated := s.state(0, epochs)
		s.do(repeated, s.state(1, func(p *MirrorPartition) { p.Fault = MirrorDiverged }))
		s.rejects(ErrStalePartition, repeated, s.state(1, func(p *MirrorPartition) { p.Fault = NoMirrorFault }))
		late := s.state(0, epochs)
		s.do(s.op(MirrorStop, false))
		s.rejects(ErrStalePartition, late)
		s.rejects(ErrInvalidRequest, GrowMirrorTopics{s.grow(3)}, s.op(MirrorResync, false), s.op(MirrorStop, false), ChangeMirror{"east", s.id, MirrorDrop, nil, true})
		s.do(s.seal(0))
		if !c.image.Clustered() { // a restart voids the seal
			s.do(StartBroker{LogsEpochMax: -1})
			s.do(s.seal(1))
			if !s.topic("m").ReadOnly() {
				t.Fatal("promoted with a seal of an earlier leader epoch")
			}
			s.do(s.seal(0))
		} else {
			s.do(s.seal(1))
		}
		if m := s.topic("m"); m.ReadOnly() || below() <= m.Mirror.Partitions[0].SealedEpoch {
			t.Fatalf("after both seals: %+v", m.Mirror)
		}
		s.rejects(ErrInvalidRequest, s.op(MirrorDrop, false), s.op(MirrorResync, false), s.add("m"))
		promoted := below()
		s.do(ChangeMirror{"east", s.id, MirrorDrop, nil, true}, s.grow(3))
		for _, p := range s.topic("m").Partitions {
			if p.LeaderEpoch != promoted || below() != promoted {
				t.Errorf("partition %d leads under %d; batches below %d are mirrored", p.ID, p.LeaderEpoch, below())
			}
		}
	}
}

func TestMirrorsNeedLevelTwoAndAnotherCluster(t *testing.T) {
	old := newPartitionScene(t)
	old.rejects(ErrNotFinalized, PutMirror{Mirror{Name: "east", SourceClusterID: "kafka"}})
	s := newMirrorScene(t, newCluster(t, 0))
	s.rejects(ErrInvalidRequest, PutMirror{Mirror{Name: "loop", SourceClusterID: s.image.ClusterID}}, PutMirror{Mirror{Name: "east", SourceClusterID: "kafka"}},
		PutMirror{Mirror{Name: "east", ID: s.id, SourceClusterID: "other"}}, ChangeMirror{"east", s.id, MirrorDrop, []TopicID{s.topic("t").ID}, false})
	s.rejects(ErrTopicExists, s.add("t"))
	s.do(s.op(MirrorStop, true))
	s.rejects(ErrInvalidRequest, s.add("new"))
}

func TestMirrorEncodingIsPinned(t *testing.T) {
	s := newMirrorScene(t, newCluster(t, 0))
	s.do(GrowMirrorTopics{s.grow(3)}, s.state(1, func(p *MirrorPartition) {
		*p = MirrorPartition{From: 1, Epochs: []SourceEpoch{{2, 3}}, SyncedMillis: 4, Lost: 5, LostFrom: 6, LostTo: 11, Fault: MirrorLostMarkers, FaultOffset: 12}
	}), s.op(MirrorStop, true))
	s.do(s.seal(0))
	var got string
	for _, command := range s.applied[1:] {
		got += hex.EncodeToString(AppendCommand(nil, command)) + "\n"
	}
	got += hex.EncodeToString(AppendImage(nil, s.image)) + "\n"
	if want, err := os.ReadFile("testdata/mirror-7.hex"); err != nil || got != string(want) {
		t.Errorf("the encoding has changed (%v):\n%s", err, got)
	}
}
