package cluster

import (
	"context"
	"fmt"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/restart"
	"ringlog/cluster/rpc"
	"ringlog/meta"
	"ringlog/raftctl"
)

// peerCalls has the methods that every node serves, with or without a broker.
type peerCalls struct {
	endpoint  rpc.Endpoint
	heartbeat rpc.Stub[controller.Heartbeat, time.Duration]
	ping      rpc.Stub[controller.Ping, controller.Pong]
	silence   rpc.Stub[controller.Question, time.Duration]
	await     rpc.Stub[uint64, struct{}]
	stopping  rpc.Stub[struct{}, restart.Peer]
	progress  rpc.Stub[struct{}, raftctl.Status]
	digest    rpc.Stub[struct{}, digest]
	revision  rpc.Stub[meta.Revision, bool]
	notices   rpc.Stub[struct{}, notices]
	approval  rpc.Stub[struct{}, string]
	settings  rpc.Stub[struct{}, map[string]string]
	tokens    rpc.Stub[tokenQuestion, bool]
	links     rpc.Stub[struct{}, []int32]
}

func (c *peerCalls) init(n *Node) {
	e := &c.endpoint
	e.NodeID, e.Send = n.id(), n.Call
	c.heartbeat = rpc.Handle(e, rpc.Heartbeat, func(_ context.Context, h controller.Heartbeat) (time.Duration, error) { return n.receiveHeartbeat(h) })
	c.stopping = rpc.Handle(e, rpc.Stopping, func(context.Context, struct{}) (restart.Peer, error) { return n.stopState(), nil })
	c.progress = rpc.Handle(e, rpc.Progress, func(context.Context, struct{}) (raftctl.Status, error) { return n.quorum.Load().Status(), nil })
	c.digest = rpc.Handle(e, rpc.Digest, func(context.Context, struct{}) (digest, error) { return digestOf(n.image()), nil })
	c.await = rpc.Handle(e, rpc.Await, func(ctx context.Context, index uint64) (struct{}, error) {
		if services := n.services.Load(); services != nil {
			return struct{}{}, services.AwaitIndex(ctx, index)
		}
		return struct{}{}, errStarting
	})
	c.ping = rpc.Handle(e, rpc.Ping, n.servePing)
	c.silence = rpc.Handle(e, rpc.Silence, n.serveSilence)
	c.revision = rpc.Handle(e, rpc.Revision, n.serveRevision)
	c.notices = rpc.Handle(e, rpc.Notices, n.serveNotices)
	c.approval = rpc.Handle(e, rpc.Approval, n.serveApproval)
	c.settings = rpc.Handle(e, rpc.Settings, func(context.Context, struct{}) (map[string]string, error) {
		return meta.InheritableSettings(n.options.Settings), nil
	})
	c.tokens = rpc.Handle(e, rpc.Tokens, n.serveTokens)
	c.links = rpc.Handle(e, rpc.Links, func(context.Context, struct{}) ([]int32, error) { return n.linked(), nil })
	rpc.Handle(e, rpc.History, n.serveHistory)
}

// Peers returns the endpoint for methods that a node serves with or without a broker.
func (n *Node) Peers() *rpc.Endpoint { return &n.calls.endpoint }

// Call sends a request to another node's Services.Call. It implements rpc.Endpoint.Send.
func (n *Node) Call(ctx context.Context, node int32, method string, request []byte) ([]byte, error) {
	response, err := n.caller.Call(ctx, node, method, request)
	if !rpc.Rejected(err) {
		return response, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// The node has just responded, so the last handshake was with the process that runs now.
	if level, known := n.levels[node]; known && !rpc.Supported(method, level) {
		return nil, fmt.Errorf("calling node %d: %w", node, rpc.ErrUnsupported)
	}
	return nil, err
}

func (n *Node) serveCall(ctx context.Context, from int32, method string, request []byte) ([]byte, error) {
	if n.calls.endpoint.Handles(method) {
		return n.calls.endpoint.Serve(ctx, from, method, request)
	}
	if services := n.services.Load(); services != nil {
		return services.Call(ctx, from, method, request)
	}
	return nil, errStarting
}
