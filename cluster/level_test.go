package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
	"ringlog/raftctl"
)

// levelRig is node 1, the only voter, and a learner that does nothing but shake hands.
type levelRig struct {
	*Node
	learner atomic.Pointer[peer.Identity]
	respond peer.CallHandler // if set before the first call, the learner serves calls with it
}

func newLevelRig(t *testing.T) *levelRig {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const clusterID = "tTqpWdEeSP6Ylrk6T1tF7w"
	log := slog.New(slog.DiscardHandler)
	quorum, err := raftctl.Open(t.Context(), t.TempDir(), raftctl.Options{NodeID: 1, ClusterID: clusterID, Create: true, Level: meta.LevelFloor, Transport: discardingTransport{}, Logger: log})
	check(err)
	t.Cleanup(func() { quorum.Close() })
	check(quorum.Ready(t.Context()))
	var listeners [2]net.Listener
	var nodes [2]peer.Identity
	for i := range nodes {
		listeners[i], err = net.Listen("tcp", "127.0.0.1:0")
		check(err)
		nodes[i] = peer.Identity{ClusterID: clusterID, NodeID: int32(i + 1), Incarnation: uint32(i), DirectoryID: [16]byte{byte(i + 1)}, Address: listeners[i].Addr().String(),
			Generation: quorum.Image().Generation(), Level: int16(meta.LevelPeerMin)}
		_, err = quorum.Propose(t.Context(), meta.JoinCluster{ID: nodes[i].NodeID, DirectoryID: nodes[i].DirectoryID, PeerAddress: nodes[i].Address})
		check(err)
	}
	r := &levelRig{Node: New(Options{Self: nodes[0], Listener: listeners[0], Seeds: []string{nodes[1].Address}, Logger: log, Fatal: func(err error) { t.Error(err) }})}
	t.Cleanup(r.Close)
	r.quorum.Store(quorum)
	r.learner.Store(&nodes[1])
	r.learn(nodes[1])
	transport := peer.New(peer.Options{Self: func() peer.Identity { return *r.learner.Load() }, Logger: ratelog.New(log, time.Second),
		Route: func(_ peer.Identity, channel string) (peer.Handler, error) {
			if channel == channelCall && r.respond != nil {
				return r.respond.Serve, nil
			}
			return nil, nil
		}})
	var serving sync.WaitGroup
	serving.Go(func() { transport.Serve(t.Context(), listeners[1]) })
	t.Cleanup(serving.Wait)
	return r
}

type discardingTransport struct{}

func (discardingTransport) Send([]raftctl.Message) {}

// expect retries, because a handshake can time out on a busy machine. An empty want is success.
func (r *levelRig) expect(t *testing.T, want string, try func(context.Context) error) {
	t.Helper()
	var err error
	for range 20 {
		if err = try(t.Context()); want == "" && err == nil || want != "" && err != nil && strings.Contains(err.Error(), want) {
			return
		}
	}
	t.Fatalf("got %v, want %q", err, want)
}

func TestPeerOfAnOlderReleaseIsRejected(t *testing.T) {
	const rejection = "upgrade every node to 0.8.0 first"
	r := newLevelRig(t)
	old := *r.learner.Load()
	old.Level = int16(meta.LevelPeerMin - 1) // it supports the cluster's level
	r.learner.Store(&old)
	r.expect(t, rejection, func(ctx context.Context) error { _, err := r.Dial(ctx, old.NodeID, channelCall); return err })
	r.expect(t, rejection, func(ctx context.Context) error { _, err := r.join(ctx, old.Address, RejoinOptions{}); return err })
	for _, channel := range []string{channelJoin, channelRaft, channelCall} {
		r.expect(t, rejection, func(context.Context) error { _, err := r.route(old, channel); return err })
	}
}

func TestOlderPeersBlockFinalizationAndAreRejectedAfterIt(t *testing.T) {
	r := newLevelRig(t)
	old := *r.learner.Load()
	upgraded, stranger := old, old
	upgraded.Level, stranger.Level, stranger.DirectoryID = int16(meta.LevelMax), int16(meta.LevelMax), [16]byte{9}
	finalize := func(ctx context.Context) error { return r.Finalize(ctx, meta.LevelMax, false) }
	dial := func(ctx context.Context) error {
		conn, err := r.Dial(ctx, old.NodeID, channelCall)
		if err == nil {
			err = conn.Close()
		}
		return err
	}
	r.expect(t, "", dial)
	r.expect(t, "node 2 runs an older version", finalize)
	r.learner.Store(&stranger)
	if err := finalize(t.Context()); !errors.Is(err, meta.ErrCannotFinalize) {
		t.Fatalf("another node at the learner's address: %v", err)
	}
	r.learner.Store(&upgraded)
	r.expect(t, "", func(ctx context.Context) error { return r.Finalize(ctx, meta.LevelMax, true) })
	if r.image().Level() != meta.LevelFloor {
		t.Fatal("the level was raised early")
	}
	if r.expect(t, "", finalize); r.image().Level() != meta.LevelMax {
		t.Fatal("the level was not raised")
	}

	const rejection = "node 2 supports feature level 5, but the cluster was finalized"
	r.expect(t, "", dial)
	r.learner.Store(&old) // restored from a backup, with its binary
	r.expect(t, rejection, dial)
	for _, channel := range []string{channelJoin, channelRaft, channelCall} {
		r.expect(t, rejection, func(context.Context) error { _, err := r.route(old, channel); return err })
	}
}
