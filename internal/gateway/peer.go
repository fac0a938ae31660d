package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ringlog/extension"
	"ringlog/meta"
)

const (
	methodPrefix    = "gateway."
	methodProbe     = methodPrefix + "probe"
	methodAppend    = methodPrefix + "append"
	methodFetch     = methodPrefix + "fetch"
	methodCommit    = methodPrefix + "commit"
	methodCommitted = methodPrefix + "committed"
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

func (m message[T]) encode() ([]byte, error) {
	line, err := json.Marshal(m)
	return slices.Concat(append([][]byte{line, {'\n'}}, m.batches...)...), err
}

func decode[T any](data []byte) (m message[T], err error) {
	line, rest, _ := bytes.Cut(data, []byte{'\n'})
	m.batches = [][]byte{rest}
	err = json.Unmarshal(line, &m)
	return m, err
}

// handler carries out a request on the node that leads the partition or coordinates the group.
type handler[Q, R any] func(context.Context, message[Q]) (message[R], error)

// call runs serve on node, which may be this one.
func call[Q, R any](ctx context.Context, g *Gateway, node int32, method string, request message[Q], serve handler[Q, R]) (response message[R], err error) {
	if node == g.Broker.NodeID() {
		return serve(ctx, request)
	}
	return forward[Q, R](ctx, g, node, g.forwarding.to(node).calls, method, request)
}

// forward calls another node. It waits for one of limit's slots, unless limit is nil.
func forward[Q, R any](ctx context.Context, g *Gateway, node int32, limit slots, method string, request message[Q]) (response message[R], err error) {
	if node == meta.NoLeader || g.Call == nil {
		return response, fail(extension.ErrUnavailable, "the partition has no leader")
	}
	body, err := request.encode()
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go g.cancelWhenFenced(ctx, node, cancel)
	if limit != nil {
		if err := limit.take(ctx); err != nil {
			return response, fail(extension.ErrUnavailable, "waiting to forward to broker %d: %v", node, err)
		}
		defer limit.give()
	}
	switch body, err = g.Call(ctx, node, method, body); {
	case err != nil && strings.Contains(err.Error(), "unknown peer method"):
		return response, fail(codeFinal, "broker %d runs a release that takes no forwarded requests: finish the upgrade", node)
	case err != nil:
		return response, fail(extension.ErrUnavailable, "forwarding to broker %d: %v", node, err)
	}
	if response, err = decode[R](body); err == nil && response.Err != nil {
		err = response.Err
	}
	return response, err
}

// cancelWhenFenced keeps a call to a lost host from outlasting the election of its successor.
func (g *Gateway) cancelWhenFenced(ctx context.Context, node int32, cancel context.CancelFunc) {
	for {
		image, replaced := g.Broker.WatchImage()
		if b, ok := image.Broker(node); !ok || b.Fenced {
			cancel()
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return
		}
	}
}

// Serves reports whether a peer call is for ServePeerCall.
func Serves(method string) bool { return strings.HasPrefix(method, methodPrefix) }

// ServePeerCall handles a request that another node has authorized.
func (g *Gateway) ServePeerCall(ctx context.Context, method string, body []byte) (response []byte, err error) {
	err = g.run(ctx, operationTimeout, func(ctx context.Context) (err error) {
		switch method {
		case methodProbe:
			response, err = servePeer(ctx, body, serveProbe)
		case methodAppend:
			response, err = servePeer(ctx, body, g.serveAppend)
		case methodFetch:
			ctx, cancel := g.untilDrained(ctx)
			defer cancel()
			response, err = servePeer(ctx, body, g.serveFetch)
		case methodCommit:
			response, err = servePeer(ctx, body, g.serveCommit)
		case methodCommitted:
			response, err = servePeer(ctx, body, g.serveCommitted)
		default:
			err = fmt.Errorf("gateway: unknown peer method %q", method)
		}
		return err
	})
	return response, err
}

// serveProbe shows that this node takes forwarded requests.
func serveProbe(_ context.Context, request message[struct{}]) (message[struct{}], error) {
	return request, nil
}

func servePeer[Q, R any](ctx context.Context, body []byte, serve handler[Q, R]) ([]byte, error) {
	request, err := decode[Q](body)
	var response message[R]
	if err == nil {
		response, err = serve(ctx, request)
	}
	response.Err = translate(err)
	return response.encode()
}
