package cluster

import (
	"context"
	"testing"
	"testing/synctest"

	"ringlog/meta"
)

func TestBrokerReportsTheApprovalThatAMemberAwaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waiting, broker := revisedNode(t, "k"), revisedNode(t, "k")
		broker.options.Self.NodeID, broker.calls.endpoint.NodeID = 2, 2
		var exchange string
		broker.calls.endpoint.Send = func(ctx context.Context, _ int32, method string, body []byte) ([]byte, error) {
			response, err := waiting.calls.endpoint.Serve(ctx, 2, method, body)
			exchange = method + " " + string(body) + " " + string(response)
			return response, err
		}
		if broker.fetchApprovals(t.Context()); len(broker.AwaitedApprovals()) > 0 {
			t.Error("a node that awaits nothing is reported")
		}
		waiting.SetAwaitedApproval("a=b")
		broker.fetchApprovals(t.Context())
		if got := broker.AwaitedApprovals(); len(got) != 1 || got[0].NodeID != 1 || got[0].Approval != "a=b" {
			t.Errorf("waits: %+v", got)
		}
		if exchange != `cluster.approval {} "a=b"` {
			t.Errorf("the messages have changed: %s", exchange)
		}
		if mustPropose(t, broker, meta.StartBroker{ID: 1}); len(broker.AwaitedApprovals()) > 0 {
			t.Error("a running node is reported")
		}
	})
}
