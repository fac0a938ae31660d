package cluster

import (
	"context"

	"ringlog/cluster/rpc"
	"ringlog/meta"
)

// returnLeaderships has the present leaders carry out the controller's preferred elections, because only they know
// whether the preferred replica holds all acknowledged records. It does not wait. What fails is due again in the next round.
func (n *Node) returnLeaderships(command meta.ElectLeaders) {
	if !n.returning.CompareAndSwap(false, true) {
		return
	}
	n.running.Go(func() {
		defer n.returning.Store(false)
		image := n.image()
		var items []rpc.HandoverItem
		for _, e := range command.Elections {
			item := rpc.HandoverItem{Topic: e.Topic, Partition: e.Partition, Candidates: []int32{e.Leader}}
			if p := item.PartitionIn(image); p != nil {
				item.LeaderEpoch = p.LeaderEpoch
				items = append(items, item)
			}
		}
		// Nobody waits for these calls, so one to a broker that is fenced meanwhile may run into its timeout.
		endpoint := rpc.Endpoint{NodeID: n.id(), Send: n.callBroker, WatchImage: func() (*meta.Image, <-chan struct{}) { return n.image(), nil }}
		stub := rpc.Remote[[]rpc.HandoverItem, []bool](&endpoint, rpc.Handover)
		elected, rest := rpc.RequestHandovers(n.ctx, stub, image, items)
		if len(rest.Elections) > 0 {
			if _, err := n.attempt(n.ctx, rest.At(image)); err == nil {
				elected += len(rest.Elections)
			}
		}
		if elected > 0 {
			n.log.Info("preferred leaders elected", "partitions", elected)
		}
	})
}

// callBroker is Call for any node, including this one.
func (n *Node) callBroker(ctx context.Context, node int32, method string, request []byte) ([]byte, error) {
	if node == n.id() {
		return n.serveCall(ctx, node, method, request)
	}
	return n.Call(ctx, node, method, request)
}
