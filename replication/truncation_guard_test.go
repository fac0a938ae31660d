package replication

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

// backUp returns a copy of a broker's disk, and restarts the broker.
func (r *rig) backUp(id int32) *crash.Disk {
	running := r.hosts[id].disk
	r.cut(id)
	backup := running.Crash(r.seed)
	r.start(id)
	r.converge()
	return backup
}

// An operator restores an old disk on the only broker that is eligible to lead.
func TestFollowerKeepsCommittedRecordsThatItsLeaderLacks(t *testing.T) {
	for _, earlierUncleanElection := range []bool{false, true} {
		r := newRestoreRig(t)
		if earlierUncleanElection { // it excuses only the loss of records from before it
			r.cut(1, 2, 3)
			r.start(1)
			r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 1, Unclean: true}}})
			r.startUntil(allInSync, 2, 3)
			r.converge()
		}
		r.produce(plain("a", "1"))
		backup := r.backUp(3)
		r.produce(plain("a", "2"))
		r.converge()
		r.fence(1)
		r.fence(2)
		r.cut(3)
		r.hosts[3].disk = backup
		r.startUntil(hasLeader, 3)
		if r.pass(time.Second); r.partition().Leader != 3 {
			t.Fatalf("the restored broker must lead: %+v", r.partition())
		}
		for _, h := range r.hosts[1:3] {
			if got := r.records(h); !slices.Equal(got, []string{"a=1", "a=2"}) {
				t.Fatalf("earlier unclean election %t: broker %d has the records %q", earlierUncleanElection, h.id, got)
			}
		}
	}
}
