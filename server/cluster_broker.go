package server

import (
	"ringlog/broker"
	"ringlog/internal/cluster"
)

// withCluster connects a broker to its peers.
func (s *Server) withCluster(options broker.Options) broker.Options {
	if s.cluster != nil {
		options.Controller = s.cluster
	}
	return options
}

// servePeers connects the peers to the broker.
func (s *Server) servePeers() {
	if s.cluster == nil {
		return
	}
	stalledAfter := s.config.millis("broker.session.timeout.ms")
	s.cluster.Serve(cluster.Services{
		AwaitIndex: s.broker.AwaitIndex,
		Stalled:    func() bool { return s.engine.Metrics().OldestOperation >= stalledAfter },
	})
}

// quorumStatus is the quorum as the broker's clients see it.
func (s *Server) quorumStatus() broker.QuorumStatus {
	status := s.controller.Status()
	if s.cluster != nil {
		status = s.cluster.QuorumStatus()
	}
	return broker.QuorumStatus{LeaderID: status.LeaderID, Term: status.Term, Committed: status.Committed, Applied: s.controller.Image().Index,
		Voters: status.Voters, Matched: status.Matched}
}
