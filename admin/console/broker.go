package console

import (
	"math"
	"slices"
	"sync"

	"ringlog/admin/clusterview"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

type brokerPage struct {
	brokerRow
	Problems []problem `json:"problems"`
}

// brokerDetail shows the broker of the parameter node, by default this one.
func (c *Console) brokerDetail(r *request) (*brokerPage, error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	self := c.Broker().NodeID()
	node, err := r.integer("node", int64(self), 0, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	var (
		calls   sync.WaitGroup
		reports []clusterview.Broker
		all     overview
	)
	gather(&calls, r, &reports, c.View.Brokers)
	calls.Wait()
	all.addBrokers(r, self, reports)
	at := slices.IndexFunc(all.Brokers, func(b brokerRow) bool { return int64(b.Node) == node })
	if at < 0 {
		return nil, notFound("there is no broker %d", node)
	}
	elsewhere := func(p problem) bool { return p.Broker == nil || int64(*p.Broker) != node }
	return &brokerPage{all.Brokers[at], slices.DeleteFunc(findProblems(all.facts(r), nil), elsewhere)}, nil
}

// OfflineDisks counts the broker's disks that have failed or are missing.
func (b brokerRow) OfflineDisks() (count int) {
	for _, d := range b.Report.Disks {
		count += oneIf(d.State == adminwire.DiskOffline)
	}
	return count
}
