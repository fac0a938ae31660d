package replication

import (
	"testing"
	"time"

	"ringlog/engine"
)

// wakeups counts the steps that a host would ask for within d.
func (r *rig) wakeups(h *host, d time.Duration) (count int) {
	for end := r.now + d; r.now < end; count++ {
		r.pass(h.node.Pause())
	}
	return count
}

func TestOnlyAnIdleNodePauses(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, nil)
	r.produce(plain("a", "1"))
	r.pass(time.Second)
	leader := r.leader()
	for _, h := range r.hosts[1:] {
		if count := r.wakeups(h, 10*time.Second); count > 21 {
			t.Errorf("idle broker %d wakes %d times in 10 s", h.id, count)
		}
	}
	r.hosts[3].isolated = true
	r.pass(linkTimeout - 2*keepaliveInterval)
	link := leader.node.findLink(3, Route{}, false)
	for !link.closed {
		r.pass(leader.node.Pause())
	}
	if late := r.now - link.heardAt - linkTimeout; late > TickInterval {
		t.Errorf("a silent link is noticed %v late", late)
	}
	leader.submit(engine.Append{Batch: plain("a", "2")})
	if r.pass(TickInterval); r.wakeups(leader, time.Second) < 20 {
		t.Error("a leader pauses while a follower lags")
	}
}
