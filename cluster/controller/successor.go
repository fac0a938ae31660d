package controller

import (
	"slices"
	"time"

	"ringlog/meta"
)

// Successor returns a voter that should lead the quorum instead of node self, because it is also connected to a broker
// that self has fenced for its silence. It must have every link that self has, so the leadership never moves in a circle.
// Call it after each Step without a decision.
func (c *Controller) Successor(now time.Duration, image *meta.Image, self int32) (voter int32, found bool) {
	voters, _ := image.Voters()
	at := slices.IndexFunc(voters, func(voter int32) bool { return voter != self && c.betterLinked(now, image, voter, self) })
	if at < 0 {
		c.outlinked = false
		return 0, false
	}
	if !c.outlinked { // heartbeats describe different moments, as when a broker starts
		c.outlinked, c.outlinkedAt = true, now
	}
	if now-c.outlinkedAt < c.config.SessionTimeout/2 {
		return 0, false
	}
	c.outlinked = false
	return voters[at], true
}

func (c *Controller) betterLinked(now time.Duration, image *meta.Image, voter, self int32) bool {
	theirs, own := c.sessions[voter], c.sessions[self]
	if theirs == nil || own == nil || len(own.last.Links) == 0 || !image.Alive(voter) || now-theirs.heard >= c.config.SessionTimeout/2 {
		return false
	}
	lacks := func(node int32) bool { return node != voter && !slices.Contains(theirs.last.Links, node) }
	regains := func(node int32) bool {
		b, isBroker := image.Broker(node)
		return isBroker && b.Fenced && !b.Stopped && node != self && !slices.Contains(own.last.Links, node) &&
			now-c.session(now, b).renewed >= c.config.SessionTimeout
	}
	return slices.ContainsFunc(theirs.last.Links, regains) && !slices.ContainsFunc(own.last.Links, lacks) && !lacks(self)
}
