package server

import "context"

// Crash ends the node as kill -9 would, for tests that run it in their own process. Clients and peers see their
// connections close, without a handover or a last response. Logs are not flushed, and the next startup finds no mark of
// a clean shutdown. What the node has written to files stays, so this is not a power loss.
//
// Crash then frees the node's memory, files and ports as Shutdown does, within the same bounds.
func (s *Server) Crash(ctx context.Context) error {
	s.crashed.Store(true)
	return s.Shutdown(ctx)
}

// halt is the first step of a crash. The later steps of the shutdown then reach no client, no peer and no log.
// The connections go first, because clients and peers would otherwise receive the errors of a stopped engine.
func (s *Server) halt(ctx context.Context) error {
	if s.listener != nil {
		s.listener.Disconnect()
	}
	if s.cluster != nil {
		s.cluster.Close()
	}
	if s.engine == nil {
		return nil
	}
	return s.engine.Halt(context.WithoutCancel(ctx)) // its bound is that of stopInTime
}
