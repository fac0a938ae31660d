package salvage

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"

	"ringlog/meta"
)

// recordedRig is a store of broker 1 with the metadata of three brokers, of which 3 votes.
type recordedRig struct {
	*rig
	image    *meta.Image
	unlisted map[string]bool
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
	r.check(r.MarkReplayed(kept, false))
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

func TestEvictionsBeyondTheLimitStayRecorded(t *testing.T) {
	r := newRecordedRig(t)
	r.check(r.evict(r.setAside(1, false), CauseSize))
	r.expect("evicted", 1, 0)
	for n := range entriesMax {
		r.put(&header{Eviction: Eviction{Entry: Entry{ID: fmt.Sprint(n), Accepted: true}, Cause: CauseSize}, Sequence: 2, AgedFrom: day})
	}
	synctest.Test(t, func(*testing.T) { r.Expire() })
	r.expect("displaced", 1, 1)
}

func TestUnlistedLogsThatLeaveUnseenAreMissing(t *testing.T) {
	r := newRecordedRig(t)
	r.unlisted = map[string]bool{"a": true, "b": true, "adopted": true, "compared": true, "left over": false}
	r.expect("found", 4, 0)
	r.unlisted, r.seen = map[string]bool{"a": true, "compared": false}, map[string]bool{"adopted": true}
	r.expect("restored", 2, 1)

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
