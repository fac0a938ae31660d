package salvage

import (
	"os"
	"testing"

	"ringlog/meta"
)

// recordedRig is a store of broker 1 with the metadata of three brokers, of which 3 votes.
type recordedRig struct {
	*rig
	image    *meta.Image
	unlisted map[string]int
	seen     map[string]bool
}

func newRecordedRig(t *testing.T) *recordedRig {
	r := &recordedRig{rig: newRig(t), image: meta.NewImage()}
	r.apply(meta.FormatCluster{ClusterID: "c"})
	for _, id := range []int32{3, 2, 1} {
		r.apply(meta.JoinCluster{ID: id, PeerAddress: "a:1"})
		r.apply(meta.StartBroker{ID: id})
		if b, _ := r.image.Broker(id); id > 1 {
			r.apply(meta.UnfenceBroker{ID: id, Epoch: b.Epoch})
		} else {
			r.apply(meta.FenceBroker{ID: id, Epoch: b.Epoch})
		}
	}
	r.apply(meta.RaiseLevel{Level: meta.LevelMax})
	return r
}

func (r *recordedRig) apply(command meta.Command) {
	r.Helper()
	var err error
	r.image, _, _, err = meta.Apply(r.image, r.image.Index+1, command)
	r.check(err)
}

func (r *recordedRig) setAside(log byte, accepted bool) string {
	id, err := r.Add(r.Context(), 0, Request{TopicID: meta.TopicID{1}, Log: meta.LogID{log}, Accepted: accepted}, r.newLog(log, "11").source())
	r.check(err)
	return id
}

func (r *recordedRig) expect(when string, recorded, missing int) {
	r.Helper()
	v := r.Inventory()
	v.Unlisted, v.Seen = r.unlisted, r.seen
	r.equal(when+": missing", len(v.Missing(r.image)), missing)
	command, _ := v.Update(r.image)
	r.apply(command)
	_, again := v.Update(r.image)
	r.equal(when+": needs another update", again, false)
	r.equal(when+": recorded", len(r.image.SalvageRecords()), recorded)
}

func TestEntriesThatLeaveWithTheirDiskAreMissing(t *testing.T) {
	r := newRecordedRig(t)
	dropped, replayed, kept, _ := r.setAside(1, false), r.setAside(2, false), r.setAside(3, false), r.setAside(4, true)
	r.expect("set aside", 3, 0)
	r.check(r.Drop(dropped))
	r.check(r.MarkReplayed(replayed, true))
	r.expect("resolved", 1, 0)

	disk := r.disks[0]
	for _, step := range []struct {
		when    string
		disk    Disk
		missing int
	}{{"offline", Disk{Directory: disk.Directory, Offline: true}, 0}, {"replaced", Disk{Directory: t.TempDir()}, 1}, {"returned", disk, 0}} {
		r.disks[0] = step.disk
		r.restart()
		r.expect(step.when, 1, step.missing)
	}

	r.check(os.RemoveAll(r.entry(kept).Directory))
	r.restart()
	var report Report
	report.AddMissing(1, r.Inventory().Missing(r.image))
	r.equal("ids to acknowledge", report.LostIDs(), []string{kept})
	r.equal("missing records", report.Counts().Missing.Records, int64(2))

	r.apply(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: meta.TopicID{1}, ReplicationFactor: 1, LogIDs: []meta.LogID{{9}}}}})
	r.apply(meta.DeleteTopics{IDs: []meta.TopicID{{1}}})
	r.expect("topic deleted", 0, 0)
}

func TestUnlistedLogsOfAReplacedDirectoryAreMissing(t *testing.T) {
	r := newRecordedRig(t)
	join := func(directory byte, unlisted ...string) {
		command := meta.JoinCluster{ID: 1, PeerAddress: "a:1"}
		command.DirectoryID[0], r.unlisted = directory, map[string]int{}
		for _, id := range unlisted {
			r.unlisted[id] = 0
		}
		r.apply(command)
	}
	join(0, "b", "c")
	r.expect("found", 1, 0)
	join(1)
	r.expect("replaced", 1, 1)
	join(2, "a", "b", "c")
	r.expect("returned", 1, 0)
	r.unlisted, r.disks[1].Offline = nil, true
	r.restart()
	r.expect("offline", 1, 0)
	r.ListDisk(1)
	r.seen = map[string]bool{"a": true}
	r.expect("adopted", 0, 0)
}

func TestUnlistedLogsOfOneReplacedDiskAreMissing(t *testing.T) {
	r := newRecordedRig(t)
	r.unlisted = map[string]int{"a": 0, "b": 1, "c": 1}
	r.expect("found", 2, 0)
	r.unlisted = map[string]int{"a": 0}
	r.expect("replaced", 2, 1)

	var report Report
	report.AddMissing(1, Inventory{Broker: 1, Unlisted: r.unlisted}.Missing(r.image))
	r.equal("an id that names no held log", report.LostIDs(), []string{"logs-1-b"})
}

func TestOneBrokerReportsTheSalvageOfARemovedOne(t *testing.T) {
	r := newRecordedRig(t)
	r.setAside(1, false)
	r.expect("set aside", 1, 0)
	reports := func() []int {
		return []int{len(Inventory{Broker: 2}.Missing(r.image)), len(Inventory{Broker: 3}.Missing(r.image))}
	}
	r.equal("while it is a member", reports(), []int{0, 0})
	member, _ := r.image.Member(1)
	r.apply(meta.ChangeMember{ID: 1, Incarnation: member.Incarnation, Op: meta.MemberRemove})
	r.equal("after its removal", reports(), []int{1, 0})
}
