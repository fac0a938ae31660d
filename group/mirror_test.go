package group

import (
	"testing"

	"ringlog/group/coord"
	"ringlog/group/share"
	"ringlog/meta"
)

// newMirrorRig has the mirrored topic t. stop begins its promotion.
func newMirrorRig(t *testing.T) (r *offsetsRig, id meta.TopicID, stop func()) {
	r, id = newOffsetsRig(t), meta.TopicID{7}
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
	return r, id, func() {
		apply(meta.ChangeMirror{Mirror: "east", MirrorID: mirror, Op: meta.MirrorStop, Topics: []meta.TopicID{id}})
	}
}

func TestMirroredQueuesNeverReplaceLocalOrFinalOnes(t *testing.T) {
	r, id, stop := newMirrorRig(t)
	store := func(group string, next int64, final bool) ShareMirrored {
		r.restart()
		return *r.ask(&MirrorShare{GroupID: group, Final: final, Partitions: []MirroredShare{{Topic: id, Progress: share.Progress{Next: next}}}}).(*ShareMirrored)
	}
	expect := func(got, want ShareMirrored) {
		if t.Helper(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	expect(store("q", 9, false), ShareMirrored{Changed: true})
	records := len(r.log)
	if store("q", 9, false); len(r.log) != records {
		t.Error("unchanged progress was written again")
	}
	r.ask(&AlterShareOffsets{GroupID: "own", Offsets: []ShareOffset{{Topic: id, Offset: 9}}})
	expect(store("own", 4, true), ShareMirrored{InUse: true, Local: true, Passed: 5})
	r.must(r.commit("consumers", "t", 3))
	if store("consumers", 1, true).Err == nil || r.ask(&MirrorOffsets{GroupID: "q", Offsets: []MirroredOffset{{Topic: id}}}).(*OffsetsMirrored).Err == nil {
		t.Error("one id names both a queue and a consumer group")
	}
	stop()
	expect(store("q", 7, true), ShareMirrored{Changed: true})
	expect(store("q", 9, false), ShareMirrored{})
	r.ask(&LoadShare{GroupID: "q", Topic: id, Token: 1})
	expect(store("q", 2, true), ShareMirrored{InUse: true, Local: true, Passed: 5})
}

func TestMirroredOffsetsNeverReplaceLocalOrFinalOnes(t *testing.T) {
	r, id, stop := newMirrorRig(t)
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

	stop()
	store("g", 7, true)
	store("g", 6, false)
	r.wants("g", "t", 7)
}

func TestResetToOffsetZeroIsLocalOnceFinalized(t *testing.T) {
	level := meta.FeatureMirrorResets.Level()
	for level, want := range map[meta.FeatureLevel]int64{level - 1: 8, level: 0} {
		r, id, _ := newMirrorRig(t)
		image, _, _, err := meta.Apply(r.image, r.image.Index+1, meta.RaiseLevel{Level: level})
		if err != nil {
			t.Fatal(err)
		}
		r.image = image
		r.notify(&ImageChanged{Image: image})
		copied := &MirrorOffsets{GroupID: "g", Offsets: []MirroredOffset{{Topic: id, Offset: 8}}}
		r.ask(copied)
		reset := r.commit("g", "t", 0)
		reset.Topics[0].Partitions[0] = OffsetCommitPartition{LeaderEpoch: -1}
		r.must(reset)
		r.restart()
		r.ask(copied)
		if got := r.fetch("g", "t", 0); got.Offset != want || got.LeaderEpoch != -1 {
			t.Errorf("level %d: %+v, want offset %d without an epoch", level, got, want)
		}
	}
}

func TestGroupsThatAreOverdueAtTheSourceTakeOnlySpareRoom(t *testing.T) {
	r, id, _ := newMirrorRig(t)
	r.config.KeepOverdue = true
	store := func(group string, idleMillis int64, final bool) {
		r.ask(&MirrorOffsets{GroupID: group, IdleMillis: idleMillis, Final: final, Offsets: []MirroredOffset{{Topic: id, Offset: 5}}})
	}
	r.memory = coord.Memory{MaxBytes: 1 << 20}
	store("abandoned", 8*day, false)
	r.wants("abandoned", "t", 5)
	records := len(r.log)
	if store("abandoned", 8*day, false); len(r.log) != records || r.machine.ReclaimableBytes() != r.machine.HeldBytes() {
		t.Errorf("%d records were added, and %d bytes are reclaimable", len(r.log)-records, r.machine.ReclaimableBytes())
	}
	store("abandoned", 0, false) // its consumers have returned
	r.wantsOverdue()

	r.memory.HeldBytes = r.memory.MaxBytes
	store("recent", 6*day, false)
	r.wants("recent", "t", 5)
	store("old", 8*day, false)
	r.wants("old", "t", NoOffset)
	store("old", 8*day, true)
	r.wants("old", "t", 5)
}
