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
	Disconnect()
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
	case c.NetworkEngine != NetworkLoop && c.NetworkEngine != NetworkGnet && c.NetworkEngine != NetworkStream:
		return fmt.Errorf("%s: %q is not %s, %s or %s", networkEngineSetting, c.NetworkEngine, NetworkLoop, NetworkGnet, NetworkStream)
	case c.NetworkEngine != NetworkStream && !loop.Supported:
		return fmt.Errorf("%s: %s is not supported on this platform, use %s", networkEngineSetting, c.NetworkEngine, NetworkStream)
	case c.NetworkLoops < 1 || c.NetworkLoops > loop.LoopCountMax:
		return fmt.Errorf("%s: %d is not between 1 and %d", networkLoopsSetting, c.NetworkLoops, loop.LoopCountMax)
	}
	return nil
}

// The engines that the startup log names, besides NetworkGnet and NetworkStream.
const (
	networkHosted = "hosted"
	networkPinned = "pinned"
)

// chooseNetwork returns the engine for a listener and the reason for it.
func (c *Config) chooseNetwork(shardCanHost bool) (engine, reason string) {
	pinned, _, _ := parseAffinity(c.CPUAffinity)
	switch {
	case c.NetworkEngine == NetworkGnet && pinned:
		return NetworkGnet, "selected by " + networkEngineSetting + ", so " + affinitySetting + " pins only the shards"
	case c.NetworkEngine != NetworkLoop:
		return c.NetworkEngine, "selected by " + networkEngineSetting
	case shardCanHost:
		return networkHosted, "the shards are on one disk with io_uring"
	case pinned:
		return networkPinned, "selected by " + affinitySetting
	case len(c.Directories()) > 1:
		return NetworkGnet, "there are several disks"
	}
	return NetworkGnet, "the disk backend cannot run event loops"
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
	case NetworkGnet:
		l, err = loop.Listen(ctx, addr, loop.Options{Options: options, LoopCount: s.config.NetworkLoops})
	case networkPinned:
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
	if c.NetworkEngine != NetworkStream {
		threads += c.NetworkLoops
		if c.nativeEnabled() {
			threads += c.NetworkLoops
		}
	}
	return threads
}
