package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"ringlog/buffer"
	"ringlog/cluster/rpc"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/pacing"
)

var errRelayPanicked = errors.New("internal error; see the broker's log")

// RelayOptions name the frontend that serves the requests of a Relay.
type RelayOptions struct {
	Authority  *security.Authority
	Frames     *buffer.Pool
	NewSession func(frontend.Conn) frontend.Session
}

// relayRequest has one frame in place of batches. Below level 3, release 0.8.0 probes with an empty one.
type relayRequest = message[security.Delegation]

// Relay passes one request frame to the frontend of a broker, which authorizes, charges and audits it as if the caller
// had connected there. It returns the response frame.
type Relay = func(ctx context.Context, node int32, frame []byte) ([]byte, error)

// Run gives a Relay to work that can outlast its request. The context ends with the timeout, at the first request after
// the caller's login has ended, or at shutdown, which waits for the work.
func (o *Operator) Run(ctx context.Context, timeout time.Duration, work func(context.Context, Relay) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	relay := func(ctx context.Context, node int32, frame []byte) ([]byte, error) {
		if err := o.caller.CheckLogin(); err != nil {
			stop(err)
			return nil, err
		}
		return o.g.calls.relay.Call(ctx, node, relayRequest{Body: o.caller.Delegation(), batches: [][]byte{frame}})
	}
	return o.g.runUntilDrained(ctx, timeout, func(ctx context.Context) error {
		err := work(ctx, relay)
		if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(err, cause) {
			return fmt.Errorf("%w: %w", cause, err)
		}
		return err
	})
}

func (g *Gateway) runUntilDrained(ctx context.Context, timeout time.Duration, work func(context.Context) error) error {
	return g.run(ctx, timeout, func(ctx context.Context) error {
		ctx, cancel := g.untilDrained(ctx)
		defer cancel()
		return work(ctx)
	})
}

// onlyDescribes reports whether a read-only caller may send a frame. Without ACLs the frontend checks few requests.
func onlyDescribes(frame []byte) bool {
	const keyAt = 4
	const metadata, apiVersions, describeConfigs, describeLogDirs, listReassignments, describeQuorum, describeCluster = 3, 18, 32, 35, 46, 55, 60
	allowed := []uint16{metadata, apiVersions, describeConfigs, describeLogDirs, listReassignments, describeQuorum, describeCluster}
	return len(frame) >= keyAt+2 && slices.Contains(allowed, binary.BigEndian.Uint16(frame[keyAt:]))
}

func (g *Gateway) serveRelay(ctx context.Context, request relayRequest) (response rpc.Raw, err error) {
	data := slices.Concat(request.batches...)
	if len(data) == 0 {
		return nil, nil
	}
	if request.Body.ReadOnly && !onlyDescribes(data) {
		return nil, security.ErrReadOnly
	}
	defer func() {
		if cause := recover(); cause != nil {
			g.panicked("relay", cause)
			response, err = nil, errRelayPanicked
		}
	}()
	err = g.runUntilDrained(ctx, rpc.GatewayRelay.Timeout, func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		conn := &relayConn{from: request.Body.Address, cancel: cancel, response: make(chan []byte, 1)}
		conn.user = g.Relay.Authority.Delegated(request.Body, conn)
		session := g.Relay.NewSession(conn)
		defer session.Closed(net.ErrClosed)
		frame, err := g.Relay.Frames.Get(ctx, len(data))
		if err != nil {
			return err
		}
		copy(frame.Bytes(), data)
		if err := session.Receive(frame, frame.Bytes()[:len(data)]); err != nil {
			return err
		}
		if response, err = conn.await(ctx); err != nil {
			return err
		}
		pacing.Sleep(ctx, conn.user.Throttle()) // no connection remains to be muted, so a quota delays the response
		return nil
	})
	return response, err
}
