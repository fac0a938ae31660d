package gateway

import (
	"context"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/meta"
)

func matchAll(string) bool { return true }

func (h *hubTest) addPartition(topic string) {
	mustSucceed(h.T, (&session{g: h.g}).mutations().AddPartitions(h.ctx, false, broker.PartitionsSpec{Name: topic, Count: 2})[0])
}

func TestResumedSubscriptionSkipsNothing(t *testing.T) {
	for _, selection := range []extension.Selection{{Match: matchAll}, {Topics: []string{"kept", "new", "deleted", "recreated"}}} {
		withHub(t, func(h *hubTest) {
			fromNothing := selection
			fromNothing.Cursors = h.follow(selection).Cursors()
			for _, topic := range []string{"kept", "deleted", "recreated"} {
				h.put(topic, 0, "old")
			}
			h.expect(h.follow(fromNothing), "deleted-0@0 old", "kept-0@0 old", "recreated-0@0 old")

			selection.Cursors = h.follow(selection).Cursors()
			h.addPartition("kept")
			h.put("kept", 0, "a")
			h.put("kept", 1, "b")
			h.put("new", 0, "c")
			h.recreate("recreated", "d")
			mustSucceed(t, h.log.DeleteTopic(h.ctx, "deleted"))
			h.expect(h.follow(selection), "kept-0@1 a", "kept-1@0 b", "new-0@0 c", "recreated-0@0 d")
		})
	}
}

func TestLaterPartitionReportsRecordsDeletedBeforeTheyWereRead(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("grown", 0, "old")
		sub := h.follow(extension.Selection{Match: matchAll})
		h.addPartition("grown")
		for _, c := range []extension.Cursor{{Topic: "grown", Partition: 1}, {Topic: "new"}} {
			h.put(c.Topic, c.Partition, "lost", "kept")
			_, err := h.log.Trim(h.ctx, c.Topic, c.Partition, 1)
			mustSucceed(t, err)
			h.expect(sub, "out_of_range")
			if c.Topic == "new" {
				h.expect(sub, "new-0@1 kept")
			} else {
				h.expect(sub, "grown-1@1 kept")
			}
		}
	})
}

func TestGrantSkipsNoRecordAndKeepsSavedCursors(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "before")
		saved := h.follow(extension.Selection{Match: matchAll}).Cursors()
		h.alterAccess(meta.AlterAccess{AddACLs: deny(meta.ACLTopic, "t")})
		fresh, err := h.restricted().Follow(h.ctx, extension.Selection{Match: matchAll})
		mustSucceed(t, err)
		resumed, err := h.restricted().Follow(h.ctx, extension.Selection{Match: matchAll, Cursors: saved})
		mustSucceed(t, err)
		guessed, err := h.restricted().Follow(h.ctx, extension.Selection{Match: matchAll, Cursors: []extension.Cursor{{Topic: "t"}}})
		mustSucceed(t, err)
		if cursors := append(fresh.Cursors(), guessed.Cursors()...); len(cursors) > 0 {
			t.Errorf("an unreadable topic is disclosed: %v", cursors)
		}
		h.alterAccess(meta.AlterAccess{RemoveACLs: deny(meta.ACLTopic, "t")})
		h.put("t", 0, "after")
		h.expect(fresh, "t-0@0 before", "t-0@1 after")
		h.expect(resumed, "t-0@1 after")
	})
}

func TestPartitionWithoutALeaderIsNamed(t *testing.T) {
	topic := &meta.Topic{Name: "t", Partitions: []meta.Partition{{Leader: 1}, {Leader: meta.NoLeader}}}
	if _, err := requireLeader(topic, 1); !retriable(err) || !strings.Contains(err.Error(), "t-1 has no leader") {
		t.Errorf("got %v", err)
	}
}

func TestPartitionAddedWithoutAccessReportsDeletedRecords(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "old")
		sub, err := h.restricted().Follow(h.ctx, extension.Selection{Match: matchAll})
		mustSucceed(t, err)
		h.alterAccess(meta.AlterAccess{AddACLs: deny(meta.ACLTopic, "t")})
		h.put("other", 0, "x")
		h.expect(sub, "other-0@0 x")
		h.addPartition("t")
		h.put("t", 1, "lost", "kept")
		_, err = h.log.Trim(h.ctx, "t", 1, 1)
		mustSucceed(t, err)
		h.alterAccess(meta.AlterAccess{RemoveACLs: deny(meta.ACLTopic, "t")})
		h.expect(sub, "out_of_range")
		h.expect(sub, "t-1@1 kept")
	})
}

func TestOnlyACursorFailsForLackOfALeader(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "x")
		byName := h.follow(extension.Selection{Match: matchAll, FromEarliest: true})
		byCursor := h.follow(extension.Selection{Cursors: []extension.Cursor{{Topic: "t"}}})
		back := time.Now().Add(5 * operationTimeout) // of simulated time
		h.g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
			if time.Now().Before(back) {
				_, err := requireLeader(&meta.Topic{Partitions: []meta.Partition{{Leader: meta.NoLeader}}}, 0)
				return message[fetchResult]{}, err
			}
			return h.g.serveFetch(ctx, request)
		}
		h.expect(byCursor, "unavailable")
		h.expect(byName, "t-0@0 x")
	})
}
