package group

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"ringlog/group/coord"
	"ringlog/meta"
)

// successorRig is a share group whose member "a" has a position in "jobs".
type successorRig struct {
	*offsetsRig
	topics *testTopics
}

func newSuccessorRig(t *testing.T, level meta.FeatureLevel) successorRig {
	r := successorRig{newShareRig(t), newTestTopics()}
	r.topics.apply(meta.RaiseLevel{Level: level})
	r.create()
	if r.heartbeat("a", JoinEpoch, "jobs"); r.loadShare(r.id(), 0, 0).Added {
		t.Fatal("the first topic ignores share.auto.offset.reset")
	}
	return r
}

func (r successorRig) see(change *ImageChanged) { r.image = change.Image; r.notify(change) }
func (r successorRig) create()                  { r.see(r.topics.create("jobs", 2)) }
func (r successorRig) remove()                  { r.see(r.topics.remove("jobs")) }
func (r successorRig) leave()                   { r.heartbeat("a", LeaveEpoch) }
func (r successorRig) join()                    { r.heartbeat("a", JoinEpoch, "jobs") }
func (r successorRig) passFourDays()            { r.pass(4 * day) }
func (r successorRig) deleteGroup()             { r.ask(&Delete{GroupID: "workers"}) }

func (r successorRig) deleteOffsets() {
	r.ask(&DeleteShareOffsets{GroupID: "workers", Topics: []meta.TopicID{r.id()}})
}

func (r successorRig) replaceUnseen() {
	r.topics.remove("jobs")
	r.image = r.topics.create("jobs", 2).Image
}

func (r successorRig) finalize() {
	r.topics.apply(meta.RaiseLevel{Level: meta.LevelMax})
	r.see(&ImageChanged{Image: r.topics.image})
}

func (r successorRig) id() meta.TopicID {
	topic, _ := r.image.Topic("jobs")
	return topic.ID
}

func TestQueueReadsASuccessorTopicFromItsStart(t *testing.T) {
	type s = successorRig
	for name, c := range map[string]struct {
		level meta.FeatureLevel
		steps []func(s)
		want  bool
	}{
		"running worker":     {meta.LevelFloor, []func(s){s.remove, s.create}, true},
		"restart in between": {meta.LevelFloor, []func(s){s.remove, s.restart, s.create}, true},
		"created later":      {meta.LevelFloor, []func(s){s.leave, s.deleteGroup, s.remove, s.join, s.create}, true},
		"no coordinator":     {meta.LevelMax, []func(s){s.leave, s.replaceUnseen, s.restart}, true},
		"no worker":          {meta.LevelMax, []func(s){s.leave, s.remove, s.passFourDays, s.create, s.passFourDays, s.passFourDays, s.restart}, true},
		"expired":            {meta.LevelMax, []func(s){s.leave, s.remove, s.passFourDays, s.passFourDays, s.restart, s.create}, false},
		"offsets deleted":    {meta.LevelMax, []func(s){s.leave, s.remove, s.create, s.deleteOffsets, s.restart}, false},
		"group deleted":      {meta.LevelMax, []func(s){s.leave, s.remove, s.create, s.deleteGroup, s.restart}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSuccessorRig(t, c.level)
			for _, step := range c.steps {
				step(r)
			}
			if listed := r.shareStates(); (len(listed.States)+len(listed.Unread) == 2) != c.want {
				t.Errorf("listed: %+v", listed)
			}
			r.join()
			for partition := range int32(2) {
				if loaded := r.loadShare(r.id(), partition, 0); loaded.Err != nil || loaded.Added != c.want {
					t.Errorf("partition %d: %+v", partition, loaded)
				}
				r.restart()
			}
			r.leave()
			r.deleteGroup()
			live := map[string]bool{}
			for _, record := range r.log {
				if live[string(record.Key)] = true; record.Value == nil {
					delete(live, string(record.Key))
				}
			}
			if len(live) > 0 {
				t.Errorf("records outlive the group: %v", live)
			}
		})
	}
}

func (r successorRig) loseLog()      { r.log = nil; r.restart() }
func (r successorRig) oldHeartbeat() { r.heartbeat("a", 1) }

// loseName leaves the log as it was written below feature level 3, and deletes the topic while no coordinator runs.
func (r successorRig) loseName() {
	r.log = slices.DeleteFunc(r.log, isNameRecord)
	r.image = r.topics.remove("jobs").Image
}

func (r successorRig) createUnseen() { r.image = r.topics.create("jobs", 2).Image }

func isNameRecord(r coord.Record) bool { return slices.Equal(r.Key[:2], shareTopicKey("", "")[:2]) }

func (r successorRig) deleteOthers() {
	for range absentSharesMax/2 + 1 {
		id := fmt.Sprint("other", len(r.log))
		r.ask(&AlterShareOffsets{GroupID: id, Offsets: []ShareOffset{{Topic: r.id()}}})
		r.ask(&Delete{GroupID: id})
	}
}

func TestQueueSkipsNothingWithoutStoredNames(t *testing.T) {
	type s = successorRig
	for name, c := range map[string]struct {
		steps []func(s)
		want  bool
	}{
		"before the first fetch": {[]func(s){s.remove, s.create, s.restart}, true},
		"no worker":              {[]func(s){s.leave, s.remove, s.create, s.restart, s.passFourDays, s.passFourDays}, true},
		"while deleted":          {[]func(s){s.leave, s.loseName, s.restart, s.passFourDays, s.create, s.restart}, true},
		"no coordinator":         {[]func(s){s.loseName, s.createUnseen, s.restart, s.restart}, true},
		"created later":          {[]func(s){s.leave, s.deleteGroup, s.remove, s.join, s.create, s.restart}, true},
		"expired":                {[]func(s){s.leave, s.loseName, s.restart, s.passFourDays, s.passFourDays, s.restart, s.create}, false},
		"offsets deleted":        {[]func(s){s.leave, s.loseName, s.restart, s.create, s.join, s.leave, s.deleteOffsets, s.restart}, false},
		"log lost":               {[]func(s){s.loseLog, s.oldHeartbeat, s.join, s.restart}, true},
		"deleted, then moved":    {[]func(s){s.leave, s.deleteGroup, s.restart, s.oldHeartbeat}, false},
		"deleted among many":     {[]func(s){s.deleteOthers, s.leave, s.deleteGroup, s.deleteOthers, s.oldHeartbeat}, false},
		"deleted, not lost":      {[]func(s){s.leave, s.deleteGroup, s.oldHeartbeat}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSuccessorRig(t, meta.LevelFloor)
			for _, step := range c.steps {
				step(r)
			}
			r.join()
			if loaded := r.loadShare(r.id(), 1, 0); loaded.Err != nil || loaded.Added != c.want {
				t.Errorf("%+v", loaded)
			}
		})
	}
}

// The fixture is the key and value in hex. It is never rewritten.
func TestShareTopicMatchesTheFixture(t *testing.T) {
	r := newSuccessorRig(t, meta.LevelMax)
	record := r.log[slices.IndexFunc(r.log, isNameRecord)]
	fixture, err := os.ReadFile("testdata/share-topic-v0.hex")
	if written := fmt.Sprintf("%x %x\n", record.Key, record.Value); err != nil || string(fixture) != written {
		t.Fatalf("the record differs from the fixture (%v):\n%s", err, written)
	}
	for size := range len(record.Value) {
		wantError(t, "a truncated value", New(r.config, r.image).Replay(coord.Record{Key: record.Key, Value: record.Value[:size]}), errRecord)
	}
}
