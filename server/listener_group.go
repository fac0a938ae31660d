package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"ringlog/net/stream"
)

// listenerGroup presents all client listeners as one. It is never empty, and its members share
// their metrics.
type listenerGroup []listener

func (g listenerGroup) Addr() net.Addr           { return g[0].Addr() }
func (g listenerGroup) Metrics() *stream.Metrics { return g[0].Metrics().Collect() }

func (g listenerGroup) SetLimits(connectionsMax, perAddressMax int) {
	for _, l := range g {
		l.SetLimits(connectionsMax, perAddressMax)
	}
}

func (g listenerGroup) Disconnect() {
	for _, l := range g {
		l.Disconnect()
	}
}

func (g listenerGroup) Shutdown(ctx context.Context) error {
	errs := make([]error, len(g))
	var stopping sync.WaitGroup
	for i, l := range g {
		stopping.Go(func() { errs[i] = l.Shutdown(ctx) })
	}
	stopping.Wait()
	return errors.Join(errs...)
}

func (s *Server) warnIfExposed(e *listenerConfig, l listener) {
	if isExposed(l.Addr()) && e.protocol == "SASL_PLAINTEXT" {
		s.config.Logger.Warn("the listener sends credentials and records to other machines unencrypted", "address", l.Addr().String())
	}
	if isExposed(l.Addr()) && e.protocol == plaintext {
		s.config.Logger.Warn("the listener is open to other machines, without encryption or authentication", "address", l.Addr().String())
	}
}

// probePort checks before recovery that every listener can bind, and replaces port 0 with a free
// port, because ports are registered in the metadata before the listeners start. Startup still
// fails if another process takes a port in between.
func (s *Server) probePort(ctx context.Context) error {
	var config net.ListenConfig
	for _, e := range s.config.listeners {
		socket, err := config.Listen(ctx, "tcp", e.listen.String())
		if err != nil {
			return fmt.Errorf("server: %w", err)
		}
		defer socket.Close() // held until all are probed, so that no port is chosen twice
		e.listen.port = uint16(socket.Addr().(*net.TCPAddr).Port)
	}
	return nil
}
