package loop

import (
	"context"

	"ringlog/net/stream"
)

// ListenWithSocketBell is Listen on gnet with the wake-up that macOS and FreeBSD use.
func ListenWithSocketBell(ctx context.Context, addr string, options Options) (*Listener, error) {
	options.ensureDefaults()
	loops, err := startGnet(options.LoopCount, options.Logger, newSocketBell)
	if err != nil {
		return nil, err
	}
	options.Loops = loops
	connections, err := stream.Listen(ctx, addr, options.Options)
	return &Listener{connections: connections, loops: loops}, err
}
