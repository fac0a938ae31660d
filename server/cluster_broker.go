package server

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"

	"ringlog/broker"
	"ringlog/internal/cluster"
	"ringlog/raftctl"
)

const replicationChannel = "replication"

// withCluster connects a broker to its peers.
func (s *Server) withCluster(options broker.Options) broker.Options {
	options.IsLeftOver = s.leftOver.has
	if s.cluster != nil {
		options.Controller, options.Finalize = s.cluster, s.cluster.Finalize
		options.ReplicationFactorDerived = s.config.Broker["default.replication.factor"] == ""
		options.StoredMetadata, s.stored = s.stored, nil
		options.Cluster = &broker.Cluster{
			Call: s.cluster.Call, LeaseValid: s.cluster.LeaseValid, LeaseGeneration: s.cluster.LeaseGeneration, Doubted: s.doubted.list(), DoubtChanged: s.doubted.set,
			IsForeignDeletion: s.foreign.contains, RetiredLogs: slices.Collect(maps.Values(s.retiredLogs)),
			Dial: func(ctx context.Context, node int32) (net.Conn, error) {
				return s.cluster.Dial(ctx, node, replicationChannel)
			},
		}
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
		Channels:   map[string]func(int32, net.Conn){replicationChannel: s.serveFollower},
		Call:       s.broker.ServePeerCall,
		AwaitIndex: s.broker.AwaitIndex,
		Evacuated:  s.brokerIsEvacuated,
		Stalled:    func() bool { return s.stalledFor() >= stalledAfter },
	})
}

// quorumStatus is the quorum as the broker's clients see it.
func (s *Server) quorumStatus() broker.QuorumStatus {
	status := s.controller.Status()
	var silent []int32
	var pending map[int32]map[string]string
	if s.cluster != nil {
		var probes sync.WaitGroup
		probes.Go(func() { silent = s.cluster.SilentControllers(context.Background()) })
		probes.Go(func() { pending = s.cluster.PendingSettings(context.Background()) })
		status = s.cluster.QuorumStatus()
		probes.Wait()
	}
	return broker.QuorumStatus{LeaderID: status.LeaderID, Term: status.Term, Committed: status.Committed, Applied: s.controller.Image().Index,
		Voters: status.Voters, Matched: status.Matched, Silent: silent, PendingSettings: pending}
}

// metadataStatus is this node's own view of the quorum. It waits for no peer.
func (s *Server) metadataStatus() raftctl.Status {
	if s.cluster != nil && s.started.Load() {
		return s.cluster.Status()
	}
	return s.controller.Status()
}
