package salvage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

func TestEvictionBySizeAndSpace(t *testing.T) {
	r := newRig(t)
	var ids []string
	for id := range byte(5) {
		r.agreed-- // the order does not depend on a clock
		ids = append(ids, r.newLog(id+1, "11").add(0))
		r.restart()
	}
	size := r.Report().Entries[0].Bytes
	r.check(r.MarkReplayed(ids[3], true))
	r.restart()
	r.limits.Bytes = 4 * size
	r.newLog(6, "11").add(0)
	r.equal("after a sixth entry", r.state(), "2 3 5 6 1:size")
	r.Reclaim(0, func() int64 { return 0 })
	r.Reclaim(1, func() int64 { return size })
	r.Reclaim(0, func() int64 { return size + 1 })
	r.equal("count", r.Report().Evicted, int64(4))
	r.restart()
	r.equal("after disk pressure", r.state(), "5 6 1:size 2:space 3:space")
	r.check(r.Drop(ids[0]))
	killed := r.Report().Entries[0].Directory
	r.check(os.Rename(killed, strings.TrimSuffix(killed, entrySuffix)+evictedSuffix+"size"))
	r.restart()
	r.equal("after an acknowledgement and an interrupted eviction", r.state(), "6 2:space 3:space 5:size")
	r.DropTopics(func(id meta.TopicID) bool { return id[0] != 3 })
	r.equal("after deleting topics", r.state(), "3:space")
	r.equal("entries that take space", r.Store.disks[0].holders.Load(), int64(0))
	r.equal("reclaimable", []bool{r.Reclaimable(0), r.Reclaimable(1)}, []bool{true, false})
}

func TestReclaimAbandonsAnUnfinishedEntryFirst(t *testing.T) {
	r := newRig(t)
	r.newLog(1, "11").add(0)
	l, reading, failed := r.newLog(2, "11"), make(chan struct{}), make(chan error, 1)
	l.open = &OpenLog{State: engine.LogState{Frontiers: engine.Frontiers{Next: 2}}, Read: func(ctx context.Context, _ int64, _ func(record.Batch) error) error {
		close(reading)
		<-ctx.Done()
		return context.Cause(ctx)
	}}
	go func() {
		_, err := l.try(Request{})
		failed <- err
	}()
	<-reading
	r.Reclaim(0, func() int64 { return int64(len(r.names(0)) - 1) })
	if err := <-failed; !errors.Is(err, errNoRoom) || r.state() != "1" {
		t.Errorf("%v, leaving %s", err, r.state())
	}
}

func TestOnlyTheAgreedTimeAgesEntries(t *testing.T) {
	r := newRig(t)
	r.newLog(1, "1").add(0)
	r.agreed, r.now = 0, -100*day
	r.newLog(2, "1").add(0)
	for _, step := range []struct {
		agreed int64
		want   string
	}{{0, "1 2"}, {5 * day, "1 2"}, {9 * day, "2 1:age"}, {0, "2 1:age"}, {13 * day, "1:age 2:age"}, {17 * day, "1:age 2:age"}} {
		r.agreed, r.now = step.agreed, 100*day
		r.restart()
		r.Expire()
		r.equal(fmt.Sprint("on day ", step.agreed/day), r.state(), step.want)
	}
}

func TestPresumedUncommittedRecordsExpire(t *testing.T) {
	r := newRig(t)
	_, err := r.newLog(1, "11").try(Request{Accepted: true, Reason: ReasonUncommitted})
	r.check(err)
	r.newLog(2, "11").add(0)
	_, err = r.newLog(3, "11").try(Request{Accepted: true, Reason: ReasonUnreplicated})
	r.check(err)
	r.agreed += 8 * day
	r.Expire()
	r.equal("state", r.state(), "1:age 2:age 3:age")
}

func TestEvictionSparesAndReportsWhatNobodyGaveUp(t *testing.T) {
	r := newRig(t)
	unresolved, claimed := r.newLog(1, "11").add(0), r.newLog(2, "11").add(0)
	_, err := r.newLog(3, "11").try(Request{Accepted: true})
	r.check(err)
	confirmed := r.newLog(4, "11").add(0)
	r.check(errors.Join(r.MarkReplayed(claimed, false), r.MarkReplayed(confirmed, true), r.MarkReplayed(confirmed, false)))
	r.restart()
	r.equal("unconfirmed", r.Report().Counts().Unconfirmed.Entries, 1)
	for _, want := range []string{"1 2 3", "1 2 3:size", "2 1:size 3:size", "1:size 2:size 3:size"} {
		r.limits.Bytes = r.Report().Bytes - 1
		r.Expire()
		r.equal("state", r.state(), want)
	}
	if err := r.MarkReplayed(unresolved, true); !errors.Is(err, ErrNotFound) {
		t.Errorf("marking an evicted entry: %v", err)
	}
	counts := r.Report().Counts()
	r.equal("lost and evicted", []int{counts.Lost.Entries, counts.Evicted.Entries}, []int{1, 2})
	r.agreed += 100 * day
	r.Expire()
	r.equal("much later", r.state(), "1:size")
}

func TestHungDiskHoldsUpNoOtherEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, hung := newRig(t), make(chan struct{})
		r.newLog(1, "11").add(0)
		r.limits.Bytes = r.Report().Bytes
		var calls atomic.Int32
		r.options.Now = func() int64 { // an Add calls it, and then its eviction under the disk's lock
			if calls.Add(1) == 2 {
				<-hung
			}
			return day
		}
		for id := range byte(2) { // the first Add evicts from disk 0, which hangs
			l := r.newLog(id+2, "11")
			_, err := r.Add(t.Context(), 1, Request{TopicID: meta.TopicID(l.id), Log: l.id}, l.source())
			r.check(err)
		}
		r.Expire()
		r.DropTopics(func(id meta.TopicID) bool { return id[0] != 2 })
		r.equal("while it hangs", r.state(), "1 2:size")
		close(hung)
		synctest.Wait()
	})
}

func TestDropLogDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, hung := newRig(t), make(chan struct{})
		r.newLog(1, "11").add(0)
		other := r.newLog(2, "11")
		_, err := r.Add(t.Context(), 1, Request{TopicID: meta.TopicID(other.id), Log: other.id}, other.source())
		r.check(err)
		var calls atomic.Int32
		disks := r.options.Disks
		r.options.Disks = func() []Disk { // the third call is under the disk's lock
			if calls.Add(1) == 3 {
				<-hung
			}
			return disks()
		}
		for range 2 {
			r.equal("the hung disk", r.DropLog(meta.LogID{1}, meta.TopicID{}), errDiskHangs)
		}
		r.check(r.DropLog(meta.LogID{2}, meta.TopicID{}))
		r.equal("while it hangs", r.state(), "1")
		close(hung)
		synctest.Wait()
		r.newLog(3, "11").add(0)
		r.check(r.DropLog(meta.LogID{3}, meta.TopicID{}))
		r.equal("afterwards", r.state(), "")
	})
}

func TestDropLogCoversTheFormerLogsOfItsTopic(t *testing.T) {
	r := newRig(t)
	for id := range byte(3) {
		r.newLog(id+1, "11").add(0)
	}
	r.check(r.DropLog(meta.LogID{1}, meta.TopicID{}))
	r.check(r.DropLog(meta.LogID{9}, meta.TopicID{2}))
	r.equal("entries", r.state(), "3")
}

func TestUnreplicatedRecordsDisplaceNoneThatMayBeCommitted(t *testing.T) {
	r := newRig(t)
	add := func(log byte, batches string, reason Reason) {
		_, err := r.newLog(log, batches).try(Request{Accepted: true, Reason: reason})
		r.check(err)
	}
	r.newLog(1, "11").add(0)
	add(2, "11", ReasonUncleanElection)
	r.limits.Bytes = r.Report().Bytes
	add(3, "11", ReasonUnreplicated)
	add(4, "11 11 11", ReasonUnreplicated) // above the limit by itself
	r.equal("state", r.state(), "1 2 3:size 4:size")
	r.equal("losses that fail status", r.Report().Counts().Lost.Entries, 0)
}

// An interrupted truncation is repeated for a new leader, perhaps for another reason.
func TestAcceptedEntryDoesNotReplaceAnUnresolvedOne(t *testing.T) {
	unreplicated := Request{From: 1, Accepted: true, Reason: ReasonUnreplicated}
	for name, requests := range map[string][]Request{
		"same range first":     {unreplicated, {From: 1}},
		"longer range first":   {unreplicated, {From: 2}},
		"another reason first": {{From: 1, Accepted: true, Reason: ReasonUncommitted}, {From: 1}},
		"another reason last":  {{From: 2}, {From: 1, Accepted: true, Reason: ReasonUncommitted}},
		"same range last":      {{From: 1}, unreplicated},
		"longer range last":    {{From: 2}, unreplicated},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			l := r.newLog(1, "111")
			for _, request := range requests {
				_, err := l.try(request)
				r.check(err)
			}
			r.restart()
			r.equal("unresolved entries", r.Report().Counts().Unresolved.Entries, 1)
		})
	}
}

func TestStrongerReasonKeepsTheStoredEntry(t *testing.T) {
	r := newRig(t)
	l := r.newLog(1, "111")
	_, err := l.try(Request{From: 1, Accepted: true, Reason: ReasonUnreplicated})
	r.check(err)
	sequence := r.list()[0].Sequence
	_, err = l.try(Request{From: 1})
	r.check(err)
	r.equal("sequence", r.list()[0].Sequence, sequence)
}
