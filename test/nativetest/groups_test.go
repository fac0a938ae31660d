package nativetest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestGroups(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		lostHeartbeatsFenceNobody,
		closeDuringRebalance,
		staticCloseReleasesRevoked,
		duplicateCloseSparesOwner,
		staticMemberChangesTopics,
		returningPartitionIsNotRewound,
		rebalancesRepeatNothing,
		pauseSurvivesRebalance,
		longPollKeepsMembership,
		failedOffsetLoadIsRetried,
		failedCommitDelaysHandover,
		commitStoresSeek,
		recreatedTopicStartsOver,
		closeAfterDeletion,
		unequalSubscriptions,
		patternsMatchWholeNames,
		patternFollowsRecreation,
		abandonedCommitDoesNotOvertake,
		seekBeatsPendingOffsetLoad,
		idleMemberIsQuiet,
	)
}

// Members must join and share partitions although the response with each new assignment is lost.
func lostHeartbeatsFenceNobody(f *fixture) {
	f.create(2)
	var responses sync.Map // by the assignment that they carry
	f.setRule(func(p *frame) bool {
		if p.request || p.Kind != wire.KindHeartbeatV2 {
			return true
		}
		_, repeated := responses.LoadOrStore(string(p.bytes[wire.HeaderBytes:]), nil)
		if !repeated {
			p.link.cut()
		}
		return repeated
	})
	first := f.member(client.ConsumerConfig{InstanceID: "a"})
	f.awaitShares(2, first)
	second := f.member(client.ConsumerConfig{InstanceID: "b"})
	f.awaitShares(1, first, second)
	if lost := f.Stats().MembershipsLost; lost != 0 {
		f.Errorf("%d memberships were lost", lost)
	}
}

// Close in the middle of a rebalance must not hang, and must hand over all partitions.
func closeDuringRebalance(f *fixture) {
	f.create(2)
	first := f.member(client.ConsumerConfig{})
	f.awaitShares(2, first)
	second := f.member(client.ConsumerConfig{})
	f.awaitMembers(2)
	f.check(first.Close(f.ctx))
	f.awaitShares(2, second)
}

func (f *fixture) awaitMembers(count int) {
	f.Helper()
	admin := f.admin()
	f.await("the members", func() bool {
		groups, err := admin.DescribeConsumerGroups(f.ctx, f.name)
		return err == nil && len(groups[f.name].Members) == count
	})
}

// A static member that closes while it is to give up a partition must not keep that partition unread.
func staticCloseReleasesRevoked(f *fixture) {
	f.create(2)
	first := f.member(client.ConsumerConfig{InstanceID: "a"})
	f.awaitShares(2, first)
	second := f.member(client.ConsumerConfig{})
	f.awaitMembers(2)
	sent := f.requests[wire.KindHeartbeatV2].Load()
	f.await("the revocation", func() bool { return f.requests[wire.KindHeartbeatV2].Load() > sent+1 })
	f.check(first.Close(f.ctx))
	f.awaitShares(1, second)
}

// Closing a consumer that was denied an instance ID must not remove the member that has it.
func duplicateCloseSparesOwner(f *fixture) {
	f.create(1)
	config := client.ConsumerConfig{InstanceID: "a"}
	owner := f.member(config)
	f.awaitShares(1, owner)
	duplicate := f.member(config)
	_, err := duplicate.Poll(f.ctx)
	f.wantErr(err, client.ErrInstanceInUse)
	f.check(duplicate.Close(f.ctx))
	f.store(0, 0, 1)
	f.wantNext(owner, 0)
	f.check(owner.Commit(f.ctx))
}

// A static member that returns with another subscription must get the new topics and none of the old.
func staticMemberChangesTopics(f *fixture) {
	other := f.sibling("-other")
	f.create(1)
	other.create(1)
	f.store(0, 0, 1)
	other.store(0, 1, 2)
	first := f.member(client.ConsumerConfig{InstanceID: "a", TopicPattern: f.name})
	f.wantNext(first, 0)
	f.check(first.Close(f.ctx))
	second := f.member(client.ConsumerConfig{InstanceID: "a", Topics: []string{other.name}})
	f.wantNext(second, 1)
	f.awaitShares(1, second)
}

// A partition that returns to a member must continue at the group's offset, and not at the member's old position.
func returningPartitionIsNotRewound(f *fixture) {
	f.create(2)
	first := f.member(client.ConsumerConfig{})
	f.awaitShares(2, first)
	second := f.member(client.ConsumerConfig{})
	f.awaitShares(1, first, second)
	moved := second.Assignment()[0]
	f.wantErr(first.CommitOffsets(f.ctx, map[client.TopicPartition]int64{moved: 0}), client.ErrNotAssigned)
	f.store(moved.Partition, 0, 3)
	f.wantNext(second, 0, 1, 2)
	f.check(errors.Join(second.Commit(f.ctx), second.Close(f.ctx)))
	f.store(moved.Partition, 3, 4)
	f.wantNext(first, 3)
}

// Members that come and go must together read each record once, although they have prefetched more.
func rebalancesRepeatNothing(f *fixture) {
	const each = 60
	f.create(4)
	for partition := range 4 {
		f.store(int32(partition), partition*each, (partition+1)*each)
	}
	var members []*client.Consumer
	var got []int
	for round := 0; len(got) < 4*each; round++ {
		f.check(f.ctx.Err())
		if round%15 == 0 {
			members = append(members, f.member(client.ConsumerConfig{MaxPollRecords: 1}))
		}
		if len(members) > 3 {
			f.check(errors.Join(members[0].Commit(f.ctx), members[0].Close(f.ctx)))
			members = members[1:]
		}
		for _, c := range members {
			got = append(got, numbersOf(f.pollBriefly(c))...)
		}
	}
	if slices.Sort(got); !slices.Equal(got, span(0, 4*each)) {
		f.Errorf("read %v", got)
	}
}

// A rebalance must keep the pause of the partitions that stay.
func pauseSurvivesRebalance(f *fixture) {
	f.create(2)
	first := f.member(client.ConsumerConfig{})
	f.awaitShares(2, first)
	f.check(first.Pause(first.Assignment()...))
	f.awaitShares(1, first, f.member(client.ConsumerConfig{}))
	if !slices.Equal(first.Paused(), first.Assignment()) {
		f.Errorf("paused %v of %v", first.Paused(), first.Assignment())
	}
}

// A member that waits in one Poll for longer than MaxPollInterval must stay in its group.
func longPollKeepsMembership(f *fixture) {
	f.create(1)
	c := f.member(client.ConsumerConfig{MaxPollInterval: time.Second})
	polling := inBackground(func() error {
		_, err := c.Poll(f.ctx)
		return err
	})
	f.await("heartbeats", func() bool { return f.requests[wire.KindHeartbeat].Load() > 15 })
	lost := f.Stats().MembershipsLost
	f.store(0, 0, 1)
	f.check(f.receive(polling))
	if lost != 0 {
		f.Errorf("%d memberships were lost", lost)
	}
}

// Temporary failures to find the coordinator or to load offsets must neither reach Poll nor apply Start.
func failedOffsetLoadIsRetried(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	first := f.member(client.ConsumerConfig{MaxPollRecords: 1})
	f.wantNext(first, 0)
	f.check(errors.Join(first.Commit(f.ctx), first.Close(f.ctx)))
	for _, kind := range []wire.Kind{wire.KindFindCoordinator, wire.KindCommittedV2} {
		rejected := f.rejectRequests(kind, wire.CodeNotCoordinator)
		c := f.member(client.ConsumerConfig{})
		f.await("retries", func() bool { return len(f.pollBriefly(c)) == 0 && rejected.Load() > 3 })
		f.heal()
		f.wantNext(c, 1, 2)
		f.check(c.Close(f.ctx))
	}
}

// A commit that fails during a rebalance must be repeated before the partition moves.
func failedCommitDelaysHandover(f *fixture) {
	f.create(2)
	f.store(0, 0, 1)
	f.store(1, 1, 2)
	first := f.member(client.ConsumerConfig{})
	rejected := f.rejectRequests(wire.KindCommitV2, wire.CodeTimedOut)
	f.read(first, 2)
	second := f.member(client.ConsumerConfig{})
	f.await("retries", func() bool { return len(f.pollBriefly(first)) == 0 && rejected.Load() > 2 })
	f.loseResponses(wire.KindCommitV2, 1)
	f.awaitShares(1, first, second)
	f.wantCommitted(1, 1)
}

// A position that Seek has set must be committed, although nothing was read there.
func commitStoresSeek(f *fixture) {
	f.create(1)
	c := f.member(client.ConsumerConfig{ManualCommit: true})
	f.awaitShares(1, c)
	f.store(0, 0, 5)
	f.check(errors.Join(c.Seek(f.ctx, f.partition(0), client.AtOffset(4)), c.Commit(f.ctx)))
	f.wantCommitted(4)
}

// The offset of a deleted topic must be neither committed to nor applied to a new topic of that name.
func recreatedTopicStartsOver(f *fixture) {
	f.create(1)
	c := f.member(client.ConsumerConfig{Start: client.Latest()})
	f.store(0, 0, 3)
	f.wantNext(c, 0, 1, 2)
	f.deleteTopic()
	f.create(1)
	f.store(0, 10, 15)
	f.check(c.Commit(f.ctx))
	f.wantNext(c, span(10, 15)...)
}

// A consumer whose partition has gone with its topic must still close.
func closeAfterDeletion(f *fixture) {
	f.create(1)
	f.store(0, 0, 2)
	c := f.member(client.ConsumerConfig{MaxPollRecords: 1})
	f.wantNext(c, 0, 1)
	f.deleteTopic()
	f.check(c.Close(f.ctx))
}

// Members with different subscriptions must each get their own topics.
func unequalSubscriptions(f *fixture) {
	other := f.sibling("-other")
	f.create(1)
	other.create(1)
	both := f.member(client.ConsumerConfig{Topics: []string{f.name, other.name, f.name}})
	one := f.member(client.ConsumerConfig{TopicPattern: other.name})
	f.awaitShares(1, both, one)
	if got := one.Assignment()[0]; got != other.partition(0) {
		f.Errorf("the member with one topic has %v", got)
	}
}

// A pattern must select the same topics with and without a group, also with alternatives and flags.
func patternsMatchWholeNames(f *fixture) {
	for n, suffix := range []string{"-a", "-B", "-ab", "-b-"} {
		topic := f.sibling(suffix)
		topic.create(1)
		topic.store(0, n, n+1)
	}
	for _, group := range []string{"", f.name} {
		c := f.consumer(client.ConsumerConfig{Group: group, TopicPattern: f.name + "-a|(?i)" + f.name + "-b"})
		if got := slices.Sorted(slices.Values(numbersOf(f.read(c, 2)))); !slices.Equal(got, []int{0, 1}) || len(c.Assignment()) != 2 {
			f.Errorf("group %q: read %v from %v", group, got, c.Assignment())
		}
	}
}

// A pattern that matches nothing at first, and later a topic that is deleted and created again, must miss no record.
func patternFollowsRecreation(f *fixture) {
	other := f.another(client.Config{})
	config := client.ConsumerConfig{TopicPattern: f.name, Start: client.Latest()}
	consumers := []*client.Consumer{f.consumer(config), f.member(config)}
	for n := range 2 {
		other.create(1)
		other.store(0, n, n+1)
		for _, c := range consumers {
			f.wantNext(c, n)
		}
		other.deleteTopic()
	}
}

// pairRequests delays each request of a kind for a moment, so that the next one can reach the broker together with it.
func (n *network) pairRequests(kind wire.Kind, onDelay func()) {
	var delayed atomic.Pointer[frame]
	n.setRule(func(f *frame) bool {
		if !f.request || f.Kind != kind {
			return true
		}
		if first := delayed.Swap(nil); first != nil {
			f.bytes = slices.Concat(first.bytes, f.bytes)
			return true
		}
		delayed.Store(f)
		time.AfterFunc(20*time.Millisecond, func() {
			if delayed.CompareAndSwap(f, nil) {
				_, _ = f.link.broker.Write(f.bytes)
			}
		})
		onDelay()
		return false
	})
}

// A commit that its caller gave up must not overwrite a later one.
func abandonedCommitDoesNotOvertake(f *fixture) {
	f.create(1)
	c := f.member(client.ConsumerConfig{ManualCommit: true})
	f.awaitShares(1, c)
	f.store(0, 0, 60)
	for offset := int64(1); offset < 60; offset += 2 {
		ctx, abandon := context.WithCancel(f.ctx)
		f.pairRequests(wire.KindCommitV2, abandon)
		_ = c.CommitOffsets(ctx, map[client.TopicPartition]int64{f.partition(0): offset})
		f.check(c.CommitOffsets(f.ctx, map[client.TopicPartition]int64{f.partition(0): offset + 1}))
		f.wantCommitted(offset + 1)
	}
}

// A Seek while the group's offset is still being loaded must win over that offset.
func seekBeatsPendingOffsetLoad(f *fixture) {
	f.create(1)
	f.store(0, 0, 4)
	f.rejectRequests(wire.KindCommittedV2, wire.CodeNotCoordinator)
	c := f.member(client.ConsumerConfig{})
	f.awaitShares(1, c)
	f.check(c.Seek(f.ctx, f.partition(0), client.AtOffset(2)))
	f.heal()
	f.wantNext(c, 2, 3)
}

// A member with nothing to read, or with a paused partition, must not keep the broker busy.
func idleMemberIsQuiet(f *fixture) {
	f.create(2)
	f.store(0, 0, 1)
	c := f.member(client.ConsumerConfig{})
	f.wantNext(c, 0)
	f.check(c.Pause(f.partition(0)))
	f.store(0, 1, 2)
	heartbeats := f.requests[wire.KindHeartbeat].Load()
	f.await("heartbeats", func() bool {
		return len(f.pollBriefly(c)) == 0 && f.requests[wire.KindHeartbeat].Load() > heartbeats+15
	})
	for _, kind := range []wire.Kind{wire.KindSubscribeV2, wire.KindCredit, wire.KindEpochEnd, wire.KindCommitV2, wire.KindListOffsets} {
		if sent := f.requests[kind].Load(); sent > 8 {
			f.Errorf("%d requests of kind %d", sent, kind)
		}
	}
}
