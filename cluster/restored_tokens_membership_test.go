package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/peer"
	"ringlog/cluster/rpc"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

// tokenCluster has voters and one learner, the last node, on loopback. Node 0 is an outdated copy that a test can make unverified.
type tokenCluster struct {
	*testing.T
	ctx         context.Context
	nodes       []*Node
	directories byte
	frozen      atomic.Bool            // blocks a voter that asks itself about the tokens
	checks      atomic.Int32           // how often a voter has asked itself about the tokens
	lagging     atomic.Int32           // the node that gets no raft messages, if positive
	behind      atomic.Pointer[func()] // if set, a node that asks itself for its progress calls it and finds nothing applied
}

type laggingTransport struct {
	*Node
	lagging *atomic.Int32
}

func (l laggingTransport) Send(messages []raftctl.Message) {
	l.Node.Send(slices.DeleteFunc(slices.Clone(messages), func(m raftctl.Message) bool { return m.To > 0 && m.To == l.lagging.Load() }))
}

func startTokenCluster(t *testing.T, voters int32) *tokenCluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := &tokenCluster{T: t, ctx: ctx}
	for id := range voters + 1 {
		n := c.emptyNode(id, voters)
		options := raftctl.Options{NodeID: id, ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", Transport: laggingTransport{n, &c.lagging}}
		if id == 0 {
			options.Create, options.Level = true, meta.LevelMax
		} else {
			c.await("the join", func() bool {
				options.Join, _ = n.join(ctx, c.nodes[0].identity().Address, RejoinOptions{})
				return options.Join != nil
			})
		}
		quorum, err := raftctl.Open(ctx, t.TempDir(), options)
		c.check(err)
		t.Cleanup(func() { n.Close(); _ = quorum.Close() })
		c.check(n.Attach(ctx, quorum))
		c.check(n.Register(ctx, meta.StartBroker{ID: id, DirectoryID: n.identity().DirectoryID}))
		c.nodes = append(c.nodes, n)
	}
	c.await("the voters", func() bool { return c.voters() == int(voters) })
	return c
}

func (c *tokenCluster) emptyNode(id, voters int32, configure ...func(*Options)) *Node {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	c.check(err)
	c.directories++
	options := Options{Self: peer.Identity{NodeID: id, DirectoryID: [16]byte{c.directories}, Address: listener.Addr().String()},
		Listener: listener, Voters: voters, Restored: id == 0, Outdated: id == 0, Controller: controller.Config{SessionTimeout: time.Minute},
		HeartbeatInterval: retryInterval, Fatal: func(error) {}, Logger: slog.New(slog.DiscardHandler)}
	for _, change := range configure { // before New, which starts to serve
		change(&options)
	}
	n := New(options)
	c.Cleanup(n.Close)
	n.AcceptTokens()
	n.calls.tokens = rpc.Handle(&rpc.Endpoint{NodeID: id, Send: n.Call}, rpc.Tokens, func(ctx context.Context, q tokenQuestion) (bool, error) {
		c.checks.Add(1)
		for c.frozen.Load() && pacing.Sleep(c.ctx, retryInterval/10) == nil {
		}
		return n.serveTokens(ctx, q)
	})
	n.calls.progress = rpc.Handle(&rpc.Endpoint{NodeID: id, Send: n.Call}, rpc.Progress, func(context.Context, struct{}) (raftctl.Status, error) {
		status := n.quorum.Load().Status()
		if behind := c.behind.Load(); behind != nil {
			(*behind)()
			status.Applied = 0
		}
		return status, nil
	})
	return n
}

func (c *tokenCluster) check(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

func (c *tokenCluster) await(what string, done func() bool) {
	for !done() {
		if pacing.Sleep(c.ctx, retryInterval/10) != nil {
			c.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (c *tokenCluster) voters() int {
	voters, _ := c.nodes[0].image().Voters()
	return len(voters)
}

func (c *tokenCluster) createToken() string {
	id := strings.Repeat("a", meta.TokenIDBytes)
	c.check(c.nodes[0].Insist(c.ctx, meta.CreateToken{Token: meta.Token{ID: id, ExpiresMillis: 1, MaxMillis: 1 << 40}}))
	return id
}

// restore leaves a token, an unverified copy, and only as many running voters as a quorum needs.
func (c *tokenCluster) restore() {
	first := c.nodes[0]
	c.createToken()
	first.tokensAccepted.Store(false)
	for _, n := range c.nodes[c.voters()/2+1 : c.voters()] {
		n.Close()
		c.check(first.Insist(c.ctx, meta.FenceBroker{ID: n.id(), Epoch: n.epoch.Load(), Stopped: true}))
	}
}

func TestUnverifiedTokensDelayJoin(t *testing.T) {
	for _, voters := range []int32{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			c := startTokenCluster(t, voters)
			c.restore()
			admit := func(n *Node) error {
				_, err := c.nodes[1].admit(c.ctx, n.identity(), joinRequest{})
				return err
			}
			replaced, added := c.emptyNode(voters-1, voters), c.emptyNode(9, voters)
			for _, n := range []*Node{replaced, added} {
				c.await("the rejection", func() bool {
					err := admit(n)
					if err == nil {
						t.Fatalf("node %d joined", n.id())
					}
					return errors.Is(err, errTokensUnverified)
				})
			}
			c.nodes[0].AcceptTokens()
			c.await("the replacement", func() bool { return admit(replaced) == nil })
			c.nodes[0].tokensAccepted.Store(false)
			c.check(c.nodes[0].Insist(c.ctx, meta.RemoveExpiredTokens{NowMillis: 2}))
			c.await("a join without tokens", func() bool { return admit(added) == nil })
		})
	}
}

func TestUnverifiedTokensDelayJoinThroughLaggingNode(t *testing.T) {
	c := startTokenCluster(t, 3)
	c.lagging.Store(3)
	c.restore()
	_, err := c.nodes[3].admit(c.ctx, c.emptyNode(9, 3).identity(), joinRequest{})
	if _, joined := c.nodes[0].image().Member(9); joined || err == nil {
		t.Errorf("joined: %t, error: %v", joined, err)
	}
}

func TestUnverifiedTokensDelayPromotion(t *testing.T) {
	c := startTokenCluster(t, 3)
	c.restore()
	c.check(c.nodes[0].Insist(c.ctx, meta.NominateVoters{IDs: []int32{0, 1, 2, 3}}))
	c.await("the controller's attempts", func() bool { return c.checks.Load() > 2*tokenComparisons || c.voters() > 3 })
	if c.voters() > 3 {
		t.Fatal("the learner was promoted")
	}
	c.nodes[0].AcceptTokens()
	c.await("the promotion", func() bool { return c.voters() == 4 })
}

func TestTokenWitnessesKnowOtherVoters(t *testing.T) {
	c := startTokenCluster(t, 3)
	c.createToken()
	outdated := c.nodes[2]
	c.check(outdated.catchUp(c.ctx))
	c.lagging.Store(2)
	c.check(c.nodes[0].Insist(c.ctx, meta.NominateVoters{IDs: []int32{0, 1, 2, 3}}))
	c.await("the promotion", func() bool { return c.voters() == 4 })
	c.check(c.nodes[1].catchUp(c.ctx))
	if err := outdated.checkTokensVerified(c.ctx); !errors.Is(err, errTokensUnverified) {
		t.Errorf("check against the former voters: %v", err)
	}
}

func TestRestoredTokensNeedMajority(t *testing.T) {
	for _, voters := range [][]int32{{0}, {0, 1}, {0, 1, 2}} {
		t.Run(fmt.Sprint(len(voters)), func(t *testing.T) {
			c := startTokenCluster(t, 3)
			c.createToken()
			c.check(c.nodes[0].Insist(c.ctx, meta.NominateVoters{IDs: voters}))
			c.await("the demotions", func() bool { return c.voters() == len(voters) })
			c.nodes[0].tokensAccepted.Store(false)
			if verified, err := c.nodes[0].VerifyTokens(c.ctx); err != nil || verified != (len(voters) == 3) {
				t.Errorf("verified: %t, error: %v", verified, err)
			}
		})
	}
}

func TestTokenCheckPassesDuringRenewals(t *testing.T) {
	c := startTokenCluster(t, 3)
	id := c.createToken()
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	c.nodes[1].running.Go(func() {
		for period := int64(2); ctx.Err() == nil; period++ {
			_, _ = c.nodes[1].Propose(ctx, meta.SetTokenExpiry{ID: id, PeriodMillis: period})
		}
	})
	c.nodes[0].tokensAccepted.Store(false)
	c.await("the renewals", func() bool {
		if verified, err := c.nodes[0].VerifyTokens(c.ctx); !verified {
			t.Fatalf("not verified: %v", err)
		}
		return c.nodes[0].image().Access().Token(id).ExpiresMillis > 20
	})
}

func TestTokenRevocationWaitsForMajority(t *testing.T) {
	for name, command := range map[string]meta.Command{
		"expiry":        meta.SetTokenExpiry{ID: strings.Repeat("a", meta.TokenIDBytes), PeriodMillis: -1},
		"user deletion": meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			c := startTokenCluster(t, 3)
			c.restore()
			ctx, cancel := context.WithCancel(c.ctx)
			defer cancel()
			var questions atomic.Int32
			behind := func() {
				if questions.Add(1) > 2 {
					cancel()
				}
			}
			c.behind.Store(&behind)
			if _, err := c.nodes[0].Propose(ctx, command); !errors.Is(err, errRevocationUnconfirmed) {
				t.Errorf("applied by one voter of three: %v", err)
			}
			c.behind.Store(nil)
			c.check(c.nodes[0].confirmRevocation(c.ctx, command))
		})
	}
}
