package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"ringlog/cluster/rpc"
	"ringlog/extension"
	"ringlog/meta"
)

// topicID is a meta.TopicID, whose own JSON form cannot be decoded.
type topicID = [16]byte

// message is a request or response between nodes. It is sent as one line of JSON, followed by the batches.
type message[T any] struct {
	Body T
	Err  *extension.Error `json:",omitempty"`
	// batches hold whole record batches. A decoded message has them all in one element.
	batches [][]byte
}

// EncodeBody implements rpc.Body.
func (m *message[T]) EncodeBody() ([]byte, error) {
	line, err := json.Marshal(m)
	return slices.Concat(append([][]byte{line, {'\n'}}, m.batches...)...), err
}

// DecodeBody implements rpc.Body.
func (m *message[T]) DecodeBody(data []byte) error {
	line, rest, _ := bytes.Cut(data, []byte{'\n'})
	m.batches = [][]byte{rest}
	return json.Unmarshal(line, m)
}

// peerCalls has the operations that run on the leader of a partition or the coordinator of a group.
type peerCalls struct {
	append            operation[appendRequest, []appendResult]
	fetch             operation[fetchRequest, fetchResult]
	list, trim        operation[offsetRequest, offsetResult]
	join              operation[joinRequest, membership]
	lock              operation[lockRequest, lockResult]
	settle            operation[settleRequest, []*extension.Error]
	deleteGroup       operation[[]byte, struct{}]
	settings          operation[struct{}, []BrokerSetting]
	configure         operation[SettingChange, struct{}]
	commit, committed operation[groupOffsets, groupOffsets]
	reset             rpc.Stub[resetRequest, string]
	relay             rpc.Stub[relayRequest, rpc.Raw]
}

func (c *peerCalls) init(g *Gateway) {
	// Release 0.8.0 sends this before an append until it has seen the level rise from 1.
	handle(g, rpc.GatewayProbe, func(_ context.Context, request message[struct{}]) (message[struct{}], error) { return request, nil })
	c.append = handle(g, rpc.GatewayAppend, g.serveAppend)
	c.fetch = handle(g, rpc.GatewayFetch, g.serveFetch)
	c.list = handle(g, rpc.GatewayList, g.serveList)
	c.trim = handle(g, rpc.GatewayTrim, g.serveTrim)
	c.join = handle(g, rpc.GatewayJoin, g.serveJoin)
	c.lock = handle(g, rpc.GatewayLock, g.serveLock)
	c.settle = handle(g, rpc.GatewaySettle, g.serveSettle)
	c.deleteGroup = handle(g, rpc.GatewayDeleteGroup, g.serveDeleteGroup)
	c.settings = handle(g, rpc.GatewaySettings, g.serveSettings)
	c.configure = handle(g, rpc.GatewayConfigure, g.serveConfigure)
	c.commit = handle(g, rpc.GatewayCommit, g.serveCommit)
	c.committed = handle(g, rpc.GatewayCommitted, g.serveCommitted)
	c.relay = rpc.Handle(g.Broker.Peers(), rpc.GatewayRelay, g.serveRelay)
	c.reset = rpc.Handle(g.Broker.Peers(), rpc.ConsoleCommit, g.serveReset)
}

// operation is a peer method whose response carries its error with an extension.Code.
type operation[Q, R any] struct {
	g     *Gateway
	stub  rpc.Stub[message[Q], message[R]]
	serve func(context.Context, message[Q]) (message[R], error)
}

// handle serves the requests that other nodes have authorized.
func handle[Q, R any](g *Gateway, method *rpc.Method, serve func(context.Context, message[Q]) (message[R], error)) operation[Q, R] {
	return operation[Q, R]{g, rpc.Handle(g.Broker.Peers(), method, func(ctx context.Context, request message[Q]) (response message[R], err error) {
		err = g.run(ctx, operationTimeout, func(ctx context.Context) (err error) {
			if method == rpc.GatewayFetch {
				var cancel context.CancelFunc
				ctx, cancel = g.untilDrained(ctx)
				defer cancel()
			}
			response, err = serve(ctx, request)
			response.Err = translate(err)
			return nil
		})
		return response, err
	}), serve}
}

// call runs the operation on node, which may be this one.
func (o operation[Q, R]) call(ctx context.Context, node int32, request message[Q]) (response message[R], err error) {
	if node == o.g.Broker.NodeID() {
		return o.serve(ctx, request)
	}
	limit := o.g.forwarding.to(node).calls
	if err := limit.take(ctx); err != nil {
		return response, fail(extension.ErrUnavailable, "waiting to forward to broker %d: %v", node, err)
	}
	defer limit.give()
	return o.forward(ctx, node, request)
}

// forward calls another node. The caller holds one of its slots.
func (o operation[Q, R]) forward(ctx context.Context, node int32, request message[Q]) (response message[R], err error) {
	switch response, err = o.stub.Call(ctx, node, request); {
	case node == meta.NoLeader:
		return response, fail(extension.ErrUnavailable, "the partition has no leader")
	case errors.Is(err, rpc.ErrUnsupported):
		return response, fail(codeFinal, "broker %d runs a release that takes no forwarded requests of this kind: finish the upgrade", node)
	case err != nil:
		return response, fail(extension.ErrUnavailable, "forwarding to broker %d: %v", node, err)
	case response.Err != nil:
		return response, response.Err
	}
	return response, nil
}
