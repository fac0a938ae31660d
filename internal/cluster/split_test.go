package cluster

import (
	"net"
	"testing"

	"ringlog/internal/cluster/peer"
	"ringlog/meta"
)

// otherSide responds to probes as a node of a recovered generation, and returns its address.
func otherSide(t *testing.T, n *Node, hasQuorum bool) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	self := peer.Identity{ClusterID: "c", NodeID: 7, Generation: [16]byte{1}, Recovered: true, HasQuorum: hasQuorum, Address: listener.Addr().String()}
	go peer.New(peer.Options{Self: func() peer.Identity { return self }, Logger: n.warn,
		Route: func(peer.Identity, string) (peer.Handler, error) { return nil, nil }}).Serve(t.Context(), listener)
	return self.Address
}

func TestSplitIsFoundWithoutAVoterAddress(t *testing.T) {
	for _, c := range []struct {
		seed, member, hasQuorum bool
		want                    int
	}{{true, false, true, 1}, {false, true, true, 1}, {true, true, false, 0}, {false, false, true, 0}} {
		n := revisedNode(t, "k")
		n.transport, n.options.Stored = peer.New(peer.Options{Self: n.greeting}), meta.NewImage()
		address := otherSide(t, n, c.hasQuorum)
		if c.seed {
			n.options.Seeds = []string{address}
		}
		if c.member {
			mustPropose(t, n, meta.JoinCluster{ID: 2, DirectoryID: [16]byte{2}, PeerAddress: address})
		}
		if n.findSplit(t.Context()); len(n.Strangers()) != c.want || c.want > 0 && !n.Strangers()[0].Split {
			t.Errorf("%+v: reported %+v", c, n.Strangers())
		}
	}
}

func TestDialedSideReportsASplitButNoRehearsal(t *testing.T) {
	for name, c := range map[string]struct {
		caller             peer.Identity
		recovered, running bool
		want               int
	}{
		"recovered member":              {caller: peer.Identity{NodeID: 1, Recovered: true}, want: 1},
		"node before the recovery":      {caller: peer.Identity{NodeID: 9}, recovered: true, want: 1},
		"copy of a running member":      {caller: peer.Identity{NodeID: 1, Recovered: true}, running: true},
		"new node of a rehearsal":       {caller: peer.Identity{NodeID: 9, Recovered: true}},
		"rehearsal node with its id":    {caller: peer.Identity{NodeID: 1, Recovered: true, DirectoryID: [16]byte{9}}},
		"member that was not recovered": {caller: peer.Identity{NodeID: 1}},
	} {
		n := revisedNode(t, "k")
		n.self.Store(&peer.Identity{ClusterID: "c", Recovered: c.recovered})
		if c.running {
			mustPropose(t, n, meta.StartBroker{ID: 1})
		}
		c.caller.ClusterID, c.caller.Generation, c.caller.HasQuorum, c.caller.Address = "c", [16]byte{1}, true, "elsewhere"
		if _, err := n.route(c.caller, channelProbe); err != nil || len(n.Strangers()) != c.want {
			t.Errorf("%s: reported %+v, %v", name, n.Strangers(), err)
		}
	}
}
