package server

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"ringlog/broker"
	"ringlog/cluster"
	"ringlog/internal/base/pacing"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

const replicationChannel = "replication"

// withCluster connects a broker to its peers.
func (s *Server) withCluster(options broker.Options) broker.Options {
	options.IsLeftOver = s.metadata.leftOver.has
	if s.cluster != nil {
		options.Controller, options.Finalize = s.cluster, s.cluster.Finalize
		options.ReplicationFactorDerived = s.config.Broker["default.replication.factor"] == ""
		options.StoredMetadata, s.found.stored = s.found.stored, nil
		options.Cluster = &broker.Cluster{
			Call: s.cluster.Call, LeaseValid: s.cluster.LeaseValid, LeaseGeneration: s.cluster.LeaseGeneration, Doubted: s.metadata.doubted.list(), DoubtChanged: s.metadata.doubted.set,
			IsForeignDeletion: s.metadata.foreign.contains, RetiredLogs: slices.Collect(maps.Values(s.found.retiredLogs)),
			ConfirmedImage: s.cluster.ConfirmedImage, Currency: s.cluster,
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
		Stalled:    func() bool { return s.disks.stalledFor() >= stalledAfter },
	})
}

// quorumStatus is the quorum as the broker's clients see it.
func (s *Server) quorumStatus() broker.QuorumStatus {
	status := s.controller.Status()
	var silent []int32
	if s.cluster != nil {
		var probes sync.WaitGroup
		probes.Go(func() { silent = s.cluster.SilentControllers(context.Background()) })
		status = s.cluster.QuorumStatus()
		probes.Wait()
	}
	return broker.QuorumStatus{LeaderID: status.LeaderID, Term: status.Term, Committed: status.Committed, Applied: s.controller.Image().Index,
		Voters: status.Voters, Matched: status.Matched, Silent: silent}
}

// metadataStatus is this node's own view of the quorum. It waits for no peer.
func (s *Server) metadataStatus() raftctl.Status {
	if s.cluster != nil && s.started.Load() {
		return s.cluster.Status()
	}
	return s.controller.Status()
}

// metadataWorks reports whether a reopened disk could be admitted now.
func (s *Server) metadataWorks() bool {
	return s.controller.Err() == nil && s.metadataStatus().LeaderID >= 0
}

const uncomparedInterval = time.Second

// vouchForLogs lets this broker's replicas justify the replacement of another node's directory, once they are compared.
func (s *Server) vouchForLogs() {
	if !s.found.uncompared {
		if s.cluster != nil {
			s.cluster.VouchForLogs()
		}
		return
	}
	ctx := s.untilStopping()
	s.background.Go(func() {
		for hasCorruptLogs(s.engine) || !s.cluster.ReplicasCompared(ctx) {
			if pacing.Sleep(ctx, uncomparedInterval) != nil {
				return
			}
		}
		_ = s.lock.Remove(nodedir.UncomparedLogs) // otherwise the next run checks again
		s.cluster.VouchForLogs()
	})
}
