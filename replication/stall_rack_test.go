package replication

import (
	"testing"
	"time"

	"ringlog/meta"
)

// newRackRig puts each broker in the rack that its letter names.
func newRackRig(t *testing.T, racks string) *rig {
	r := newStallRig(t, nil)
	for id := int32(1); id <= 3; id++ {
		r.cut(id)
		r.hosts[id].rack = new(racks[id-1 : id])
		r.start(id)
		r.pass(2 * time.Second)
	}
	if r.partition().Leader != 1 {
		r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 1}}})
	}
	r.produceFor(time.Second, 0)
	r.expectISR(1, 2, 3)
	return r
}

func TestStallLeavesTwoRacksInTheISR(t *testing.T) {
	for racks, want := range map[string][]int32{"aab": {1, 2, 3}, "aba": {1, 2}, "abb": {1, 2}, "abc": {1, 2}, "aaa": {1, 2}} {
		t.Run(racks, func(t *testing.T) {
			r := newRackRig(t, racks)
			r.produceFor(time.Second, time.Hour, 3)
			r.expectISR(want...)
			r.produceFor(r.settings.LagMax, time.Hour, 3)
			r.expectISR(1, 2)
		})
	}
}

func TestProbationEndsIfTheISRNeedsItsRack(t *testing.T) {
	r := newRackRig(t, "abc")
	r.removeThird()
	r.leader().node.partitions[0].leader.remote(2).otherRack = false // as if a fourth replica, in rack b, had failed
	r.pass(time.Second)
	r.expectISR(1, 2, 3)
}
