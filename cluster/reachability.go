package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// probePause precedes each round of probes. A process that has died is usually fenced by then.
const probePause = 500 * time.Millisecond

// watchReachability keeps this broker's meta.ReportUnreachable up to date. It sleeps while all links are connected.
func (n *Node) watchReachability() {
	for pause := time.Duration(0); n.reach.wait(n.ctx, pause); {
		self, registered := n.image().Broker(n.id())
		if pause = time.Minute; !registered || self.Epoch != n.epoch.Load() {
			continue
		}
		var peers []int32
		if len(n.suspects()) > 0 && pacing.Sleep(n.ctx, probePause) == nil {
			peers, pause = n.probePeers(n.suspects()), 0
		}
		if slices.Equal(peers, self.UnreachablePeers()) || n.ctx.Err() != nil {
			continue
		}
		_, err := n.attempt(n.ctx, meta.ReportUnreachable{Broker: self.ID, BrokerEpoch: self.Epoch, Peers: peers})
		switch {
		case err != nil:
			pacing.Sleep(n.ctx, retryInterval)
			pause = 0
		case len(peers) > 0:
			n.log.Warn("cannot connect to running brokers", "brokers", peers)
		default:
			n.log.Info("all running brokers are reachable again")
		}
	}
}

// suspects returns the live brokers whose link is down, or who cannot connect to this one. A link that is only
// receiving pings does not show that the other direction has failed.
func (n *Node) suspects() (brokers []int32) {
	image, linked := n.image(), n.linked()
	for _, b := range image.Brokers() {
		if _, up := slices.BinarySearch(linked, b.ID); b.ID != n.id() && !b.Fenced && (!up || image.CannotReach(b.ID, n.id())) {
			brokers = append(brokers, b.ID)
		}
	}
	return brokers
}

// linked returns, in order, the nodes whose link is connected.
func (n *Node) linked() (nodes []int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for node, l := range n.links {
		if l.connected.Load() {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// probePeers returns, in order, the brokers that complete no handshake and are still alive afterwards.
func (n *Node) probePeers(brokers []int32) (failed []int32) {
	ctx, cancel := context.WithTimeout(n.ctx, attemptTimeout)
	defer cancel()
	errs := make([]error, len(brokers))
	var probes sync.WaitGroup
	for i, broker := range brokers {
		probes.Go(func() {
			conn, err := n.Dial(ctx, broker, channelProbe)
			if errs[i] = err; err == nil {
				_ = conn.Close()
			}
		})
	}
	probes.Wait()
	for i, broker := range brokers {
		if errs[i] != nil && n.image().Alive(broker) {
			failed = append(failed, broker)
		}
	}
	return failed
}

// linksForHeartbeat returns controller.Heartbeat.Links.
func (n *Node) linksForHeartbeat(image *meta.Image) []int32 {
	voters, _ := image.Voters()
	if slices.Contains(voters, n.id()) && slices.ContainsFunc(image.Brokers(), func(b *meta.Broker) bool { return b.Fenced && !b.Stopped }) {
		return n.linked()
	}
	return nil
}
