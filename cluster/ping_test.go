package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/cluster/controller"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestPingFixture(t *testing.T) {
	const want = `{"P":{"ID":1,"Epoch":2,"Timeout":3,"Voters":[4]},"R":{"Term":5,"Grant":6,"Fenced":9},"Q":{"ID":1,"Epoch":2,"Term":7,"Voters":[8]}}`
	process := controller.Process{ID: 1, Epoch: 2}
	got, err := json.Marshal(struct {
		P controller.Ping
		R controller.Pong
		Q controller.Question
	}{controller.Ping{Process: process, Timeout: 3, Voters: []int32{4}}, controller.Pong{Term: 5, Grant: 6, Fenced: 9}, controller.Question{Process: process, Term: 7, Voters: []int32{8}}})
	if err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}

func TestExpiredShortLeaseResumesAfterTheBrokerHasItsRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		var applied atomic.Bool
		n.heartbeat()
		n.Serve(Services{AwaitIndex: func(context.Context, uint64) error {
			if !applied.Load() {
				return errors.New("the broker still has its old roles")
			}
			return nil
		}})
		n.options.Controller.SilenceTimeout = 2 * time.Second
		n.short.update(func(l *controller.ShortLease) {
			l.Resume(&controller.Round{Ping: controller.Ping{Timeout: time.Second, Voters: []int32{1, 2, 3}}})
		})
		<-time.After(time.Second)
		for _, want := range []bool{false, true} {
			applied.Store(want)
			generation := n.LeaseGeneration()
			n.pingVoters()
			if synctest.Wait(); n.LeaseValid() != want || !n.inSession() {
				t.Errorf("roles applied %t: lease %t, session %t", want, n.LeaseValid(), n.inSession())
			}
			if changed := n.LeaseGeneration() != generation; changed != want {
				t.Errorf("roles applied %t: new generation %t", want, changed)
			}
		}
	})
}

func TestDecisionIsProposedOnlyInItsTerm(t *testing.T) {
	n := registeredNode(t)
	term, fence := n.Status().Term, meta.FenceBroker{ID: 1, Epoch: n.epoch.Load()}
	if err := n.attemptInTerm(term-1, fence); !errors.Is(err, raftctl.ErrNoLeader) || !n.image().Alive(1) {
		t.Errorf("in an earlier term: %v", err)
	}
	if err := n.attemptInTerm(term, fence); err != nil || n.image().Alive(1) {
		t.Errorf("in the current term: %v", err)
	}
}

func TestPongEndsTheLeaseOfAFencedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		n.heartbeat()
		round := &controller.Round{Ping: controller.Ping{Timeout: time.Minute, Voters: []int32{1, 2, 3}}}
		n.options.Controller.SilenceTimeout = 2 * time.Second
		n.short.update(func(l *controller.ShortLease) { l.Resume(round) })
		<-time.After(time.Second)
		for _, want := range []bool{true, false} {
			n.pingVoters()
			if synctest.Wait(); n.LeaseValid() != want {
				t.Errorf("the lease must be valid: %t", want)
			}
			mustPropose(t, n, meta.FenceBroker{ID: 1, Epoch: n.epoch.Load()})
		}
	})
}
