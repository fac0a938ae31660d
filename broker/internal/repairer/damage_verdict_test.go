package repairer

import (
	"fmt"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/repair"
)

func TestDamagedReplicaIsReplacedOnlyFromAnIntactOne(t *testing.T) {
	lacks := func(from, to int64) readableLog {
		return readableLog{End: 400, Quarantined: []engine.OffsetRange{{From: from, To: to}}}
	}
	type logs = map[int32]readableLog
	intact, empty := readableLog{End: 400}, readableLog{}
	for name, c := range map[string]struct {
		leader           int32
		others           logs
		state            adminwire.DamageState
		trimTo           int64
		deletes, replace bool
	}{
		"the leader is intact":          {2, logs{2: intact}, adminwire.DamageRepairing, 0, false, true},
		"an in-sync follower is intact": {1, logs{2: intact}, adminwire.DamageRepairing, 0, false, true},
		"the intact one is not in sync": {1, logs{3: intact}, adminwire.DamageRepairing, 0, false, false},
		"the leader is damaged too":     {2, logs{2: lacks(0, 100), 3: intact}, adminwire.DamageRepairing, 0, false, false},
		"the leader is empty":           {2, logs{2: empty, 3: empty}, adminwire.DamageLost, 200, false, false},
		"a broker is down":              {1, logs{2: lacks(0, 200)}, adminwire.DamageWaiting, 200, false, false},
		"another lacks less":            {1, logs{2: lacks(0, 300), 3: lacks(0, 100)}, adminwire.DamageLost, 100, false, false},
		"another has older records":     {1, logs{2: lacks(200, 300), 3: empty}, adminwire.DamageLost, 200, true, false},
		"a short log has a part":        {1, logs{2: {End: 50}, 3: empty}, adminwire.DamageLost, 200, true, false},
	} {
		c.others[1] = lacks(0, 200)
		d, replace := judgeDamage(partitionName{}, &meta.Partition{Leader: c.leader, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}}, 1, c.others)
		if d.State != c.state || d.TrimTo != c.trimTo || d.TrimDeletes != c.deletes || replace != c.replace {
			t.Errorf("%s: %+v, replace %t", name, d, replace)
		}
	}
}

func TestOffsetsAreLostOnlyIfNoCopyCanTurnUp(t *testing.T) {
	for name, c := range map[string]struct {
		change func(s *repair.Situation, other *repair.Copy, failure *error)
		state  adminwire.DamageState
		lost   string
	}{
		"the other lacks a part": {func(*repair.Situation, *repair.Copy, *error) {}, adminwire.DamageLost, "50-99"},
		"it lacks other offsets": {func(_ *repair.Situation, o *repair.Copy, _ *error) { o.Quarantined = repair.Between(100, 200) }, adminwire.DamageRepairing, ""},
		"it is not narrowed":     {func(_ *repair.Situation, o *repair.Copy, _ *error) { o.Narrowed = false }, adminwire.DamageChecking, ""},
		"it is not compared":     {func(_ *repair.Situation, o *repair.Copy, _ *error) { o.Matched = false }, adminwire.DamageChecking, ""},
		"this is not narrowed":   {func(s *repair.Situation, _ *repair.Copy, _ *error) { s.Own.Narrowed = false }, adminwire.DamageChecking, ""},
		"the store is down": {func(_ *repair.Situation, o *repair.Copy, failure *error) {
			o.Quarantined, *failure = nil, ErrStoreAbsent
		},
			adminwire.DamageWaiting, ""},
	} {
		var failure error
		other := repair.Copy{End: 400, Matched: true, Narrowed: true, Quarantined: repair.Between(50, 150)}
		s := repair.Situation{Own: other}
		s.Own.Quarantined = repair.Between(0, 100)
		c.change(&s, &other, &failure)
		s.Others = map[int32]repair.Copy{2: other}
		d := adminwire.Damage{State: adminwire.DamageLost}
		judgeRanges(&d, s, 1, failure)
		if fixes := d.Fixes(); d.State != c.state || d.Lost.String() != c.lost || fixes[0].LosesData != (c.lost != "") || c.lost != "" && *fixes[0].LostOffsets != 50 {
			t.Errorf("%s: %+v, %+v", name, d, fixes)
		}
	}
}

func TestReplacementNeedsACompleteSourceAndNoDispute(t *testing.T) {
	for name, c := range map[string]struct {
		leader   readableLog
		disputed int32
		replace  bool
	}{
		"the leader has the range":    {readableLog{End: 5}, 3, true},
		"it lacks the last offset":    {readableLog{End: 4}, 3, false},
		"it has records of a gap":     {readableLog{End: 5, GivenUp: true}, 3, false},
		"the damaged log is disputed": {readableLog{End: 5}, 1, false},
	} {
		p := &meta.Partition{Leader: 2, Replicas: []int32{1, 2, 3}, Disputes: []meta.Dispute{{Broker: c.disputed}}}
		logs := map[int32]readableLog{1: {End: 5, Quarantined: repair.Between(2, 5)}, 2: c.leader}
		if _, replace := judgeDamage(partitionName{}, p, 1, logs); replace != c.replace {
			t.Errorf("%s: replace %t", name, replace)
		}
	}
}

func TestUncertainLossIsNotOfferedAsAGap(t *testing.T) {
	for name, c := range map[string]struct {
		unmatched, coarse, absent bool
		leaderEnd                 int64
		rejected                  repair.Ranges
		lost                      string
	}{
		"certain":                         {lost: "2"},
		"the log is not compared":         {unmatched: true},
		"narrowing has failed":            {coarse: true},
		"a broker is absent":              {absent: true},
		"the leader can refill it later":  {leaderEnd: 9},
		"the leader's batch was rejected": {leaderEnd: 9, rejected: repair.Between(2, 3), lost: "2"},
	} {
		s := repair.Situation{Own: repair.Copy{End: 9, Quarantined: repair.Between(2, 3), Matched: !c.unmatched, Narrowed: !c.coarse},
			Others:   map[int32]repair.Copy{2: {End: c.leaderEnd, Quarantined: repair.Between(5, 6), Matched: true, Narrowed: true}},
			Rejected: map[int32]repair.Ranges{2: c.rejected}, Compacted: 9} // no patch is safe
		d := adminwire.Damage{State: adminwire.DamageLost}
		if c.absent {
			d.State = adminwire.DamageWaiting
		}
		if judgeRanges(&d, s, 2, engine.ErrUnreadable); d.Lost.String() != c.lost {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestVerdictOffersOnlyTheGapThatTheLeaderWouldAccept(t *testing.T) {
	lacks := repair.Between(2, 5)
	outlook := &gapOutlook{Lost: spansOf(lacks), Aborts: 3}
	for name, c := range map[string]struct {
		leader readableLog
		want   string
	}{
		"the leader lacks more":  {readableLog{Quarantined: lacks, Outlook: outlook}, `lost "2-4" 3`},
		"it has no outlook yet":  {readableLog{Quarantined: lacks}, `checking "" 0`},
		"no room for markers":    {readableLog{Quarantined: lacks, Outlook: &gapOutlook{Lost: outlook.Lost, NoRoom: true}}, `lost "" 0`},
		"it lacks other offsets": {readableLog{Quarantined: repair.Between(3, 5), Outlook: outlook}, `lost "" 0`},
	} {
		d := adminwire.Damage{State: adminwire.DamageLost, Lost: spansOf(repair.Between(2, 3))}
		judgeGap(&d, c.leader)
		if got := fmt.Sprintf("%s %q %d", d.State, d.Lost, d.Aborts); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLeaderStaysRejectedOnlyInGaps(t *testing.T) {
	all, gap := repair.Between(0, 9), repair.Between(2, 3)
	rejected := map[int32]repair.Ranges{1: all, 2: all}
	if got := lastingRejections(rejected, 1, gap); !slices.Equal(got[1], gap) || !slices.Equal(got[2], all) || !slices.Equal(rejected[1], all) {
		t.Errorf("got %v from %v", got, rejected)
	}
}
