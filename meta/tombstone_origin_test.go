package meta

import (
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestTombstoneOrigins(t *testing.T) {
	for _, level := range []FeatureLevel{LevelRecovery, FeatureSalvage.Level()} {
		s := newPartitionScene(t)
		s.must(RaiseLevel{Level: level})
		id, want := s.topic("t").ID, make(map[LogID]LogOrigin)
		expect := func(broker int32, standing Standing) {
			log, _ := s.partition().Log(broker)
			if want[log.ID] = (LogOrigin{}); level.Has(FeatureSalvage) {
				want[log.ID] = LogOrigin{Topic: id, Standing: standing}
			}
		}
		expect(1, StandingReplaced)
		s.accepts(s.report(0, LogMade), s.report(1, LogLost))
		s.accepts(s.report(1, LogMade))
		s.accepts(s.alter(0, 1, 2))
		expect(2, StandingBehind)
		s.accepts(s.fence(2), s.reassign(0, 1))
		expect(0, StandingInSync)
		expect(1, StandingInSync)
		s.must(DeleteTopics{IDs: []TopicID{id}})

		decoded, err := DecodeImage(AppendImage(nil, s.image))
		if err != nil {
			t.Fatal(err)
		}
		got := make(map[LogID]LogOrigin)
		for _, tombstone := range decoded.Tombstones() {
			got[tombstone.LogID] = tombstone.Origin
		}
		if deleted := decoded.DeletedTopics(); !reflect.DeepEqual(got, want) || reflect.DeepEqual(deleted, []TopicID{id}) != level.Has(FeatureSalvage) {
			t.Errorf("level %d: origins %v, want %v; deleted topics %v", level, got, want, deleted)
		}
	}
}

func TestOriginsFixture(t *testing.T) {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, RaiseLevel{Level: FeatureSalvage.Level()})
	image.deletedTopics = []TopicID{{7}}
	image.tombstones = []*Tombstone{{LogID: LogID{1}, Label: "a-b-0", Brokers: []int32{3}, Origin: LogOrigin{TopicID{8}, StandingDisputed, 5}}}
	got := fmt.Sprintf("%x\n", AppendImage(nil, image))
	if want, err := os.ReadFile("testdata/origins-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}

func TestReplacedLogKeepsItsReview(t *testing.T) {
	s := newPartitionScene(t)
	s.must(RaiseLevel{Level: FeatureSalvage.Level()})
	s.accepts(s.report(0, LogMade))
	s.accepts(s.alter(0, 2))
	s.partition().putReview(Review{Broker: 1, Since: 7})
	s.accepts(s.report(1, LogLost))
	s.accepts(s.report(1, LogLost))
	var err error
	if s.image, err = DecodeImage(AppendImage(nil, s.image)); err != nil {
		t.Fatal(err)
	}
	log, _ := s.partition().Log(1)
	s.accepts(s.report(1, LogMade))
	s.accepts(s.alter(0, 1, 2))
	for _, tombstone := range s.image.Tombstones() {
		if tombstone.LogID == log.Previous && tombstone.Origin.Since == 7 {
			return
		}
	}
	t.Errorf("no tombstone has the review of %+v", log)
}
