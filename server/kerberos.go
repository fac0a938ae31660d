package server

import (
	"context"
	"path/filepath"
	"time"

	"ringlog/internal/cluster"
	"ringlog/internal/security/kerberos"
	"ringlog/meta"
)

const (
	kerberosReplayName = "kerberos.replay"
	kerberosStateName  = kerberosReplayName + kerberos.StateSuffix
)

// openReplays also gives a cache to a node without GSSAPI, which votes on the logins of other brokers.
func (s *Server) openReplays() error {
	c, path := s.config, filepath.Join(s.config.DataDir, kerberosReplayName)
	if s.replays = c.authority.Replays; s.replays != nil {
		s.replays.Strict, s.replays.LastRun = c.exposesKerberosLogins(), s.lastRun()
		if c.peering != nil {
			s.replays.Confirm = func(login kerberos.Login, isNew bool) error { return s.loginCluster.Load().ConfirmLogin(login, isNew) }
		} else { // an older release would not pass the records on to nodes that join
			s.replays.Ready = func() error { return s.controller.Image().RequireFeature(meta.FeatureKerberosReplays) }
		}
		if err := s.replays.Open(path, time.Now()); err != nil {
			return err
		}
	} else if c.peering != nil {
		s.replays = &kerberos.ReplayCache{LastRun: s.lastRun()}
		s.replays.OpenOnDemand(path, time.Now())
	}
	if s.rejoining || s.startsOnRestoredMetadata() || s.identity.replacement != "" && !s.identity.formatted {
		return s.markReplaysLost()
	}
	return nil
}

// lastRun returns kerberos.ReplayCache.LastRun. A dedicated controller records no time.
func (s *Server) lastRun() time.Time {
	if record := s.expiry.record.Load(); record != nil {
		return time.UnixMilli(record.Millis).Add(recordInterval)
	}
	return time.Time{}
}

// watchReplays runs from the end of startup until shutdown.
func (s *Server) watchReplays() {
	for s.replays != nil {
		if err := s.replays.History(time.Now()).CheckClock(time.Now()); err != nil {
			s.config.Logger.Warn("this node may not confirm Kerberos logins without mutual authentication", "error", err)
		}
		select {
		case <-s.stopping:
			return
		case <-time.After(kerberos.LossWait):
		}
		if err := s.writeMetadataFile(func(string) error { return s.replays.EndWait(time.Now()) }); err != nil {
			s.config.Logger.Warn("cannot update the state of the Kerberos replay cache", "error", err)
		}
	}
}

// shareReplays must run before the metadata is stored, after which a replacement looks like any other node.
func (s *Server) shareReplays(context.Context) error {
	s.loginCluster.Store(s.cluster)
	if s.joined != nil && s.replays != nil {
		image, err := meta.DecodeImage(s.joined.Image)
		if err != nil {
			return err
		}
		if err := s.replays.MarkJoined(time.Now(), s.cluster.InheritedLogins()); err != nil {
			return err
		}
		if _, known := image.Node(s.config.nodeID); known {
			return s.markReplaysLost()
		}
	}
	if s.startsAfterRecovery() {
		return s.markReplaysLost()
	}
	return nil
}

// startsAfterRecovery relies on a recovery erasing the peer addresses.
func (s *Server) startsAfterRecovery() bool {
	if s.stored == nil {
		return false
	}
	self, known := s.stored.Member(s.config.nodeID)
	return known && self.PeerAddress == ""
}

// mayLackLogins reports whether the quorum is behind a node's committed metadata, or was recovered without it.
func mayLackLogins(quorum, committed *meta.Image) bool {
	return quorum.Index < committed.Index || quorum.Generation() != committed.Generation()
}

// rollbackWatcher returns a handler for conflict reports, which reveal a rollback that only another node can see. Each
// state of a node's metadata counts once, so that repeated reports do not keep logins paused. Replaced metadata does not
// count: it is from a feature level at which a cluster accepts no such logins, and its node may only have been away.
func (s *Server) rollbackWatcher(atStartup []cluster.ConflictReport) func([]cluster.ConflictReport) {
	type evidence struct {
		node  int32
		index uint64
	}
	handled := map[evidence]bool{}
	hasNew := func(reports []cluster.ConflictReport) (found bool) {
		for _, report := range reports {
			if key := (evidence{report.NodeID, report.Index}); !report.Replaced && !handled[key] {
				handled[key], found = true, true
			}
		}
		return found
	}
	hasNew(atStartup)
	return func(reports []cluster.ConflictReport) {
		if hasNew(reports) && s.replays != nil {
			if err := s.replays.MarkRolledBack(time.Now()); err != nil { // watchReplays tries again
				s.config.Logger.Warn("cannot record that the Kerberos replay cache may be incomplete", "error", err)
			}
		}
	}
}

func (s *Server) warnOfKerberosLevel(context.Context) error {
	if s.config.authority.Replays == nil {
		return nil
	}
	if err := s.broker.Image().RequireFeature(meta.FeatureKerberosReplays); err != nil {
		s.config.Logger.Warn("rejecting Kerberos logins without mutual authentication (Java's default) until the upgrade is finalized", "error", err)
	}
	return nil
}

// markReplaysLost stops startup on failure, because the next startup would have no evidence of the loss.
func (s *Server) markReplaysLost() error {
	if s.replays == nil {
		return nil
	}
	return s.replays.MarkLost()
}

func (s *Server) voteOnLogin(login kerberos.Login) (isNew bool, err error) {
	if s.metadataGone() { // an empty mount point would pass for the first use of Kerberos
		return false, ErrDirectoryGone
	}
	return s.replays.Vote(login)
}
