package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"ringlog/cluster"
	"ringlog/cluster/controller"
	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

const joinTimeoutSetting = "initial.broker.registration.timeout.ms"

var errNeedsPeers = errors.New("server: the data directory belongs to a cluster: start the broker with its peers and peer-addr settings")

// readStoredMetadata finds out what metadata the directory has. openController reports errors.
func (s *Server) readStoredMetadata(context.Context) error {
	c := s.config
	if s.found.empty = s.hasNoMetadata(); s.found.empty || c.peering == nil {
		return nil
	}
	stored, err := raftctl.ReadSurvivor(c.DataDir, c.nodeID, s.identity.clusterID)
	if s.found.storedLost = unreadable(err); err == nil {
		s.found.stored, s.found.storedCommitted, s.found.storedTerm = stored.Image, stored.Committed, stored.LastTerm
	}
	return nil
}

func (s *Server) hasNoMetadata() bool {
	_, err := os.Stat(raftctl.Path(s.config.DataDir))
	return !s.identity.formatted && errors.Is(err, fs.ErrNotExist)
}

// findCluster settles which cluster the data directory belongs to, before anything else is written to it.
func (s *Server) findCluster(ctx context.Context) error {
	dir := s.config.DataDir
	if !s.found.empty {
		return s.explainOtherCluster(s.verifyCluster(ctx))
	}
	if s.identity.resetFrom != 0 {
		return s.findClusterAfterReset(ctx)
	}
	replaced := s.identity.replacement != ""
	if replaced && s.found.keptFrom == "" {
		return fmt.Errorf("%w: %s replaces a lost metadata directory, but none of the node's other disks is there; mount them, or empty it if they are lost too", errNotOurs, dir)
	}
	if err := s.discoverCluster(ctx); err != nil {
		if s.identity.level == 0 && (s.disks.labelled || os.Remove(filepath.Join(dir, nodedir.Logs)) == nil) { // leave the directory empty, for any node id
			_ = os.Remove(filepath.Join(dir, nodedir.Properties))
		}
		return err
	}
	id := cmp.Or(s.config.Cluster.ID, s.identity.clusterID)
	if s.found.joined != nil {
		id = s.found.joined.ClusterID
		if err := s.resumeMembership(); err != nil {
			return err
		}
	} else if err := s.checkFounding(); err != nil {
		return err
	}
	if replaced {
		if err := s.metadata.noteLostMetadata(); err != nil {
			return err
		}
		s.identity.level = meta.FeatureDisks.Level()
	} else if id == s.identity.clusterID {
		return nil
	}
	s.identity.clusterID = id
	return s.saveClusterID()
}

func (s *Server) checkClusterID() error {
	if want := s.config.Cluster.ID; want != "" && want != s.identity.clusterID {
		return fmt.Errorf("%w: %s has cluster id %s, but cluster-id is %s", raftctl.ErrWrongCluster, s.config.DataDir, s.identity.clusterID, want)
	}
	return nil
}

func (s *Server) verifyCluster(ctx context.Context) error {
	if err := s.checkClusterID(); err != nil || s.config.peering == nil {
		return err
	}
	if err := blame("peer-addr", s.listenPeers)(ctx); err != nil {
		return err
	}
	if err := s.cluster.CheckOwnSettings(); err != nil {
		return err
	}
	if s.found.rejoining = s.found.rejoining || markedForRejoin(s.config.DataDir); s.found.rejoining {
		return s.metadata.rejoinCluster(ctx)
	}
	if err := s.cluster.Verify(ctx); err != nil {
		return err
	}
	if s.found.rejoining = standingConflict(s.config.DataDir, s.found.stored) != nil; s.found.rejoining {
		return s.metadata.rejoinCluster(ctx)
	}
	return nil
}

func (s *Server) discoverCluster(ctx context.Context) (err error) {
	if s.config.peering == nil {
		return nil
	}
	lost := s.config.value(lostClusterSetting)
	if s.identity.resetFrom != 0 {
		lost = s.found.keptFrom
	}
	want, err := clusterToJoin(s.config.Cluster.ID, s.found.keptFrom, lost)
	if err != nil {
		return err
	}
	if err := blame("peer-addr", s.listenPeers)(ctx); err != nil {
		return err
	}
	timeout := s.config.millis(joinTimeoutSetting)
	expired := fmt.Errorf("server: could not join the cluster within %v (%s)", timeout, joinTimeoutSetting)
	s.found.joined, err = s.cluster.Discover(ctx, want, timeout, expired)
	s.found.foundingLevel = s.cluster.FoundingLevel()
	if errors.Is(err, raftctl.ErrWrongCluster) && want == s.found.keptFrom && want != "" {
		if s.config.Cluster.ID != "" { // it overrides the consent to join another cluster
			return fmt.Errorf("%w; check peers and cluster-id", err)
		}
		return fmt.Errorf("%w; check peers, %s", err, lostClusterRemedy(want))
	}
	if errors.Is(err, cluster.ErrPeerSecurity) {
		return fmt.Errorf("%w\n%s", err, s.config.peerSecurityRemedy())
	}
	return s.metadata.wait.explain(err, expired)
}

func (s *Server) listenPeers(ctx context.Context) error {
	c, p := s.config, s.config.peering
	conflicts, err := s.metadata.loadConflictReports()
	if err != nil {
		return err
	}
	listener, err := p.open(ctx, cmp.Or(s.found.stored, meta.NewImage()), c.nodeID)
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	if p.anyPort {
		c.Logger.Info("peer address chosen; set peer-addr for a fixed one", "address", listener.Addr().String(), "advertised", p.advertise(p.listen).String())
	}
	if isExposed(listener.Addr()) && c.peerTLS == nil && c.peerAccess.Key == nil {
		c.Logger.Warn("the peer port is open to other machines, without encryption or authentication", "address", listener.Addr().String())
	}
	session := c.millis("broker.session.timeout.ms")
	options := cluster.Options{
		Self:     peer.Identity{NodeID: c.nodeID, DirectoryID: s.identity.directoryID, Address: p.advertise(p.listen).String()},
		Listener: listener, TLS: c.peerTLS, Seeds: p.seeds, Founding: p.founding, Voters: p.voters, Fatal: s.leaveCluster, Logger: c.Logger,
		Stored: s.found.stored, Access: s.sharePeerPort(listener.Addr()),
		Conflicts: conflicts, Waiting: s.metadata.noteWait,
		ConflictsChanged:  s.metadata.applyConflictReports,
		Role:              c.clusterRole(),
		Settings:          c.sharedSettings(),
		Security:          s.guard,
		Controller:        controller.Config{SessionTimeout: session, SilenceTimeout: c.leaderSilence()},
		HeartbeatInterval: min(c.millis("broker.heartbeat.interval.ms"), session/4),
		DiscardLastCopies: c.boolean("ringlog.discard.last.copies"),
		Restored:          s.found.metadataIsCopy(),
		Outdated:          s.found.metadataMayBeOlder(),
		KeptLogs:          s.found.empty && s.found.keptFrom != "",
	}
	if c.boolean("auto.leader.rebalance.enable") {
		options.Controller.RebalanceInterval = 1000 * c.millis("leader.imbalance.check.interval.seconds")
	}
	if !s.found.empty {
		options.Self.ClusterID, options.Self.NoMetadata = s.identity.clusterID, s.found.storedLost
	}
	s.cluster = cluster.New(options)
	s.metadata.cluster = s.cluster
	return nil
}

// leaderSilence is ringlog.leader.silence.ms. Its default does not override timeouts that an operator has chosen.
func (r *resolved) leaderSilence() time.Duration {
	const name = "ringlog.leader.silence.ms"
	if r.Broker[name] == "" && (r.Broker["broker.session.timeout.ms"] != "" || r.Broker["broker.heartbeat.interval.ms"] != "") {
		return 0
	}
	return r.millis(name)
}

func (s *Server) leaveCluster(cause error) { s.fail(fmt.Errorf("server: %w", cause)) }

// awaitQuorum waits until the metadata is current.
func (s *Server) awaitQuorum(ctx context.Context) error {
	if s.cluster != nil {
		return s.cluster.Attach(ctx, s.controller)
	}
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	defer s.controller.Subscribe(meta.NewImage(), func(_ meta.Delta, image *meta.Image) {
		if image.Clustered() {
			cancel()
		}
	})()
	err := s.controller.Ready(ctx)
	if s.controller.Image().Clustered() {
		return errNeedsPeers
	}
	if err == nil {
		err = s.raiseToFloor(ctx)
	}
	if err == nil {
		_, err = s.guard.Settle(s.controller.Image())
	}
	return err
}

// register records this process in the metadata, which grants it new leader epochs.
func (s *Server) register(ctx context.Context, command meta.StartBroker) error {
	if err := s.skipProducerIDs(ctx); err != nil {
		return err
	}
	if s.cluster == nil {
		result, err := s.controller.Propose(ctx, command)
		if err == nil {
			s.config.Logger.Info("leader epoch granted", "epoch", result.(meta.StartBrokerResult).LeaderEpoch)
		}
		return err
	}
	for _, e := range s.config.listeners {
		at := e.advertise(e.listen)
		command.Endpoints = append(command.Endpoints, meta.Endpoint{Name: e.name, Host: at.host, Port: int32(at.port)})
	}
	command.MinISR = int32(s.config.integer("min.insync.replicas"))
	image := s.controller.Image()
	defaults := s.config.defaults.WithDynamic(image, s.config.nodeID)
	for topic := range image.Topics() {
		compared := topic.ReplicationFactor() > 1 // the longest log will lead
		if s.found.interrupted && defaults.Topic(topic).FlushMessages > 1 && !compared {
			command.Unsynced = append(command.Unsynced, topic.ID)
		}
	}
	err := s.cluster.Register(ctx, command)
	if err == nil && s.found.empty {
		s.cluster.AwaitFormation(ctx)
	}
	return err
}

// settleInCluster lets the other nodes learn of this broker before it is ready.
func (s *Server) settleInCluster(ctx context.Context) error {
	if s.cluster == nil {
		return nil
	}
	_, _ = s.broker.InitProducerID(ctx) // reserves a block, so that producers can start while there is no quorum
	s.cluster.Propagate(ctx)
	return nil
}

// skipProducerIDs keeps metadata that was restored from an older copy from issuing an id that a producer or another
// broker's log already has. The number is random because the lost history may have skipped too, which also makes it
// a meta.Restart. New metadata skips too: it may adopt the logs of other metadata, and get the producers of the cluster
// that it replaces.
func (s *Server) skipProducerIDs(ctx context.Context) error {
	image, skip := s.controller.Image(), meta.SkipProducerIDs{Count: 1<<24 + rand.Uint32N(1<<31)}
	switch {
	case s.cluster != nil && (!s.found.empty || image.NextProducerID() == 0):
		return s.cluster.Insist(ctx, skip)
	case s.cluster == nil:
		_, err := s.controller.Propose(ctx, skip)
		return err
	}
	return nil
}
