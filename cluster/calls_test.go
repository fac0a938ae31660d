package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"

	"ringlog/cluster/peer"
	"ringlog/cluster/rpc"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestHandshakeTellsWhichMethodsAPeerHas(t *testing.T) {
	r := newLevelRig(t)
	r.respond = func(context.Context, int32, string, []byte) ([]byte, error) {
		return nil, errors.New("unknown peer method")
	}
	call := func(m *rpc.Method) func(context.Context) error {
		return func(ctx context.Context) error { _, err := r.Call(ctx, 2, m.Name, nil); return err }
	}
	r.expect(t, rpc.ErrUnsupported.Error(), call(rpc.Stopping))
	r.expect(t, "unknown peer method", call(rpc.Progress))

	upgraded := *r.learner.Load()
	upgraded.Level = int16(meta.LevelMax)
	r.learner.Store(&upgraded)
	r.caller.Forget(2) // a restart closes its connections
	r.expect(t, "unknown peer method", call(rpc.Stopping))
}

func TestDigestIsComparedAfterARejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := offlineNode(t, raftctl.Options{NodeID: 1})
		mustPropose(t, n, meta.DeleteTopics{})
		n.options.Self.NodeID = 2 // it has the metadata of controller 1
		n.calls.init(n)
		calls := 0
		n.calls.endpoint.Send = func(context.Context, int32, string, []byte) ([]byte, error) {
			if calls++; calls == 1 {
				return nil, peer.Rejection(errStarting.Error())
			}
			return json.Marshal(digest{Index: n.image().Index})
		}
		if err := n.checkDigest(t.Context()); !errors.Is(err, raftctl.ErrDiverged) {
			t.Errorf("%v after %d calls, want %v", err, calls, raftctl.ErrDiverged)
		}
	})
}
