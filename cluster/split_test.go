package cluster

import (
	"context"
	"math"
	"net"
	"sync/atomic"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

var copyGeneration = [16]byte{'c', 'o', 'p', 'y', 1}

// listenAs responds to probes as self. It returns its address and counts the probes.
func listenAs(t *testing.T, self peer.Identity) (string, *atomic.Int32) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var probes atomic.Int32
	self.Address = listener.Addr().String()
	go peer.New(peer.Options{Self: func() peer.Identity { return self }, Observed: func(peer.Identity) { probes.Add(1) }}).Serve(t.Context(), listener)
	return self.Address, &probes
}

func TestSplitIsFoundWithoutAVoterAddress(t *testing.T) {
	for name, c := range map[string]struct {
		seed, member, running, noQuorum bool
		own, other                      [16]byte
		probes, reports                 int
	}{
		"at a seed":                {seed: true, probes: 1, reports: 1},
		"at a member that is down": {member: true, probes: 1, reports: 1},
		"at both":                  {seed: true, member: true, probes: 1, reports: 1},
		"at a running member":      {seed: true, member: true, running: true},
		"without a quorum":         {seed: true, noQuorum: true, probes: 1},
		"a rehearsal at a seed":    {seed: true, other: copyGeneration, probes: 1},
		"from a rehearsal":         {seed: true, own: copyGeneration},
	} {
		n := revisedNode(t, "k")
		n.self.Store(&peer.Identity{ClusterID: "c", Generation: c.own})
		n.transport, n.options.Self.Address, n.options.Seeds = peer.New(peer.Options{Self: n.greeting}), "a", []string{"a"}
		c.other[15] = 1
		address, probes := listenAs(t, peer.Identity{ClusterID: "c", NodeID: 7, Generation: c.other, Recovered: true, HasQuorum: !c.noQuorum})
		if c.seed {
			n.options.Seeds = append(n.options.Seeds, address)
		}
		if c.member {
			mustPropose(t, n, meta.JoinCluster{ID: 2, DirectoryID: [16]byte{2}, PeerAddress: address})
		}
		if c.running {
			mustPropose(t, n, meta.StartBroker{ID: 2, DirectoryID: [16]byte{2}})
		}
		n.findSplit(t.Context())
		if got := n.Strangers(); int(probes.Load()) != c.probes || len(got) != c.reports || len(got) > 0 && !got[0].Split {
			t.Errorf("%s: %d probes, reported %+v", name, probes.Load(), got)
		}
	}
}

func TestProbedRehearsalReportsNoSplit(t *testing.T) {
	n := revisedNode(t, "k")
	n.self.Store(&peer.Identity{ClusterID: "c", Generation: copyGeneration, Recovered: true})
	if n.noteObserved(peer.Identity{ClusterID: "c", NodeID: 7, HasQuorum: true}); len(n.Strangers()) > 0 {
		t.Errorf("reported %+v", n.Strangers())
	}
}

func TestLearnerWithAnExpiredLeaseClaimsNoQuorum(t *testing.T) {
	n := revisedNode(t, "k")
	voter, learner := raftctl.Status{LeaderID: 5, Voters: []int32{5, n.id()}}, raftctl.Status{LeaderID: 5, Voters: []int32{5}}
	for lease, want := range map[int64]bool{0: true, 1: false, math.MaxInt64: true} {
		if n.lease.Store(lease); n.inTouch(learner) != want || !n.inTouch(voter) {
			t.Errorf("lease until %d: learner %t, voter %t", lease, n.inTouch(learner), n.inTouch(voter))
		}
	}
	n.lease.Store(1)
	if n.denied.Store(math.MaxInt64); !n.inTouch(learner) {
		t.Error("a fenced learner that hears from the controller claims no quorum")
	}
}

// The hint would make an unrelated cluster at a reused address report that it was founded again.
func TestSplitProbeSeeksNoVoter(t *testing.T) {
	address, _ := listenAs(t, peer.Identity{})
	prober := peer.New(peer.Options{Self: func() peer.Identity { return peer.Identity{} }, Seeking: func(string) *int32 {
		t.Error("the probe names a voter")
		return nil
	}})
	if _, err := prober.Observe(t.Context(), address, channelProbe); err != nil {
		t.Error(err)
	}
}

func TestSplitProbeDoesNotRecruitAnEmptyNode(t *testing.T) {
	empty := emptyNode(t, 1, "127.0.0.1:0", "")
	prober := peer.New(peer.Options{Self: func() peer.Identity { return peer.Identity{ClusterID: "c", NodeID: 2, Address: "a"} }})
	if _, err := prober.Observe(t.Context(), empty.options.Seeds[0], channelProbe); err != nil || len(empty.callingMembers("")) > 0 {
		t.Errorf("it would join %v: %v", empty.callingMembers(""), err)
	}
}

func TestBrokerLearnsOfASplitFromAStandbyController(t *testing.T) {
	standby, broker := revisedNode(t, "k"), revisedNode(t, "k")
	standby.noteSplit(peer.Identity{NodeID: 7})
	standby.conflicts.current.Store(true)
	broker.conflicts.current.Store(true)
	mustPropose(t, broker, meta.JoinCluster{ID: 101, PeerAddress: "b"})
	mustPropose(t, broker, meta.SetRole{ID: 101, Role: meta.RoleController})
	mustPropose(t, broker, meta.StartController{ID: 101})
	broker.calls.endpoint.Send = func(ctx context.Context, to int32, method string, body []byte) ([]byte, error) {
		if to != 101 {
			return nil, errStarting
		}
		return standby.calls.endpoint.Serve(ctx, 2, method, body)
	}
	if broker.fetchNotices(t.Context()); len(broker.Strangers()) != 1 {
		t.Errorf("reported %+v", broker.Strangers())
	}
}
