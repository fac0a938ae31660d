package cluster

import (
	"testing"

	"ringlog/meta"
)

func TestFencingDuringTokenCheck(t *testing.T) {
	c := startTokenCluster(t, 3)
	c.restore()
	c.frozen.Store(true)
	c.check(c.nodes[0].Insist(c.ctx, meta.NominateVoters{IDs: []int32{0, 1, 2, 3}}))
	c.await("the check", func() bool { return c.checks.Load() > 0 })
	c.nodes[3].Close()
	c.await("the fencing", func() bool { return !c.nodes[0].image().Alive(3) })
	c.nodes[0].AcceptTokens()
	c.frozen.Store(false)
	learner, _ := c.nodes[0].image().Member(3)
	if c.nodes[0].mayChangeVoters(meta.ChangeMember{ID: 3, Incarnation: learner.Incarnation, Op: meta.MemberPromote}) {
		t.Error("a fenced learner may be promoted")
	}
}
