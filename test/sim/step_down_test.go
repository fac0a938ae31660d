package sim

import (
	"slices"

	"ringlog/meta"
)

// reportFaults stands in for a broker's probes of its peers and for its list of logs that cannot store.
func (p *process) reportFaults() {
	w := p.world
	self, registered := p.view.Broker(p.id)
	if !registered || self.Epoch != p.epoch {
		return
	}
	var peers []int32
	for _, h := range w.hosts {
		if p.view.Alive(h.id) && w.now < max(w.blocked[route{p.id, h.id, true}], w.blocked[route{h.id, p.id, true}]) {
			peers = append(peers, h.id)
		}
	}
	if !slices.Equal(peers, self.UnreachablePeers()) {
		p.propose(meta.ReportUnreachable{Broker: p.id, BrokerEpoch: p.epoch, Peers: peers}, ignoreOutcome)
	}
	var logs []meta.LogID
	for _, node := range p.nodes {
		logs = append(logs, node.Withdrawn()...)
	}
	if !p.view.ListsOfflineLogs(p.id, logs) {
		p.propose(meta.ReportOfflineLogs{Broker: p.id, BrokerEpoch: p.epoch, Logs: logs}, ignoreOutcome)
	}
}
