package cluster

import (
	"context"
	"testing"
	"time"

	"ringlog/cluster/rpc"
	"ringlog/raftctl"
)

func TestDeposedControllerConfirmsNothing(t *testing.T) {
	n := registeredNode(t)
	n.Serve(Services{AwaitIndex: func(context.Context, uint64) error { return nil }})
	for _, elections := range []uint64{1, 0} {
		status := n.quorum.Load().Status()
		n.calls.progress = rpc.Handle(&rpc.Endpoint{NodeID: n.id()}, rpc.Progress, func(context.Context, struct{}) (raftctl.Status, error) {
			status.Term += elections // the voters respond after the controller
			return status, nil
		})
		if _, err := n.ConfirmedImage(t.Context()); (n.SinceConfirmed() < time.Hour) != (elections == 0) {
			t.Errorf("after %d elections: %v", elections, err)
		}
	}
}
