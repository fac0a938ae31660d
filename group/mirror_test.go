package group

import (
	"testing"

	"ringlog/meta"
)

func TestMirroredOffsetsNeverReplaceLocalOrFinalOnes(t *testing.T) {
	r, id := newOffsetsRig(t), meta.TopicID{7}
	apply := func(command meta.Command) {
		var err error
		if r.image, _, _, err = meta.Apply(r.image, r.image.Index+1, command); err != nil {
			t.Fatal(err)
		}
		r.restart()
	}
	apply(meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "kafka"}})
	mirror := r.image.Index
	apply(meta.AddMirrorTopics{Mirror: "east", MirrorID: mirror, SourceIDs: []meta.TopicID{{}},
		Create: meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: id, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 1}}}})
	store := func(group string, offset int64, final bool) bool {
		return r.ask(&MirrorOffsets{GroupID: group, Final: final, Offsets: []MirroredOffset{{Topic: id, Offset: offset}}}).(*OffsetsMirrored).Local
	}
	store("g", 9, false)
	r.restart()
	store("g", 5, false) // an operator has rewound the group
	records := len(r.log)
	if store("g", 5, false); len(r.log) != records || r.fetch("g", "t", 0).LeaderEpoch != -1 {
		t.Errorf("an unchanged offset was written again, or has an epoch: %+v", r.fetch("g", "t", 0))
	}
	if store("g", 5, true); len(r.log) == records {
		t.Error("a promotion left an unchanged offset with its old commit time, so it may expire at once")
	}
	r.wants("g", "t", 5)

	r.must(r.commit("local", "t", 3))
	if r.restart(); !store("local", 8, true) {
		t.Error("the local commit is not reported")
	}
	r.wants("local", "t", 3)

	apply(meta.ChangeMirror{Mirror: "east", MirrorID: mirror, Op: meta.MirrorStop, Topics: []meta.TopicID{id}})
	store("g", 7, true)
	store("g", 6, false)
	r.wants("g", "t", 7)
}
