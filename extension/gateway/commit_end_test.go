package gateway

import (
	"context"
	"testing"
	"time"

	"ringlog/extension"
)

func TestCommitOfALocalRecordAsksNoLeader(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "a", "b")
		h.g.calls.list.serve = func(ctx context.Context, request message[offsetRequest]) (message[offsetResult], error) {
			t.Errorf("the commit of offset %d asks the leader", request.Body.Offset)
			return h.g.serveList(ctx, request)
		}
		mustSucceed(t, h.log.Commit(h.ctx, "unread", "t", extension.Position{Offset: 1}))
		next, err := h.readNext(h.log, 0)
		mustSucceed(t, err)
		mustSucceed(t, h.log.Commit(h.ctx, "read", "t", extension.Position{Offset: next}))
		for _, group := range []string{"unread", "read"} {
			cursors, err := h.log.CommittedCursors(h.ctx, group, "t")
			mustSucceed(t, err)
			if cursors[0].Lineage.Epoch == 0 {
				t.Errorf("group %s has no epoch", group)
			}
		}
	})
}

func TestCommitOutlastsALeaderThatDoesNotRespond(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "a")
		mustSucceed(t, h.log.Commit(h.ctx, "g", "t", extension.Position{Offset: 1})) // starts the coordinator
		h.g.calls.list.serve = func(ctx context.Context, _ message[offsetRequest]) (message[offsetResult], error) {
			<-ctx.Done()
			return message[offsetResult]{}, ctx.Err()
		}
		ctx, cancel := context.WithTimeout(h.ctx, 4*time.Second)
		defer cancel()
		mustSucceed(t, h.log.Commit(ctx, "g", "t", extension.Position{Offset: 2}))
		if ctx.Err() != nil {
			t.Error("the lookup has used up the caller's deadline")
		}
	})
}
