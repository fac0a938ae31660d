package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/cluster/controller"
	"ringlog/internal/base/pacing"
)

var errUnknownProcess = errors.New("the ping is not from a registered broker")

// shortLease drives this broker's controller.ShortLease.
type shortLease struct {
	expiry  atomic.Int64 // copy of state.Expiry for the produce path
	pinging sync.Map     // voters whose response is outstanding

	mu    sync.Mutex
	state controller.ShortLease
}

func (l *shortLease) update(change func(*controller.ShortLease)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.state)
	l.expiry.Store(int64(l.state.Expiry()))
}

func (n *Node) sendPings() {
	for n.options.Controller.SilenceTimeout > 0 && pacing.Sleep(n.ctx, controller.PingInterval) == nil {
		n.pingVoters()
	}
}

// pingVoters starts one round of pings. It does not wait, so a silent voter delays no other.
func (n *Node) pingVoters() {
	var round *controller.Round
	n.short.update(func(l *controller.ShortLease) {
		round = l.Begin(n.now(), n.image(), controller.Process{ID: n.id(), Epoch: n.epoch.Load()}, n.options.Controller.SilenceTimeout)
	})
	if round == nil {
		return
	}
	for _, voter := range round.Voters {
		if _, busy := n.short.pinging.LoadOrStore(voter, true); !busy {
			n.running.Go(func() { n.ping(round, voter) })
		}
	}
}

func (n *Node) ping(round *controller.Round, voter int32) {
	ctx, cancel := context.WithTimeout(n.ctx, round.Timeout)
	defer cancel()
	pong, err := n.calls.ping.Call(ctx, voter, round.Ping)
	if n.short.pinging.Delete(voter); err != nil {
		return
	}
	var index uint64
	n.short.update(func(l *controller.ShortLease) { index = l.Receive(n.now(), round, voter, pong) })
	// The broker may have been fenced meanwhile, and must give up its old roles first.
	if services := n.services.Load(); index != 0 && services != nil && services.AwaitIndex(ctx, index) == nil {
		n.short.update(func(l *controller.ShortLease) {
			n.beforeGrant()
			l.Resume(round)
		})
	}
}

func (n *Node) servePing(_ context.Context, ping controller.Ping) (controller.Pong, error) {
	l := &n.leading
	l.Lock()
	recorded := l.witness.Record(n.now(), n.image(), ping)
	l.Unlock()
	if !recorded {
		return controller.Pong{}, errUnknownProcess
	}
	pong := controller.NewPong(n.quorum.Load().Status().Term, n.image(), ping.Process)
	_ = n.asController(func(c *controller.Controller) { pong.Term, pong.Grant = l.term, c.Grant(n.image(), ping.Process) })
	return pong, nil
}

// inquire asks the other voters about a silent broker. It does not wait.
func (n *Node) inquire(inquiry *controller.Inquiry) {
	for _, voter := range inquiry.Witnesses {
		n.running.Go(func() {
			if expiredFor, err := n.calls.silence.Call(n.ctx, voter, inquiry.Question); err == nil {
				_ = n.asController(func(c *controller.Controller) { c.Confirm(n.now(), n.image(), inquiry, voter, expiredFor) })
				n.leading.wake.notify()
			}
		})
	}
}

func (n *Node) serveSilence(_ context.Context, question controller.Question) (time.Duration, error) {
	n.leading.Lock()
	defer n.leading.Unlock()
	return n.leading.witness.Testify(n.now(), n.quorum.Load().Status().Term, question), nil
}
