package gateway

import (
	"context"
	"net"
	"strings"

	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/net/stream"
)

// In-flight limits of a framed connection. The count bounds how many pipelined writes share a commit. The bytes are
// below the built-in frontends', because requests may wait behind one that never ends.
const (
	inFlightRequestsMax = 1024
	inFlightBytesMax    = 4 << 20
)

// Listener serves an added frontend.
type Listener interface {
	Addr() net.Addr
	Metrics() *stream.Metrics
	SetLimits(connectionsMax, perAddressMax int)
	Disconnect()
	Shutdown(ctx context.Context) error
}

// port is what the connections of one frontend share.
type port struct {
	g     *Gateway
	name  string // in lower case
	guard *security.Listener
}

// Listen serves f at addr with the limits, TLS and metrics of options. It uses no event loop, so a frontend that
// blocks delays only its own connection.
func (g *Gateway) Listen(ctx context.Context, addr string, f extension.Frontend, guard *security.Listener, options stream.Options) (Listener, error) {
	p := port{g, strings.ToLower(f.Name), guard}
	if f.HTTP != nil {
		return p.listenHTTP(ctx, addr, f.HTTP, options)
	}
	options.Protocol, options.NewSender, options.HalfClose = &guardedProtocol{p, f.Protocol}, nil, true
	options.EarlyPush, options.WriteTimeoutByProgress = true, true
	options.InFlightRequestsMax, options.InFlightBytesPerConnectionMax = inFlightRequestsMax, inFlightBytesMax
	options.LoopFrameBytesMax = 0 // the default, since an added frontend may parse slowly
	options.FrameBytesMax, options.OversizedFrames = min(options.FrameBytesMax, stream.FrameBytesMaxOf(options.Pool.LimitBytes())), false
	l, err := stream.Listen(ctx, addr, options)
	if err != nil {
		return nil, err // not l, which holds a nil pointer
	}
	return l, nil
}
