package cluster

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"ringlog/meta"
	"ringlog/raftctl"
)

// fakeGuard announces its record once it has settled, and rejects every peer that announces one.
type fakeGuard struct {
	mu                sync.Mutex
	record, announced string
	noted             []string
}

func (g *fakeGuard) Announce(*meta.Image) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.announced
}

func (g *fakeGuard) NotePeer(announced string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noted = append(g.noted, announced)
}

func (g *fakeGuard) CheckPeer(announced string) error {
	if announced != "" {
		return ErrSecurityRemoved
	}
	return nil
}

func (g *fakeGuard) Settle(*meta.Image) (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.announced = g.record
	return g.record, nil
}

func (c *tokenCluster) attachQuorum(n *Node, options raftctl.Options) {
	options.NodeID, options.ClusterID, options.Transport = n.id(), "AAAAAAAAAAAAAAAAAAAAAQ", n
	quorum, err := raftctl.Open(c.ctx, c.TempDir(), options)
	c.check(err)
	c.Cleanup(func() { n.Close(); _ = quorum.Close() })
	c.check(n.Attach(c.ctx, quorum))
}

func TestOnlyMembersPassOnSecurityRecords(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	controller, broker, stranger, guard := c.emptyNode(1, 1), c.emptyNode(2, 1), c.emptyNode(3, 1), &fakeGuard{}
	controller.options.Security, controller.options.Role.Wanted = guard, meta.RoleController
	broker.options.Security, stranger.options.Security = &fakeGuard{record: "clients.sasl"}, &fakeGuard{announced: "clients.tls"}
	broker.options.Seeds = []string{controller.identity().Address, stranger.identity().Address}
	c.attachQuorum(controller, raftctl.Options{Create: true, Level: meta.FeatureControllerSettings.Level() - 1})
	for _, channel := range []string{channelProbe, channelJoin, channelCall} {
		_, _ = controller.route(stranger.greeting(), channel)
	}
	snapshot, err := broker.discover(c.ctx, "", &candidacy{})
	c.check(err)
	c.attachQuorum(broker, raftctl.Options{Join: snapshot})

	founder := c.emptyNode(4, 1)
	founder.options.Security, founder.options.Seeds = &fakeGuard{}, []string{stranger.identity().Address}
	if _, err := founder.discover(c.ctx, "", &candidacy{}); !errors.Is(err, ErrSecurityRemoved) {
		t.Errorf("founding with a node that has a record: %v", err)
	}
	if _, err := founder.join(c.ctx, broker.identity().Address, RejoinOptions{Preview: true}); !errors.Is(err, ErrSecurityRemoved) {
		t.Errorf("joining through a node that has a record: %v", err)
	}
	guard.mu.Lock()
	defer guard.mu.Unlock()
	if !slices.Contains(guard.noted, "clients.sasl") || slices.Contains(guard.noted, "clients.tls") {
		t.Errorf("the controller has noted %q", guard.noted)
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
	checked := "clients.tls"
	_, err := c.nodes[0].admit(c.ctx, c.emptyNode(5, 1).identity(), joinRequest{Protections: &checked})
	if _, joined := c.nodes[0].image().Member(5); joined || !errors.Is(err, errProtectionsChanged) {
		t.Errorf("joined: %v, error: %v", joined, err)
	}
}
