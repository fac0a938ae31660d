package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/logqueue"
	"ringlog/meta"
	"ringlog/raftctl"
)

// Startup is one table of steps in six phases (startupSteps). The order is a safety argument: starting a node overwrites
// the evidence of what happened to it, so each phase says what it may erase. A step that concludes something puts it in
// findings. If a later step erases the evidence, the conclusion must first be durable in a file of package nodedir, because
// startup can be interrupted after any step. TestStartupIsInterruptedAfterEachStep checks that.
//
// A step that fails ends the startup, and Shutdown stops what has started.

// Start starts a broker and returns when it serves. An error leaves nothing
// running. ctx bounds the start alone.
func Start(ctx context.Context, config Config) (*Server, error) {
	config.EnsureDefaults()
	return startAfter(ctx, config, nil)
}

// startAfter takes the evidence of an earlier run that the metadata has diverged, which a new run may not find again.
func startAfter(ctx context.Context, config Config, diverged error) (*Server, error) {
	s, err := startOnce(ctx, config, diverged)
	if diverged != nil || !errors.Is(err, raftctl.ErrDiverged) || ctx.Err() != nil {
		return s, err
	}
	config.Logger.Warn("this node's metadata does not match the quorum's; comparing them before it rejoins", "error", err)
	return startOnce(ctx, config, err)
}

// startOnce rejoins the cluster if an earlier attempt has found the metadata diverged.
func startOnce(ctx context.Context, config Config, diverged error) (*Server, error) {
	s, err := prepareServer(ctx, config)
	if err != nil {
		return nil, err
	}
	s.found.rejoining, s.found.forked = diverged != nil, diverged != nil && !errors.Is(diverged, raftctl.ErrBehind)
	if !s.config.isController() {
		defer s.config.reservePorts()()
	}
	began := time.Now()
	for _, step := range s.startupSteps() {
		if err := step(ctx); err != nil {
			return nil, s.abandonStart(ctx, err)
		}
	}
	s.becomeReady(began)
	return s, nil
}

// prepareServer resolves the configuration. That needs the final place of the metadata, so it also carries out a move.
func prepareServer(ctx context.Context, config Config) (*Server, error) {
	resolved, err := config.resolve()
	if err == nil {
		if resolved, err = resolved.relocateMetadata(config); err != nil {
			return nil, err
		}
		resolved, err = resolved.resolveBootstrap()
	}
	if err != nil {
		return nil, fmt.Errorf("server: configuration: %w", err)
	}
	s := newServer(resolved)
	if err := s.openWallClock(); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	config.notes.log(config.Logger)
	s.logWarnings(ctx)
	if !resolved.isController() {
		s.loadExpiry()
		s.topics.max = max(resolved.MetricTopicsMax, 0) // MetricTopicsOff is none
	}
	return s, nil
}

// startStep is one row of the table of startup.
type startStep = func(context.Context) error

// startupSteps returns the steps for this node's role, in order.
func (s *Server) startupSteps() (steps []startStep) {
	const all = true
	controllers := s.config.isController()
	brokers := !controllers
	_, err := os.Stat(s.config.DataDir)
	newDirectory := errors.Is(err, fs.ErrNotExist)
	disks, metadata := &s.disks, &s.metadata

	for _, row := range []struct {
		runs bool
		step startStep
	}{
		// 1. Inspect. Locks the metadata directory, reads the disks and the stored metadata, and checks the settings against
		// them. It formats a new directory, and erases only the mark of a replaced one. A check belongs here if it needs neither
		// another node nor the current metadata. Add it to start_check.go too, so that doctor runs it.
		{brokers, blame(affinitySetting, s.planAffinity)},
		{brokers, blame("memory", s.probeMemory)},
		{brokers && newDirectory, blame("kafka-addr", s.probePort)}, // a port in use leaves no new directory behind
		{all, blame("data-dir", s.openDirectory)},
		{brokers && !newDirectory, blame("kafka-addr", s.probePort)},
		{all, s.readStoredMetadata},
		{all, s.checkStoredSecurity},
		{all, s.openSecurity},
		{all, s.checkPeerCertificate},
		{brokers, s.checkMirrorFiles},
		{brokers, blame("admin-addr", s.openAdmin)},
		{controllers, blame("admin-addr", s.openControllerAdmin)},
		{brokers, blame(nativeAddrSetting, s.probeNativePort)},
		{brokers, s.probeAddedPorts},

		// 2. Find the cluster. Asks the peers whether to found, join, continue or rejoin, and may wait for the operator. It
		// records what a rejoin will replace. It changes only the identity of a node without metadata: that gets its cluster's id,
		// or is deleted if a new node finds no cluster. A check belongs here if it compares the stored metadata with the quorum's.
		{all, s.findCluster},

		// 3. Open storage and the quorum. Erases the labels, marks and recorded runs of the disks that are not restored. It
		// clears the mark of a clean shutdown if a disk is out of step. The quorum's metadata replaces the stored one, and the
		// files of a rejoin go. At its end the metadata is current, and no log is open.
		{brokers, blame("data-dir", func(context.Context) error { return disks.openDisks() })},
		{brokers, s.openEngine},
		{all, s.openController},

		// 4. Judge the logs. Compares the logs on the disks with the current metadata, and then opens those that may serve. It
		// removes the marks of lost and restored metadata once access is repaired, and prunes the lists of logs.
		// withholdOutdatedLogs rewrites the locations, uses up ringlog.accept, and erases the evidence of an older metadata
		// disk. A check belongs here if it decides whether a log may be served or deleted: before that step if it needs such
		// evidence, and in any case before openLogs. It can keep a log offline with Engine.Withhold, and tell status why in
		// healthFacts. diskSet.withhold does both, but only for several directories and not before withholdOutdatedLogs.
		{all, metadata.protectKeptLogs},
		{all, func(context.Context) error { return metadata.loadForeignDeletions(disks.readHistories) }},
		{brokers, infallible(func() { metadata.findLeftOverLogs(s.engine.Unknown()) })},
		{brokers, func(context.Context) error { return metadata.findRetiredLogs(s.engine.Unknown()) }},
		{brokers, func(context.Context) error { return metadata.loadDoubts() }},
		{all, metadata.checkRestoredTokens},
		{brokers, func(context.Context) error { return disks.expectEnds() }},
		{brokers, func(context.Context) error { return disks.withholdOutdatedLogs(s.controller.Image()) }},
		{brokers, s.openLogs},

		// 5. Register. Tells the metadata what this node has. Only then does a broker erase the rest of the evidence: lost disks,
		// the labels of restored ones, the signs of a copy, the old history, and the mark of a clean shutdown.
		{all, infallible(s.serveKeyStores)},
		{controllers, s.registerController},
		{brokers, s.registerBroker},
		{brokers, infallible(s.noteIncompleteLogs)},
		{brokers, infallible(disks.acceptDiskLosses)},
		{brokers, infallible(disks.adoptMedia)},
		{brokers, s.startBroker},

		// 6. Serve. Opens the ports for clients and tools.
		{brokers, s.bootstrapUser},
		{brokers, blame("kafka-addr", s.openListener)},
		{all, s.openControllerEndpoint},
		{brokers, s.settleInCluster},
		{brokers, infallible(s.startBrokerTasks)},
	} {
		if row.runs {
			steps = append(steps, row.step)
		}
	}
	return steps
}

func infallible(step func()) startStep {
	return func(context.Context) error { step(); return nil }
}

// startBrokerTasks starts what runs in the background until the shutdown.
func (s *Server) startBrokerTasks() {
	s.background.Go(s.trim)
	s.background.Go(s.watchTables)
	for _, tail := range s.pools.tails {
		s.background.Go(func() { s.keepWarm(tail) })
	}
	s.background.Go(s.watch)
	s.startView()
	s.disks.watchDisks(s.broker, s.metadataWorks)
	if s.cluster != nil {
		s.background.Go(func() { s.broker.AlignInternalTopics(s.stopping) })
	}
}

// becomeReady ends a startup.
func (s *Server) becomeReady(began time.Time) {
	log, c := s.config.Logger, s.config
	go s.watchDirectory() // not in s.background: a directory that hangs must not delay a shutdown
	go s.watchCertificates()
	if !c.isController() {
		log.Info("startup phase timings", "took", time.Since(began), "phases", describePhases(s.phases))
	}
	logqueue.Of(log).Flush(time.Second) // whoever finds the node ready can read what recovery did
	s.started.Store(true)
	s.state.Store(int32(stateReady))
	adminAddr := AdminOff
	if addr := s.AdminAddr(); addr != nil {
		adminAddr = addr.String()
	}
	if p := c.peering; c.isController() {
		log.Info("ready", "role", meta.RoleController.String(), "peer", p.advertise(p.listen).String(), "admin", adminAddr, "cluster", s.identity.clusterID, "node", c.nodeID)
		return
	}
	log.Info("ready", "kafka", s.Addr().String(), "advertised", s.advertised().String(), "admin", adminAddr, "cluster", s.identity.clusterID,
		"node", c.nodeID, "topics", s.controller.Image().TopicCount(), "partitions", s.controller.Image().PartitionCount(), "console", s.consoleAddress())
}

// abandonStart stops the parts that have started.
func (s *Server) abandonStart(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.ShutdownTimeout)
	defer cancel()
	return errors.Join(s.explainUnreadable(cause), s.Shutdown(ctx))
}

// describePhases is one line for people.
func describePhases(phases []engine.StartPhase) string {
	parts := make([]string, len(phases))
	for i, p := range phases {
		parts[i] = p.Name + " " + p.Took.Round(time.Millisecond).String()
	}
	return strings.Join(parts, ", ")
}
