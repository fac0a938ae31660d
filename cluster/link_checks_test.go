package cluster

import (
	"slices"
	"testing"

	"ringlog/meta"
)

// cutLink leaves a node without a connection to another, as an outdated address does. The other direction still works.
func (c *tokenCluster) cutLink(from, to *Node) {
	from.mu.Lock()
	from.links[to.id()].stop()
	from.mu.Unlock()
	c.await("the link to end", func() bool { return !slices.Contains(from.linked(), to.id()) })
	to.mu.Lock()
	to.links[from.id()].accepted.Store(false)
	to.mu.Unlock()
}

func TestRestartProbesNeedLinksInBothDirections(t *testing.T) {
	c := startTokenCluster(t, 3)
	voters := []int32{0, 1, 2}
	c.await("all links", func() bool { return c.nodes[0].CheckLinks(c.ctx, []int32{0, 1, 2, 3}) == nil })
	for _, n := range c.nodes { // a link is accepted just after its handshake
		c.await("the accepted links", func() bool { return n.CheckOwnLinks(n.image()) == nil })
		n.wasLinked.Store(false)
	}
	image := c.nodes[0].image()
	c.cutLink(c.nodes[3], c.nodes[0]) // nothing depends on node 3
	c.check(c.nodes[0].CheckOwnLinks(image))
	c.check(c.nodes[0].CheckLinks(c.ctx, voters))

	c.cutLink(c.nodes[1], c.nodes[2])
	const want = "node 1 has no connection to node 2"
	expect(t, "the node that cannot be reached", c.nodes[2].CheckOwnLinks(image), want)
	expect(t, "the node that cannot connect", c.nodes[1].CheckOwnLinks(image), want)
	expect(t, "a third node", c.nodes[0].CheckLinks(c.ctx, voters), want)

	down, _ := image.Broker(1)
	expect(t, "with the other node down", c.nodes[2].CheckOwnLinks(applied(t, image, meta.FenceBroker{ID: 1, Epoch: down.Epoch})), "")
	expect(t, "after the check has passed once", c.nodes[2].CheckOwnLinks(image), "")
}
