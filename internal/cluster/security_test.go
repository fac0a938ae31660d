package cluster

import (
	"errors"
	"testing"
)

func TestJoinIsRejectedAfterAnOutdatedHandshake(t *testing.T) {
	c := startTokenCluster(t, 1)
	checked := "clients.tls"
	_, err := c.nodes[0].admit(c.ctx, c.emptyNode(5, 1).identity(), joinRequest{Protections: &checked})
	if _, joined := c.nodes[0].image().Member(5); joined || !errors.Is(err, errProtectionsChanged) {
		t.Errorf("joined: %v, error: %v", joined, err)
	}
}
