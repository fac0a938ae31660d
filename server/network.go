package server

import (
	"context"
	"fmt"
	"net"

	"ringlog/net/loop"
	"ringlog/net/stream"
)

// listener is what serves clients: net/loop or net/stream.
type listener interface {
	Addr() net.Addr
	Metrics() *stream.Metrics
	SetLimits(connectionsMax, perAddressMax int)
	Shutdown(ctx context.Context) error
}

// defaultNetworkEngine is event loops where there are any.
var defaultNetworkEngine = func() string {
	if loop.Supported {
		return NetworkLoop
	}
	return NetworkStream
}()

// checkNetwork says what is wrong with the choice of who serves clients.
func (c *Config) checkNetwork() error {
	switch {
	case c.NetworkEngine != NetworkLoop && c.NetworkEngine != NetworkStream:
		return fmt.Errorf("%s: %q is not %s or %s", networkEngineSetting, c.NetworkEngine, NetworkLoop, NetworkStream)
	case c.NetworkEngine == NetworkLoop && !loop.Supported:
		return fmt.Errorf("%s: %s is not supported on this platform, use %s", networkEngineSetting, NetworkLoop, NetworkStream)
	case c.NetworkLoops < 1 || c.NetworkLoops > loop.LoopCountMax:
		return fmt.Errorf("%s: %d is not between 1 and %d", networkLoopsSetting, c.NetworkLoops, loop.LoopCountMax)
	}
	return nil
}

// The engines that the startup log names, besides NetworkStream.
const (
	networkGnet   = "gnet"
	networkHosted = "hosted"
	networkPinned = "pinned"
)

// chooseNetwork returns the engine for a listener and the reason for it.
func (c *Config) chooseNetwork(shardCanHost bool) (engine, reason string) {
	pinned, _, _ := parseAffinity(c.CPUAffinity)
	switch {
	case c.NetworkEngine == NetworkStream:
		return NetworkStream, "selected by " + networkEngineSetting
	case shardCanHost:
		return networkHosted, "the shards are on one disk with io_uring"
	case pinned:
		return networkPinned, "selected by " + affinitySetting
	case len(c.Directories()) > 1:
		return networkGnet, "there are several disks"
	}
	return networkGnet, "the disk backend cannot run event loops"
}

// listen begins to serve clients at addr.
func (s *Server) listen(ctx context.Context, addr string, options stream.Options) (l listener, err error) {
	engine, reason := s.config.chooseNetwork(s.engine.CanWatch())
	var cpus []int
	if s.placement != nil {
		cpus = s.placement.Loops
	}
	switch engine {
	case networkHosted:
		l, err = loop.Listen(ctx, addr, loop.Options{Options: options, LoopCount: s.config.NetworkLoops, Host: s.engine, CPUs: cpus})
	case networkGnet, networkPinned:
		l, err = loop.Listen(ctx, addr, loop.Options{Options: options, LoopCount: s.config.NetworkLoops, CPUs: cpus})
	default:
		l, err = stream.Listen(ctx, addr, options)
	}
	if err != nil {
		return nil, err // not l, which holds a nil pointer
	}
	s.config.Logger.Info("network", "engine", engine, "reason", reason, "address", l.Addr().String())
	return l, nil
}

// busyThreads is how many threads the broker keeps busy by itself: those that are locked
// to shards, and the event loops, which wait in system calls of their own.
func (c *Config) busyThreads() int {
	threads := c.Shards
	if c.NetworkEngine == NetworkLoop {
		threads += c.NetworkLoops
		if c.nativeEnabled() {
			threads += c.NetworkLoops
		}
	}
	return threads
}
