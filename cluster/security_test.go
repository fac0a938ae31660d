package cluster

import (
	"context"
	"errors"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

// fakeGuard lacks every protection that it hears of.
type fakeGuard struct {
	announced string
}

func (g *fakeGuard) Announce(*meta.Image) string        { return g.announced }
func (g *fakeGuard) CheckOwn(record string) error       { return g.CheckPeer(record) }
func (g *fakeGuard) Settle(*meta.Image) (string, error) { return "", nil }

func (g *fakeGuard) CheckPeer(announced string) error {
	if announced != "" {
		return ErrSecurityRemoved
	}
	return nil
}

func (c *tokenCluster) attachQuorum(n *Node, options raftctl.Options) {
	options.NodeID, options.ClusterID, options.Transport = n.id(), "AAAAAAAAAAAAAAAAAAAAAQ", n
	quorum, err := raftctl.Open(c.ctx, c.TempDir(), options)
	c.check(err)
	c.Cleanup(func() { n.Close(); _ = quorum.Close() })
	c.check(n.Attach(c.ctx, quorum))
}

func TestSecurityIsCheckedBeforeJoiningOrFounding(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	secured := c.emptyNode(3, 1, func(o *Options) { o.Security = &fakeGuard{announced: "clients.tls"} })
	added := c.emptyNode(1, 1, func(o *Options) {
		o.Security, o.Founding.Named = &fakeGuard{}, true
		o.Seeds = []string{o.Self.Address, secured.identity().Address}
	})
	if _, err := added.discover(c.ctx, "", &candidacy{}); !errors.Is(err, ErrSecurityRemoved) || !final(err) {
		t.Errorf("founding with a node that has a record: %v", err)
	}
	c.attachQuorum(secured, raftctl.Options{Create: true, Level: meta.LevelMax})
	if _, err := added.join(c.ctx, secured.identity().Address, RejoinOptions{Preview: true}); !errors.Is(err, ErrSecurityRemoved) {
		t.Errorf("joining through a node that has a record: %v", err)
	}
}

func TestJoinThatNeedsKeptSecurityIsRejectedBeforeTheRaise(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	voter, added := c.emptyNode(1, 1), c.emptyNode(2, 1)
	voter.quorum.Store(offlineNode(t, raftctl.Options{NodeID: 1, Level: meta.LevelRecovery}).quorum.Load())
	if _, err := voter.admit(c.ctx, added.identity(), joinRequest{KeepsSecurity: true}); !errors.Is(err, errSecurityLevel) {
		t.Errorf("got %v, want %v", err, errSecurityLevel)
	}
}

func imageWithRecord(recorded peer.Identity, record string) *meta.Image {
	image := meta.NewImage()
	for i, command := range []meta.Command{
		meta.FormatCluster{ClusterID: "c"}, meta.RaiseLevel{Level: meta.LevelMax},
		meta.JoinCluster{ID: recorded.NodeID, DirectoryID: recorded.DirectoryID, PeerAddress: recorded.Address},
		meta.RecordNodeSettings{ID: recorded.NodeID, DirectoryID: recorded.DirectoryID, Settings: map[string]string{meta.ProtectionsSetting: record}},
	} {
		image, _, _, _ = meta.Apply(image, uint64(i+1), command)
	}
	return image
}

func TestSecurityWitnessStopsOnlyTheRecordedNode(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	for name, stops := range map[string]bool{"dials": true, "is dialed": true, "moved": true,
		"moved twice": true, "restored": true,
		"clone": false, "new node of a clone": false, "other directory": false, "other cluster": false, "own record": false} {
		node, witness := c.emptyNode(1, 1), c.emptyNode(2, 1)
		self, other := node.identity(), witness.identity()
		recorded := self
		switch name {
		case "moved":
			recorded.Address = "elsewhere"
			node.options.Stored = imageWithRecord(recorded, "")
		case "moved twice":
			recorded.Address, node.options.Stored = "elsewhere", imageWithRecord(other, "")
		case "clone":
			recorded.Address, node.options.Stored = "elsewhere", imageWithRecord(peer.Identity{NodeID: 2, Address: "original"}, "")
		case "restored", "new node of a clone":
			recorded.Address, node.options.Restored = "elsewhere", name == "restored"
		case "other directory":
			recorded.DirectoryID[1]++
		case "other cluster":
			other.ClusterID = "another"
		case "own record":
			recorded = other
		}
		image := imageWithRecord(recorded, "clients.sasl")
		node.options.Security, witness.options.Security, witness.options.Stored = &fakeGuard{}, &fakeGuard{announced: "clients.sasl"}, image
		node.self.Store(&self)
		witness.self.Store(&other)
		switch name {
		case "is dialed":
			_, _ = node.probe(c.ctx, other.Address)
		default:
			_, _ = witness.survey(c.ctx, self.Address)
			_, _ = witness.probe(c.ctx, self.Address)
		}
		if err := context.Cause(node.ctx); errors.Is(err, ErrSecurityRemoved) != stops {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSecurityOfACopyDoesNotStopTheOriginal(t *testing.T) {
	original, recovered := peer.Identity{}, peer.Identity{Generation: [16]byte{1}, Recovered: true}
	rehearsal := peer.Identity{Generation: meta.CopyGeneration([16]byte{2}), Recovered: true}
	for i, c := range []struct {
		witness, node peer.Identity
		want          bool
	}{{original, recovered, true}, {rehearsal, rehearsal, true}, {recovered, original, false}, {rehearsal, recovered, false}, {original, rehearsal, false}} {
		twin := knowsPastOf(c.witness, c.node)
		if c.witness.DirectoryID[0]++; twin || knowsPastOf(c.witness, c.node) != c.want {
			t.Errorf("case %d: want %v; with the same directory id, got %v", i, c.want, twin)
		}
	}
}

func TestSecurityOfRunningMembersIsChecked(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	voter, member, waiting := c.emptyNode(1, 1), c.emptyNode(2, 1), c.emptyNode(3, 1)
	voter.options.Security, member.options.Security, waiting.options.Security = &fakeGuard{}, &fakeGuard{announced: "clients.sasl"}, &fakeGuard{}
	waiting.options.Seeds = []string{member.identity().Address}
	c.attachQuorum(voter, raftctl.Options{Create: true, Level: meta.LevelMax})
	_, err := voter.admit(c.ctx, member.identity(), joinRequest{Voters: 1})
	c.check(err)
	for _, cluster := range []string{"another", voter.identity().ClusterID} {
		self := member.identity()
		m, _ := voter.image().Member(self.NodeID)
		self.ClusterID, self.Generation, self.Incarnation = cluster, voter.identity().Generation, m.Incarnation
		member.self.Store(&self)
		voter.protections.Store(nil)
		if err := voter.settleProtections(c.ctx); errors.Is(err, ErrSecurityRemoved) == (cluster == "another") {
			t.Errorf("a node of cluster %s that is neither a voter nor a seed: %v", cluster, err)
		}
	}
	self := waiting.identity()
	self.ClusterID, self.Generation = voter.identity().ClusterID, voter.identity().Generation
	waiting.self.Store(&self)
	waiting.quorum.Store(voter.quorum.Load())
	if err := waiting.resurvey(c.ctx); !errors.Is(err, ErrSecurityRemoved) {
		t.Errorf("while waiting for a quorum: %v", err)
	}
}

func TestJoinIsRejectedAfterAnOutdatedHandshake(t *testing.T) {
	c := startTokenCluster(t, 1)
	_, err := c.nodes[0].admit(c.ctx, c.emptyNode(5, 1).identity(), joinRequest{Protections: "clients.tls"})
	if _, joined := c.nodes[0].image().Member(5); joined || !errors.Is(err, errProtectionsChanged) {
		t.Errorf("joined: %v, error: %v", joined, err)
	}
}
