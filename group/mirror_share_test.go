package group

import (
	"fmt"
	"os"
	"testing"

	"ringlog/group/share"
	"ringlog/meta"
)

// mirror creates "jobs" as the topic of a mirror.
func (r successorRig) mirror() {
	r.topics.apply(meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "c"}})
	r.topics.apply(meta.AddMirrorTopics{Mirror: "east", MirrorID: r.topics.image.Index, SourceIDs: []meta.TopicID{{}},
		Create: meta.CreateTopics{Topics: []meta.NewTopic{{Name: "jobs", ID: meta.TopicID{77}, LogIDs: []meta.LogID{{77}}, ReplicationFactor: 1}}}})
	r.see(&ImageChanged{Image: r.topics.image})
}

func (r successorRig) copyProgress(p share.Progress) *ShareMirrored {
	return r.ask(&MirrorShare{GroupID: "workers", Partitions: []MirroredShare{{Topic: r.id(), Progress: p}}}).(*ShareMirrored)
}

func TestMirrorCountsTheJobsThatALocalQueueHasPassed(t *testing.T) {
	type s = successorRig
	copied := func(r s) { r.copyProgress(share.Progress{Next: 3}) }
	reset := func(r s) {
		r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id(), Offset: 9}}})
	}
	work := func(r s) {
		r.ask(&LoadShare{GroupID: "workers", Topic: r.id(), Token: 1})
		snapshot, _ := share.New(9, -1).Snapshot()
		r.ask(&StoreShare{GroupID: "workers", States: []ShareState{{Topic: r.id(), Token: 1, Snapshot: snapshot}}})
	}
	behind := share.Progress{Next: 4}
	redriven := share.Progress{Next: 4, Unfinished: []share.Jobs{{First: 1, Last: 2}}, Recent: []int64{0, 1}}
	for name, c := range map[string]struct {
		steps  []func(s)
		source share.Progress
		passed int64
	}{
		"unused":                  {nil, behind, 0},
		"reset":                   {[]func(s){reset}, behind, 5},
		"copy that was reset":     {[]func(s){copied, reset}, behind, 5},
		"workers moved first":     {[]func(s){copied, work}, behind, 0},
		"re-driven at the source": {[]func(s){copied, work}, redriven, 2},
		"reset at the source":     {[]func(s){copied, work, work}, share.Progress{Next: 1}, 2},
	} {
		r := newSuccessorRig(t, meta.LevelMax)
		for _, step := range append([]func(s){s.remove, s.mirror, s.leave, s.passFourDays}, c.steps...) {
			step(r)
		}
		r.restart()
		if got := r.copyProgress(c.source); got.Err != nil || got.Passed != c.passed || got.Local != (c.steps != nil) {
			t.Errorf("%s: %+v, want %d passed", name, got, c.passed)
		}
	}
}

// The fixture is the value in hex. It is never rewritten.
func TestInheritedSnapshotMatchesTheFixture(t *testing.T) {
	s := shareState{firstPartitions: beganAsCopy}
	s.Snapshot, _ = share.New(9, -1).Snapshot()
	s.inherited, _ = share.New(3, -1).Snapshot()
	fixture, err := os.ReadFile("testdata/share-inherited-v0.hex")
	if written := fmt.Sprintf("%x\n", s.encode()); err != nil || string(fixture) != written {
		t.Fatalf("the value differs from the fixture (%v):\n%s", err, written)
	}
}
