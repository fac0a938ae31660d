package cluster

import (
	"context"

	"ringlog/cluster/expiry"
	"ringlog/cluster/rpc"
	"ringlog/meta"
)

// ServeClock makes report the response to ReadClocks on other nodes. Call it before Attach, so that nodes that start together agree at once.
func (n *Node) ServeClock(report func() expiry.Report) {
	rpc.Handle(&n.calls.endpoint, rpc.Clock, func(context.Context, struct{}) (expiry.Report, error) { return report(), nil })
}

// ReadClocks asks the other members for their time and retention settings. monotonicMillis is the clock of Reading.At.
func (n *Node) ReadClocks(ctx context.Context, members []meta.Member, monotonicMillis func() int64) map[int32]expiry.Reading {
	var others []int32
	for _, m := range members {
		if m.ID != n.id() {
			others = append(others, m.ID)
		}
	}
	readings, _ := rpc.Each(others, func(node int32) (expiry.Reading, error) {
		sent := monotonicMillis()
		report, err := rpc.Remote[struct{}, expiry.Report](&n.calls.endpoint, rpc.Clock).Call(ctx, node, struct{}{})
		return expiry.Reading{Report: report, At: (sent + monotonicMillis()) / 2}, err
	})
	return readings
}
