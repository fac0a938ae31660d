// Package rpc makes typed calls between the nodes of a cluster.
//
// The method table has every call. The package that owns a method binds it to a handler with Handle, and calls it on any
// node through the Stub that Handle returns. A node trusts its peers: the caller has authorized the request.
//
// This package is implementation, and can change in any release.
package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

// Errors of a call. After ErrFenced, as after a connection error, the request may have been carried out.
var (
	errNoBroker    = errors.New("no such broker in the cluster")
	ErrFenced      = errors.New("the broker is fenced")
	ErrUnsupported = errors.New("the node runs an older release; finish the upgrade")
	ErrStarting    = errors.New("the broker is starting")
)

// Endpoint is one node's end of all calls. It is safe for concurrent use.
type Endpoint struct {
	NodeID int32
	// Send passes a request to another node's Serve, and returns its error as a peer.Rejection or ErrUnsupported. It is nil
	// on a standalone broker.
	Send func(ctx context.Context, node int32, method string, body []byte) ([]byte, error)
	// WatchImage returns the metadata and a channel that is closed when it is replaced. Methods for any node do not need it.
	WatchImage func() (*meta.Image, <-chan struct{})

	handlers sync.Map // method name to handler
}

type handler func(context.Context, []byte) ([]byte, error)

// Stub calls a method with requests of type Q and responses of type R. Both travel as JSON unless they implement Body.
//
// It has no methods, because every package that can reach a Broker would compile them again for each pair of types.
type Stub[Q, R any] struct {
	// Call runs the method on a node, which may be this one. It fails as soon as another broker is fenced, so that a lost
	// host cannot hold up the caller after its successor is elected.
	Call func(ctx context.Context, node int32, request Q) (R, error)
	// CallEach sends one request to all the nodes, as Each does.
	CallEach func(ctx context.Context, nodes []int32, request Q) (map[int32]R, map[int32]error)
}

// Remote returns a stub for calls to other nodes only.
func Remote[Q, R any](e *Endpoint, m *Method) Stub[Q, R] { return newStub[Q, R](e, m, nil) }

// Handle makes serve the method's handler on this node.
func Handle[Q, R any](e *Endpoint, m *Method, serve func(context.Context, Q) (R, error)) Stub[Q, R] {
	e.handlers.Store(m.Name, handler(func(ctx context.Context, body []byte) ([]byte, error) {
		ctx, cancel := m.bound(ctx)
		defer cancel()
		request, err := decode[Q](body)
		if err != nil {
			return nil, err
		}
		response, err := serve(ctx, request)
		if err != nil {
			return nil, err
		}
		return encode(&response)
	}))
	return newStub(e, m, serve)
}

// Handles reports whether the method has a handler here.
func (e *Endpoint) Handles(method string) bool {
	_, ok := e.handlers.Load(method)
	return ok
}

type callerKey struct{}

// Caller returns the node that sent the request of a handler's context, or false for a local call.
func Caller(ctx context.Context) (node int32, remote bool) {
	node, remote = ctx.Value(callerKey{}).(int32)
	return node, remote
}

// Serve responds to another node's request.
func (e *Endpoint) Serve(ctx context.Context, from int32, method string, body []byte) ([]byte, error) {
	if serve, ok := e.handlers.Load(method); ok {
		return serve.(handler)(context.WithValue(ctx, callerKey{}, from), body)
	}
	if methods[method] != nil {
		return nil, ErrStarting
	}
	return nil, fmt.Errorf("unknown peer method %.64q from node %d", method, from)
}

func newStub[Q, R any](e *Endpoint, m *Method, serve func(context.Context, Q) (R, error)) Stub[Q, R] {
	call := func(ctx context.Context, node int32, request Q) (response R, err error) {
		ctx, cancel := m.bound(ctx)
		defer cancel()
		if node == e.NodeID && serve != nil {
			return serve(ctx, request)
		}
		body, err := encode(&request)
		if err == nil {
			body, err = e.send(ctx, node, m, body)
		}
		if err != nil {
			return response, err
		}
		return decode[R](body)
	}
	return Stub[Q, R]{call, func(ctx context.Context, nodes []int32, request Q) (map[int32]R, map[int32]error) {
		return Each(nodes, func(node int32) (R, error) { return call(ctx, node, request) })
	}}
}

// Each calls the nodes concurrently. Every node is in one of the results.
func Each[R any](nodes []int32, call func(node int32) (R, error)) (responses map[int32]R, failures map[int32]error) {
	var calls sync.WaitGroup
	var mu sync.Mutex
	responses, failures = make(map[int32]R, len(nodes)), map[int32]error{}
	for _, node := range nodes {
		calls.Go(func() {
			response, err := call(node)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures[node] = err
			} else {
				responses[node] = response
			}
		})
	}
	calls.Wait()
	return responses, failures
}

// Rejected reports whether err is the other node's response.
func Rejected(err error) bool { return errors.As(err, new(peer.Rejection)) }

func (e *Endpoint) send(ctx context.Context, node int32, m *Method, request []byte) ([]byte, error) {
	if e.Send == nil {
		return nil, fmt.Errorf("calling node %d: %w", node, errNoBroker)
	}
	if m.flags&anyNode == 0 {
		replaced, err := e.checkBroker(node)
		if err != nil {
			return nil, err
		}
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		go e.cancelWhenFenced(ctx, node, replaced, cancel)
	}
	response, err := e.Send(ctx, node, m.Name, request)
	if err != nil && m.flags&readOnly != 0 && ctx.Err() == nil && !Rejected(err) && !errors.Is(err, ErrUnsupported) {
		response, err = e.Send(ctx, node, m.Name, request)
	}
	if cause := context.Cause(ctx); err != nil && (errors.Is(cause, ErrFenced) || errors.Is(cause, errNoBroker)) {
		err = cause
	}
	return response, err
}

// checkBroker returns an error unless node is an unfenced broker. The result holds until replaced is closed.
func (e *Endpoint) checkBroker(node int32) (replaced <-chan struct{}, err error) {
	image, replaced := e.WatchImage()
	if b, ok := image.Broker(node); !ok {
		return nil, fmt.Errorf("calling node %d: %w", node, errNoBroker)
	} else if b.Fenced {
		return nil, fmt.Errorf("calling node %d: %w", node, ErrFenced)
	}
	return replaced, nil
}

func (e *Endpoint) cancelWhenFenced(ctx context.Context, node int32, replaced <-chan struct{}, cancel context.CancelCauseFunc) {
	var err error
	for err == nil {
		select {
		case <-replaced:
			replaced, err = e.checkBroker(node)
		case <-ctx.Done():
			return
		}
	}
	cancel(err)
}

func (m *Method) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	if m.Timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, m.Timeout)
}

// Body is implemented by pointers to requests and responses that are not plain JSON.
type Body interface {
	EncodeBody() ([]byte, error)
	DecodeBody([]byte) error
}

// Raw is a body that is sent as it is.
type Raw []byte

// EncodeBody implements Body.
func (r *Raw) EncodeBody() ([]byte, error) { return *r, nil }

// DecodeBody implements Body.
func (r *Raw) DecodeBody(body []byte) error { *r = body; return nil }

func encode[T any](value *T) ([]byte, error) {
	if body, ok := any(value).(Body); ok {
		return body.EncodeBody()
	}
	return json.Marshal(*value)
}

func decode[T any](data []byte) (value T, err error) {
	if body, ok := any(&value).(Body); ok {
		err = body.DecodeBody(data)
	} else {
		err = json.Unmarshal(data, &value)
	}
	if err != nil {
		var none T
		return none, err
	}
	return value, nil
}
