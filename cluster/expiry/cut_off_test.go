package expiry

import (
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// newVotingRig has brokers from 1 and dedicated controllers from 7. The controllers vote, or else the brokers do.
func newVotingRig(t *testing.T, brokers, controllers int32) *rig {
	r := newRig(t, 0, 0, map[int32]int64{})
	for id := range brokers {
		r.members = append(r.members, meta.Member{ID: id + 1, Voter: controllers == 0})
	}
	for id := range controllers {
		r.members = append(r.members, meta.Member{ID: id + 7, Voter: true, Role: meta.RoleController})
	}
	for _, m := range r.members[1:] {
		r.offsets[m.ID] = 0
	}
	r.pass(second)
	return r
}

func (r *rig) silence(ids ...int32) {
	for _, id := range ids {
		delete(r.offsets, id)
	}
	for range behindMillis / second {
		r.pass(second)
	}
}

func TestBrokerThatMayMissChangesPausesRetention(t *testing.T) {
	for name, c := range map[string]struct {
		brokers, controllers int32
		silent               []int32
		cause                adminwire.PauseCause
	}{
		"alone":                          {3, 0, []int32{2, 3}, adminwire.PauseUnreachable},
		"with a minority":                {5, 0, []int32{3, 4, 5}, adminwire.PauseUnreachable},
		"with most nodes but few voters": {5, 3, []int32{5, 7, 8}, adminwire.PauseUnreachable},
		"one of three is down":           {3, 0, []int32{3}, ""},
		"one of two is down":             {2, 0, []int32{2}, ""},
		"only the controllers are down":  {3, 3, []int32{7, 8, 9}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newVotingRig(t, c.brokers, c.controllers)
			r.silence(c.silent...)
			if r.expect(0, c.cause); r.time.Behind() != (c.cause != "") {
				t.Errorf("retention by size is suspended: %t", r.time.Behind())
			}
			r.spaceShort = true
			r.pass(second)
			if r.expect(0, c.cause); r.time.Behind() {
				t.Error("retention by size is suspended although the disk is nearly full")
			}
			if err := r.Confirm(r.wall()); err != nil {
				t.Fatal(err)
			}
			r.pass(second)
			r.expect(0, "")
		})
	}
}

func TestReconnectedBrokerDeletesNothingBeforeItHasCaughtUp(t *testing.T) {
	r := newVotingRig(t, 5, 0)
	r.index, r.reports[2] = 5, Reading{Report: Report{MetadataIndex: 5}}
	r.silence(3, 4, 5)
	r.offsets[3], r.reports[3] = 0, Reading{Report: Report{MetadataIndex: 6}}
	r.pass(second)
	r.expect(0, adminwire.PauseMetadataBehind)
	r.index = 6
	r.pass(second)
	r.expect(0, "")
}

func TestFrozenBrokerDeletesNothingBeforeItHasCaughtUp(t *testing.T) {
	r := newVotingRig(t, 3, 0)
	r.at += minute
	if _, runs := r.time.At(r.wall(), r.at); runs {
		t.Error("expiry runs before the first round")
	}
	r.reports[2] = Reading{Report: Report{MetadataIndex: 1}}
	r.pass(0)
	r.expect(0, adminwire.PauseMetadataBehind)
}

func TestMetadataConflictSuspendsAllRetentionOnAFullDisk(t *testing.T) {
	r := newVotingRig(t, 3, 0)
	round := r.round
	round.Held, round.SpaceShort = []int32{3}, true
	r.Step(round)
	if r.expect(0, adminwire.PauseMetadataConflict); !r.time.Behind() {
		t.Error("retention by size and compaction go on")
	}
}

func TestCutOffBrokerDoubtsItsSettingsAtOnce(t *testing.T) {
	r := newVotingRig(t, 3, 0)
	expect := func(when string, want bool) {
		t.Helper()
		if r.pass(second); r.time.DoubtsSettings() != want {
			t.Errorf("%s: doubts its settings: %t", when, !want)
		}
	}
	delete(r.offsets, 2)
	expect("with a majority", false)
	delete(r.offsets, 3)
	expect("in the first round alone", true)
	r.spaceShort = true
	r.silence()
	expect("on a full disk", true)
	if err := r.Confirm(r.wall()); err != nil {
		t.Fatal(err)
	}
	expect("after resume", false)
}
