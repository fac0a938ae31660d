package group

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"ringlog/group/share"
	"ringlog/meta"
)

// rejectedJobs returns a share-partition that has rejected the offsets from 0 to 9.
func rejectedJobs(t *testing.T) *share.Partition {
	p := share.New(0, -1)
	p.KeepDead = true
	p.Configure(1, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 100})
	p.Acquire(0, &share.Batch{Last: 9}, &share.Request{Holder: 1, Records: 10}, nil)
	if _, err := p.Acknowledge(1, []share.Ack{{Last: 9, Type: share.Reject, Reason: "broken"}}); err != nil {
		t.Fatal(err)
	}
	return p
}

func (r successorRig) storeDeadJobs(t *testing.T) {
	p := rejectedJobs(t)
	s := ShareState{Topic: r.id(), Token: 77, Dead: p.DeadChanges()}
	s.Snapshot, s.Sequence = p.Snapshot()
	r.ask(&StoreShare{GroupID: "workers", States: []ShareState{s}})
}

// deadJobs counts the jobs in the stored pages of partition 0.
func (r successorRig) deadJobs(t *testing.T, topic meta.TopicID) (count int64) {
	p := share.New(100, -1)
	if err := p.RestoreDead(r.ask(&ReadShareState{GroupID: "workers", Topic: topic}).(*ShareState).Dead); err != nil {
		t.Fatal(err)
	}
	return p.Status(0, 0).Dead
}

func TestDeadJobsLastAsLongAsTheirState(t *testing.T) {
	type s = successorRig
	resetTo := func(offset int64) func(s) {
		return func(r s) {
			r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id(), Offset: offset}}})
		}
	}
	for name, c := range map[string]struct {
		step func(s)
		want int64
	}{
		"idle":            {s.passFourDays, 10},
		"reset past them": {resetTo(50), 10},
		"reset into them": {resetTo(4), 4},
		"reset to start":  {resetTo(0), 0},
		"offsets deleted": {s.deleteOffsets, 0},
		"queue deleted":   {s.deleteGroup, 0},
		"topic deleted":   {s.remove, 0},
	} {
		r := newSuccessorRig(t, meta.LevelMax)
		topic := r.id()
		r.storeDeadJobs(t)
		r.leave()
		c.step(r)
		stored := map[string]bool{}
		for _, record := range r.log {
			if version, _ := keyVersion(record.Key); version == keyShareDead {
				stored[string(record.Key)] = record.Value != nil
			}
		}
		if hasPage := stored[string(sharePageKey(keyShareDead, "workers", sharePartitionID{topic: topic}, 0))]; hasPage != (c.want > 0) {
			t.Errorf("%s: the log has a page: %t", name, hasPage)
		}
		if r.restart(); r.deadJobs(t, topic) != c.want {
			t.Errorf("%s: %d dead jobs, want %d", name, r.deadJobs(t, topic), c.want)
		}
	}
}

func TestDeadPagesShareABatchWithTheirSnapshot(t *testing.T) {
	r := newSuccessorRig(t, meta.LevelMax)
	r.storeDeadJobs(t)
	page, state := r.log[len(r.log)-2], r.log[len(r.log)-1]
	if version, _ := keyVersion(state.Key); !page.WithNext || state.WithNext || version != keyShareState {
		t.Errorf("the store ends with %+v and %+v", page, state)
	}
}

func TestMirrorFollowsDeadJobs(t *testing.T) {
	for level, want := range map[meta.FeatureLevel]int64{meta.FeatureDeadJobs.Level() - 1: 0, meta.LevelMax: 10} {
		r := newSuccessorRig(t, level)
		r.remove()
		r.mirror()
		r.leave()
		r.passFourDays()
		r.copyProgress(rejectedJobs(t).Progress())
		if r.restart(); r.deadJobs(t, r.id()) != want {
			t.Errorf("level %d: %d dead jobs are copied, want %d", level, r.deadJobs(t, r.id()), want)
		}
		r.copyProgress(share.Progress{Next: 10})
		if r.restart(); r.deadJobs(t, r.id()) != 0 {
			t.Errorf("level %d: jobs that the source has re-driven are still dead", level)
		}
	}
}

// The fixture has a page of dead jobs and a group with Ringlog's defaults, each as key and value in hex. It is never rewritten.
func TestDeadJobsAndDefaultsMatchTheFixture(t *testing.T) {
	g := shareGroup{epoch: 3, topicsHash: 7, defaults: meta.QueueDefaultsRinglog}
	page := rejectedJobs(t).DeadPages()[0]
	written := fmt.Sprintf("%x %x\n%x %x\n", sharePageKey(keyShareDead, "workers", sharePartitionID{meta.TopicID{1}, 3}, 2), encodeDeadPage(page.Data), shareGroupKey("workers"), g.encode())
	if fixture, err := os.ReadFile("testdata/share-dead-v0.hex"); err != nil || string(fixture) != written {
		t.Fatalf("the records differ from the fixture (%v):\n%s", err, written)
	}
}

// The fixture has the value of a group that starts at the end, in hex. It is never rewritten.
func TestStartAtTheEndMatchesTheFixture(t *testing.T) {
	g := shareGroup{epoch: 3, topicsHash: 7, defaults: meta.QueueDefaultsRinglogLatest}
	written := fmt.Sprintf("%x\n", g.encode())
	if fixture, err := os.ReadFile("testdata/share-at-end-v0.hex"); err != nil || string(fixture) != written {
		t.Fatalf("the record differs from the fixture (%v):\n%s", err, written)
	}
}

func TestFirstWorkerDecidesTheDefaults(t *testing.T) {
	type s = successorRig
	own := func(r s) {
		r.ask(&ShareHeartbeat{GroupID: "workers", MemberID: "a", Names: []string{"jobs"}, RinglogWorker: true})
	}
	atEnd := func(r s) {
		r.ask(&ShareHeartbeat{GroupID: "workers", MemberID: "a", Names: []string{"jobs"}, RinglogWorker: true, StartAtEnd: true})
	}
	reset := func(r s) { r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id()}}}) }
	before := meta.FeatureQueueDefaults.Level() - 1
	for name, c := range map[string]struct {
		level meta.FeatureLevel
		steps []func(s)
		want  meta.QueueDefaults
	}{
		"own worker":            {meta.LevelMax, []func(s){own}, meta.QueueDefaultsRinglog},
		"own worker first":      {meta.LevelMax, []func(s){own, s.leave, s.join}, meta.QueueDefaultsRinglog},
		"at the end first":      {meta.LevelMax, []func(s){atEnd, s.leave, own}, meta.QueueDefaultsRinglogLatest},
		"at the end later":      {meta.LevelMax, []func(s){own, s.leave, atEnd}, meta.QueueDefaultsRinglog},
		"Kafka's client first":  {meta.LevelMax, []func(s){s.join, s.leave, own}, meta.QueueDefaultsKafka},
		"reset":                 {meta.LevelMax, []func(s){reset}, meta.QueueDefaultsUndecided},
		"reset, own worker":     {meta.LevelMax, []func(s){reset, own}, meta.QueueDefaultsRinglog},
		"reset, Kafka's client": {meta.LevelMax, []func(s){reset, s.join, s.leave, reset, own}, meta.QueueDefaultsKafka},
		"deleted":               {meta.LevelMax, []func(s){own, s.leave, s.deleteGroup, s.join}, meta.QueueDefaultsKafka},
		"deleted Kafka queue":   {meta.LevelMax, []func(s){s.join, s.leave, s.deleteGroup, own}, meta.QueueDefaultsRinglog},
		"older worker":          {before, []func(s){own, s.leave, s.finalize, own}, meta.QueueDefaultsKafka},
		"older reset":           {before, []func(s){reset, s.finalize, own}, meta.QueueDefaultsKafka},
	} {
		r := successorRig{newShareRig(t), newTestTopics()}
		r.topics.apply(meta.RaiseLevel{Level: c.level})
		r.create()
		for _, step := range c.steps {
			step(r)
			r.restart()
		}
		if got := r.ask(&GetQueueDefaults{GroupID: "workers"}); got != c.want {
			t.Errorf("%s: the defaults are %v, want %v", name, got, c.want)
		}
	}
}

func TestLeaderLoadsAgainOnceTheDefaultsAreDecided(t *testing.T) {
	r := successorRig{newShareRig(t), newTestTopics()}
	r.finalize()
	r.create()
	r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: r.id()}}})
	loaded := r.loadShare(r.id(), 0, 0)
	r.ask(&ShareHeartbeat{GroupID: "workers", MemberID: "a", Names: []string{"jobs"}, RinglogWorker: true})
	stored := r.ask(&StoreShare{GroupID: "workers", States: []ShareState{{Topic: r.id(), Token: 77, Snapshot: loaded.Snapshot}}}).(*ShareStored)
	if again := r.loadShare(r.id(), 0, 0); !slices.Equal(stored.Fenced, []bool{true}) || again.Defaults != meta.QueueDefaultsRinglog {
		t.Errorf("the store is %+v, and the next load %+v", stored, again)
	}
}
