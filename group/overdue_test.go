package group

import (
	"slices"
	"testing"

	"ringlog/group/census"
	"ringlog/group/coord"
	"ringlog/meta"
)

func newOverdueRig(t *testing.T, topics ...string) *offsetsRig {
	r := newMembersRig(t, topics...)
	r.config.KeepOverdue = true
	return r
}

// wantsOverdue also checks that their bytes are those that the machine reports as reclaimable.
func (r *offsetsRig) wantsOverdue(want ...string) {
	r.Helper()
	var got []string
	reclaimable := r.machine.ReclaimableBytes()
	for _, g := range r.ask(&ListOverdue{}).(*OverduePage).Groups {
		got, reclaimable = append(got, g.GroupID), reclaimable-g.Bytes
	}
	if !slices.Equal(got, want) || reclaimable != 0 {
		r.Errorf("overdue: %q, want %q; %d other bytes are reclaimable", got, want, reclaimable)
	}
}

// wantsMonitored takes pairs of group and topic.
func (r *offsetsRig) wantsMonitored(want ...string) {
	r.Helper()
	var got []string
	for _, usage := range r.ask(&census.List{}).(*census.Page).Groups {
		g := r.ask(&census.PositionsOf{GroupIDs: []string{usage.GroupID}}).(*PositionsPage).Groups[0]
		if g.Count() != usage.Offsets || len(g.Topics) == 0 {
			r.Errorf("%+v is listed as %+v", g, usage)
		}
		for _, topic := range g.Topics {
			got = append(got, g.GroupID+"/"+topic.Topic)
		}
	}
	if !slices.Equal(got, want) {
		r.Errorf("monitored: %q, want %q", got, want)
	}
}

func TestOffsetsOfEveryKindOfGroupOutlastTheDefaultRetention(t *testing.T) {
	r := newStreamsRig(t)
	r.config.KeepOverdue, r.config.Consumer = true, testConfig().Consumer
	groups := []string{"app", "classic", "consumer", "mailer.redrive", "simple"}
	for _, id := range groups {
		r.must(r.commit(id, "in", 7))
	}
	r.joined("classic", "consumer", "in")
	wantError(t, "streams", r.send(streamsJoin("a")).Err, nil)
	join := &ConsumerHeartbeat{GroupID: "consumer", MemberID: "a", RebalanceTimeoutMillis: 60_000, Names: []string{"in"}, OwnedGiven: true}
	wantError(t, "consumer", r.ask(join).(*ConsumerHeartbeatAnswer).Err, nil)
	r.pass(hour) // the members time out
	r.events = nil
	r.pass(6 * day)
	r.wantsOverdue()

	r.pass(30 * day)
	for range 2 {
		for _, id := range groups {
			r.wants(id, "in", 7)
		}
		r.wantsOverdue(groups...)
		r.wantsMonitored()
		if r.machine.ReclaimableBytes() != r.machine.HeldBytes() || len(r.events) > 0 {
			t.Errorf("%d of %d bytes are reclaimable; events: %v", r.machine.ReclaimableBytes(), r.machine.HeldBytes(), r.events)
		}
		r.restart()
	}

	r.joined("classic", "consumer", "in")
	r.must(r.commit("simple", "in", 8))
	r.wantsMonitored("classic/in", "simple/in")
	r.ask(&DropOverdue{GroupIDs: groups})
	r.wantsOverdue()
	r.restart()
	r.wants("classic", "in", 7)
	r.wants("simple", "in", 8)
	if counts := r.counts(); counts != (Counts{Groups: 2, Offsets: 2}) {
		t.Errorf("after the others were dropped: %+v", counts)
	}
}

func TestOverdueOffsetsExpireWhenRetentionHasLeftThemBehind(t *testing.T) {
	r := newOverdueRig(t, "orders", "drained", "unknown")
	cases := []struct {
		group, topic string
		offset       int64
		stays        bool
	}{
		{"at the start", "orders", 100, true},
		{"at the end", "orders", 150, true},
		{"most records remain", "orders", 51, true},
		{"most records are gone", "orders", 50, false},
		{"no position", "unknown", -5, false},
		{"has read all", "drained", 100, true},
		{"nothing remains", "drained", 99, false},
		{"leader is down", "unknown", 0, true},
	}
	for _, c := range cases {
		r.must(r.commit(c.group, c.topic, c.offset))
	}
	chosen := r.commit("chose its expiry", "orders", 120)
	chosen.RetentionMillis = 7 * day
	r.must(chosen)
	r.notify(&LogRanges{Ranges: map[TopicPartition]LogRange{{meta.TopicID{1}, 0}: {100, 150}, {meta.TopicID{2}, 0}: {100, 100}}})
	r.pass(6 * day)
	if counts := r.counts(); counts.Offsets != len(cases)+1 {
		t.Errorf("before the retention has passed: %+v", counts)
	}
	r.pass(2 * day)
	for _, c := range cases {
		if stays := r.fetch(c.group, c.topic, 0).Offset == c.offset; stays != c.stays {
			t.Errorf("%s: stays is %v", c.group, stays)
		}
	}
	r.wants("chose its expiry", "orders", NoOffset)
}

func TestOffsetsOfATopicThatMembersNoLongerReadAreOverdue(t *testing.T) {
	r := newOverdueRig(t, "orders", "payments")
	r.must(r.commit("readers", "orders", 1))
	r.must(r.commit("readers", "payments", 2))
	member, generation := r.joined("readers", "consumer", "orders")
	r.live("readers", member, generation, 8*day)
	r.wants("readers", "payments", 2)
	r.wantsOverdue("readers")
	r.wantsMonitored("readers/orders")
	r.leave("readers", member)
	r.wantsMonitored("readers/orders")
	member, _ = r.joined("readers", "consumer", "orders", "payments")
	r.wantsMonitored("readers/orders", "readers/payments")

	r.leave("readers", member)
	r.joined("readers", "consumer", "orders")
	r.ask(&DropOverdue{GroupIDs: []string{"readers"}})
	r.wants("readers", "orders", 1)
	r.wants("readers", "payments", NoOffset)
}

func TestNewPartitionsLeaveAGroupOverdue(t *testing.T) {
	r := newOverdueRig(t, "orders", meta.OffsetsTopic)
	r.must(r.commit("monthly", "orders", 1))
	r.pass(8 * day)
	orders, _ := r.image.Topic("orders")
	if measured := r.ask(&MeasureFirstOffsets{Topics: []GrowingTopic{{orders, 2}}}).(*FirstOffsetsMeasured); measured.Bytes != 0 {
		t.Errorf("the new partitions need %d bytes", measured.Bytes)
	}
	r.memory = coord.Memory{HeldBytes: 1000, MaxBytes: 1000}
	r.grow("orders", 6)
	r.notify(&PartitionsAdded{Image: r.image})
	r.expect("monthly", "orders", 5, 0)
	r.wantsMonitored()

	r.memory.HeldBytes = 1600
	r.grow("orders", 8)
	r.notify(&PartitionsAdded{Image: r.image})
	r.pass(0)
	r.expect("monthly", "orders", 0, NoOffset)
}

func TestIdleQueueKeepsItsPosition(t *testing.T) {
	for _, keepOverdue := range []bool{false, true} {
		r := newShareRig(t)
		r.config.KeepOverdue = keepOverdue
		r.ask(&AlterShareOffsets{GroupID: "workers", Offsets: []ShareOffset{{Topic: meta.TopicID{1}, Offset: 9}}})
		r.pass(30 * day)
		r.wantsOverdue()
		r.ask(&DropOverdue{GroupIDs: []string{"workers"}})
		if r.restart(); len(r.shareStates().States) != 1 {
			t.Errorf("after 30 days: %+v", r.shareStates())
		}
	}
}
