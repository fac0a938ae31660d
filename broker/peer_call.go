package broker

import (
	"context"

	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/replication"
)

// peerCalls has the methods that this package serves.
type peerCalls struct {
	drain         rpc.Stub[drainNotice, struct{}]
	handover      rpc.HandoverStub
	survivors     rpc.Stub[[]PartitionName, []survivor]
	leaderFaults  rpc.Stub[leaderFaultsRequest, leaderFaultsResponse]
	logSurvey     rpc.Stub[[]replication.SurveyItem, []replication.LogSummary]
	salvageCounts rpc.Stub[struct{}, adminwire.SalvageCounts]
}

func (c *peerCalls) init(b *Broker) {
	e := b.Peers()
	c.drain = rpc.Handle(e, rpc.Drain, b.serveDrain)
	c.handover = rpc.Handle(e, rpc.Handover, b.repair.Damage.ServeRequestedHandover)
	c.survivors = rpc.Handle(e, rpc.Survivors, b.serveSurvey)
	c.leaderFaults = rpc.Handle(e, rpc.LeaderFaults, b.serveLeaderFaults)
	c.logSurvey = rpc.Handle(e, rpc.LogSurvey, b.serveLogSurvey)
	c.salvageCounts = rpc.Handle(e, rpc.Salvage, b.serveSalvageCounts)
}

// Peers returns the endpoint behind Cluster.Call and ServePeerCall, to which the other parts of a server add their methods.
func (b *Broker) Peers() *rpc.Endpoint { return &b.node.Peers }

// ServePeerCall handles a request from another broker's Cluster.Call.
func (b *Broker) ServePeerCall(ctx context.Context, from int32, method string, body []byte) ([]byte, error) {
	return b.node.Peers.Serve(ctx, from, method, body)
}
