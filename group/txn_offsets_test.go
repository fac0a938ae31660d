package group

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"ringlog/group/coord"
	"ringlog/meta"
)

// commitIn commits an offset of group "g" for partition 0 of topic "t" in a transaction.
func (r *offsetsRig) commitIn(id Transaction, offset int64, want error) {
	r.Helper()
	commit := r.commit("g", "t", offset)
	commit.Transaction = &id
	if err := r.committed(commit); !errors.Is(err, want) {
		r.Fatalf("commit in %+v: %v, want %v", id, err, want)
	}
}

// wantsUnstable checks, also after a restart, whether a consumer that requires stable offsets has to wait.
func (r *offsetsRig) wantsUnstable(want bool) {
	r.Helper()
	for range 2 {
		for _, request := range []*OffsetFetchGroup{{All: true}, {Topics: []OffsetFetchTopic{{Topic: "t", Partitions: make([]OffsetFetchPartition, 1)}}}} {
			request.GroupID, request.MemberEpoch, request.RequireStable = "g", -1, true
			for _, topic := range r.ask(request).(*OffsetsFetched).Topics {
				if got := topic.Partitions[0]; (got.Err == ErrUnstableOffset && got.Offset == NoOffset) != want {
					r.Fatalf("fetched %+v, want unstable %t", got, want)
				}
			}
		}
		r.restart()
	}
}

func TestPendingOffsetsTakeEffectOnlyOnCommit(t *testing.T) {
	for commit, want := range map[bool]int64{true: 9, false: 5} {
		r, id := newOffsetsRig(t, "t"), Transaction{7, 0, 1}
		r.must(r.commit("g", "t", 5))
		r.commitIn(id, 8, nil)
		r.commitIn(id, 9, nil)
		r.pass(2 * endedRetentionMillis)
		r.wants("g", "t", 5)
		r.wantsUnstable(true)
		r.ask(&EndTransaction{Transaction: id, Commit: commit})
		r.wantsUnstable(false)
		r.wants("g", "t", want)
	}
}

func TestLateMessagesDoNotAffectAnotherTransaction(t *testing.T) {
	r, ended := newOffsetsRig(t, "t"), Transaction{7, 2, 5}
	r.must(r.commit("g", "t", 1))
	r.ask(&EndTransaction{Transaction: ended, Commit: false}) // the marker overtakes the commit
	r.pass(endedRetentionMillis / 2)
	r.restart()
	for _, late := range []Transaction{ended, {7, 2, 4}, {7, 1, 9}} {
		r.commitIn(late, 2, ErrTransactionEnded)
	}
	for i, open := range []Transaction{{7, 2, 6}, {7, 3, 1}} {
		r.commitIn(open, int64(10+i), nil)
		r.commitIn(Transaction{7, 4, 2}, 2, ErrTransactionEnded) // it must not inherit the pending offsets
		r.restart()
		r.ask(&EndTransaction{Transaction: ended, Commit: false})
		r.wantsUnstable(true)
		r.ask(&EndTransaction{Transaction: open, Commit: true})
		r.wants("g", "t", int64(10+i))
	}
	r.pass(2 * endedRetentionMillis)
	if r.restart(); len(r.machine.txns) > 0 {
		t.Errorf("an ended transaction is kept: %v", r.machine.txns)
	}
}

func TestLaterWriteWinsOverAPendingOffset(t *testing.T) {
	first, second := Transaction{7, 0, 1}, Transaction{8, 0, 1}
	for name, c := range map[string]struct {
		meanwhile func(*offsetsRig)
		want      int64
	}{
		"commit": {func(r *offsetsRig) { r.must(r.commit("g", "t", 3)) }, 3},
		"committed transaction": {func(r *offsetsRig) {
			r.commitIn(second, 3, nil)
			r.ask(&EndTransaction{Transaction: second, Commit: true})
		}, 3},
		"aborted transaction": {func(r *offsetsRig) {
			r.commitIn(second, 3, nil)
			r.ask(&EndTransaction{Transaction: second, Commit: false})
		}, 2},
		"group deleted": {func(r *offsetsRig) { r.ask(&Delete{"g"}) }, NoOffset},
		"other group deleted": {func(r *offsetsRig) {
			r.must(r.commit("other", "t", 3))
			r.ask(&Delete{"other"})
		}, 2},
		"offset deleted": {func(r *offsetsRig) {
			r.ask(&OffsetDelete{GroupID: "g", Topics: []OffsetDeleteTopic{{Topic: "t", Partitions: make([]OffsetDeletePartition, 1)}}})
		}, NoOffset},
	} {
		t.Run(name, func(t *testing.T) {
			r := newOffsetsRig(t, "t")
			r.must(r.commit("g", "t", 1))
			r.commitIn(first, 2, nil)
			c.meanwhile(r)
			r.restart()
			r.ask(&EndTransaction{Transaction: first, Commit: true})
			r.wants("g", "t", c.want)
		})
	}
}

func TestEarlierTransactionDoesNotDiscardALaterOffset(t *testing.T) {
	r, first, second := newOffsetsRig(t, "t"), Transaction{7, 0, 1}, Transaction{8, 0, 1}
	r.commitIn(first, 1, nil)
	r.commitIn(second, 2, nil)
	r.ask(&EndTransaction{Transaction: first, Commit: true})
	r.wantsUnstable(true)
	r.ask(&EndTransaction{Transaction: second, Commit: true})
	r.wants("g", "t", 2)
}

func TestOpenTransactionWithoutOffsetsStillRejectsOlderOnes(t *testing.T) {
	r := newOffsetsRig(t, "t")
	r.commitIn(Transaction{7, 0, 2}, 1, nil)
	r.must(r.commit("g", "t", 2))
	r.pass(2 * endedRetentionMillis)
	r.commitIn(Transaction{7, 0, 1}, 3, ErrTransactionEnded)
}

func TestPendingOffsetBelongsToOneIncarnationOfItsTopic(t *testing.T) {
	id := Transaction{7, 0, 1}
	for name, image := range map[string]*meta.Image{"deleted": imageOf(t, "a", "b"), "recreated": imageOf(t, "a", "t")} {
		r := newOffsetsRig(t, "t")
		r.commitIn(id, 1, nil)
		r.image = image
		r.notify(&ImageChanged{Image: image})
		if r.ask(&EndTransaction{Transaction: id, Commit: true}); r.offset("g", "t") != NoOffset {
			t.Errorf("topic %s: the offset was committed", name)
		}
	}

	r := newOffsetsRig(t) // the coordinator has not heard of the topic yet
	r.image = imageOf(t, "t")
	r.commitIn(id, 1, nil)
	r.ask(&EndTransaction{Transaction: id, Commit: true})
	r.wants("g", "t", 1)
}

func TestTruncatedTransactionRecordsStopTheLoad(t *testing.T) {
	r := newOffsetsRig(t, "t")
	r.commitIn(Transaction{7, 0, 1}, 1, nil)
	for _, stored := range r.log {
		for _, record := range []coord.Record{{Key: stored.Key[:5], Value: stored.Value}, {Key: stored.Key, Value: stored.Value[:5]}} {
			if err := r.machine.Replay(record); !errors.Is(err, errRecord) {
				t.Errorf("replay of %x, %x: %v", record.Key, record.Value, err)
			}
		}
	}
}

// KIP-447: a consumer that has lost its partitions cannot commit their offsets through a transaction.
func TestTransactionalCommitOfAFormerMemberIsRejected(t *testing.T) {
	r := newMembersRig(t, "t")
	member, generation := r.joined("g", "consumer", "t")
	for _, c := range []struct {
		member     string
		instance   *string
		generation int32
		want       error
	}{
		{member, nil, generation, nil},
		{"", nil, -1, nil}, // an older producer names no member
		{member, nil, generation - 1, ErrIllegalGeneration},
		{member, nil, -1, ErrIllegalGeneration},
		{"gone", nil, generation, ErrUnknownMember},
		{"", nil, generation, ErrUnknownMember},
		{"", new("gone"), -1, ErrUnknownMember},
	} {
		commit := r.commit("g", "t", 1)
		commit.Transaction, commit.MemberID, commit.InstanceID, commit.Generation = &Transaction{7, 0, 1}, c.member, c.instance, c.generation
		if err := r.committed(commit); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTransactionalCommitNeedsTheCurrentMemberEpoch(t *testing.T) {
	r := newMembersRig(t, "t")
	r.config.Consumer = testConfig().Consumer
	joined := r.ask(&ConsumerHeartbeat{GroupID: "g", MemberID: "a", RebalanceTimeoutMillis: 60_000, Names: []string{"t"}, OwnedGiven: true}).(*ConsumerHeartbeatAnswer)
	for _, c := range []struct {
		member string
		epoch  int32
		want   error
	}{{"a", joined.Epoch, nil}, {"a", joined.Epoch - 1, ErrStaleMemberEpoch}, {"a", -1, ErrStaleMemberEpoch}, {"gone", joined.Epoch, ErrUnknownMember}} {
		commit := r.commit("g", "t", 1)
		commit.Transaction, commit.MemberID, commit.Generation, commit.MemberEpochs = &Transaction{7, 0, 1}, c.member, c.epoch, true
		if err := r.committed(commit); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCommitSkipsOffsetsWhoseOutcomeWasLost(t *testing.T) {
	lost, next := Transaction{7, 0, 1}, Transaction{7, 0, 2}
	for name, c := range map[string]struct {
		meanwhile func(*offsetsRig)
		end       EndTransaction
		want      int64
	}{
		"no loss":       {nil, EndTransaction{Transaction{7, 1, 1}, true, new(int16(0))}, 9},
		"later serial":  {nil, EndTransaction{next, true, nil}, NoOffset},
		"reused serial": {nil, EndTransaction{Transaction{7, 1, 1}, true, new(int16(1))}, NoOffset},
		"lost header":   {func(r *offsetsRig) { r.log = r.log[1:] }, EndTransaction{next, true, nil}, NoOffset},
		"gap in the log": {func(r *offsetsRig) {
			kept := len(r.log)
			r.ask(&EndTransaction{Transaction: lost})
			r.log = r.log[:kept]
			commit := r.commit("other", "t", 1)
			commit.Transaction = &next
			r.must(commit)
		}, EndTransaction{next, true, nil}, NoOffset},
	} {
		t.Run(name, func(t *testing.T) {
			r := newOffsetsRig(t, "t")
			if r.commitIn(lost, 9, nil); c.meanwhile != nil {
				c.meanwhile(r)
			}
			r.restart()
			r.ask(&c.end)
			if r.wants("g", "t", c.want); (len(r.events) > 0) != (c.want == NoOffset) {
				t.Errorf("events: %q", r.events)
			}
		})
	}
}

func TestCommitSurvivesAPartialWriteAndCompaction(t *testing.T) {
	r := newOffsetsRig(t, "t", "u")
	var end EndTransaction
	var staged int
	for epoch := range int16(2) {
		id := Transaction{7, epoch, int32(epoch) + 1}
		for _, topic := range []string{"t", "u"} {
			commit := r.commit("g", topic, int64(id.Serial))
			commit.Transaction = &id
			r.must(commit)
		}
		staged, end = len(r.log), EndTransaction{Transaction{7, epoch + 1, id.Serial}, true, &epoch}
		r.ask(&end)
	}
	for log := r.log; len(log) >= staged; log = log[:len(log)-1] {
		for loaded := range len(log) { // compaction overtakes the load at this record
			r.log = nil
			for i, record := range log {
				if i < loaded || !slices.ContainsFunc(log[i+1:], func(later coord.Record) bool { return bytes.Equal(later.Key, record.Key) }) {
					r.log = append(r.log, record)
				}
			}
			r.restart()
			if r.ask(&end); r.offset("g", "t") != 2 || r.offset("g", "u") != 2 || len(r.events) > 0 {
				t.Fatalf("%d records, compacted from %d: offsets %d and %d, events %q", len(log), loaded, r.offset("g", "t"), r.offset("g", "u"), r.events)
			}
		}
	}
}
