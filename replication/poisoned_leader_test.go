package replication

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

// poisonLeader fails an fsync on broker 1. It stays the leader, because its reports are lost until deliverReports.
func (r *rig) poisonLeader() (deliverReports func()) {
	h := r.leader()
	propose := h.node.options.Propose
	h.node.options.Propose = func(command meta.Command, done func(meta.Result, error)) {
		if _, report := command.(meta.ReportLogs); report {
			done(nil, context.DeadlineExceeded)
			return
		}
		propose(command, done)
	}
	h.health.Failed = true
	h.disk.AddFault(crash.Fault{Kind: disk.Flush, Err: syscall.EIO})
	h.submit(engine.Append{Batch: plain("a", "unacknowledged")})
	r.until("the failure", func() bool { return errors.Is(h.log.State().Err, engine.ErrPoisoned) })
	r.turn()
	return func() { h.node.options.Propose = propose }
}

func TestPoisonedLeaderFeedsNoNewFollower(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.poisonLeader()
	f := r.scriptFollower()
	if f.tell(f.opening(1)); f.got(kindUpdate) || !f.got(kindClose) {
		t.Errorf("the leader sent %+v", f.received)
	}
}

// The followers fall behind through the leader's fault, and only a member of the ISR can take over.
func TestPoisonedLeaderEvictsNoFollower(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "acknowledged"))
	r.isolateOnly(2, 3)
	deliverReports := r.poisonLeader()
	if r.pass(2 * r.settings.LagMax); len(r.partition().ISR) != 3 {
		t.Fatalf("the ISR is %v", r.partition().ISR)
	}
	r.isolateOnly()
	deliverReports()
	r.until("another leader", func() bool { return r.partition().Leader > 1 })
	r.produce(plain("a", "later"))
	if got := r.records(r.leader()); got[0] != "a=acknowledged" {
		t.Errorf("the next leader has %q", got)
	}
}
