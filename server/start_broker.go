package server

// The steps of startup that open the logs, register the broker and open its ports. start.go has their order.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/admin/endpoint"
	"ringlog/broker"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/frontend/kafka"
	"ringlog/internal/base/producerbudget"
	"ringlog/meta"
	"ringlog/net/stream"
	"ringlog/server/internal/nodedir"
)

// openAdmin comes early: whoever watches sees a start that takes long.
func (s *Server) openAdmin(ctx context.Context) error {
	s.registry.MustRegister(&collector{server: s}, &lagCollector{server: s}, &queueCollector{server: s})
	registerProcess(s.registry)
	s.view = clusterview.New()
	s.registerConsoleQueries()
	return s.listenAdmin(ctx, append(s.resources(), s.tierResources()...), s.consoleRoutes)
}

// listenAdmin calls routes once s.web is set.
func (s *Server) listenAdmin(ctx context.Context, resources []endpoint.Resource, routes func() []endpoint.Route) error {
	s.openReadySocket()
	if s.config.AdminAddr == AdminOff {
		return nil
	}
	at, err := parseAddress(s.config.AdminAddr)
	if err != nil {
		return err
	}
	s.web = s.config.newWeb(s.identity.clusterID, s.started.Load)
	options := endpoint.Options{
		Address:       at.String(),
		AllowRemote:   s.config.AdminAllowRemote,
		Hosts:         s.config.adminHosts(),
		PublicURL:     s.config.adminPublicURL(),
		Strict:        s.config.AdminStrict,
		TLS:           s.config.adminSecurity.TLS,
		Protect:       s.protectAdmin,
		ProtectStrict: s.web.Protect,
		Identify:      s.web.Identify,
		ClusterID:     s.servedClusterID,
		Gatherer:      s.registry,
		Health:        s.health,
		Diagnose:      s.diagnose,
		Probes:        s.restartProbes(),
		Resources:     resources,
		Routes:        routes(),
		Profiling:     s.config.Profiling,
		Arguments:     redactArguments(os.Args[1:]),
		Logger:        s.config.Logger,
	}
	s.admin, err = endpoint.Listen(ctx, options)
	if s.config.anyAdminPort && errors.Is(err, syscall.EADDRINUSE) { // containers on the host's network
		s.config.Logger.Warn("the default admin port is in use: choosing a free one", "setting", "admin-addr")
		options.Address = address{at.host, 0}.String()
		s.admin, err = endpoint.Listen(ctx, options)
	}
	return err
}

// openLogs creates the broker, and recovers the logs that the metadata lists for it.
func (s *Server) openLogs(ctx context.Context) (err error) {
	s.applyStorageSettings(s.controller.Image())
	s.producers = producerbudget.New(producersMax(s.config.MemoryBytes, totalRAM()), s.config.Logger)
	newReplica := func(label string) engine.Replica {
		return replica.New(replica.Options{
			Budget:           s.producers.Account(label),
			ExpirationMillis: func() int64 { return s.broker.ProducerExpirationMillis() },
			Recovered:        func(id int64) { s.broker.RecoveredProducer(id) },
		})
	}
	logDir := s.engine.Disks()[0].Directory
	s.broker = broker.New(s.withCluster(broker.Options{
		NodeID:            s.config.nodeID,
		Engine:            s.engine,
		Controller:        s.controller,
		NewReplica:        newReplica,
		ProducersMax:      s.producers.Limit(),
		Defaults:          s.config.defaults,
		NumPartitions:     int32(s.config.integer("num.partitions")),
		ReplicationFactor: int16(s.config.integer("default.replication.factor")),
		MinISRChosen:      s.config.Broker["min.insync.replicas"] != "",
		CodecWorkersMax:   codecWorkersMax(s.config.MemoryBytes),
		LogDir:            logDir,
		DiskSpace:         func() (total, usable int64, err error) { return diskSpace(logDir) },
		DiskMissing:       len(s.disks.offlineDisks()) > 0,
		DiskLost:          s.disks.diskLost(),
		CheckCopy:         s.config.authority.CopyCheck(),
		KeepLeftOver:      s.metadata.keepLeftOver,
		Quorum:            s.quorumStatus,
		Version:           s.config.Version,
		GroupsBytesMax:    s.config.GroupsBytes,
		LagInterval:       s.config.LagInterval,
		NowMillis:         s.config.nowMillis,
		Clock:             s.expiryTime,
		Logger:            s.config.Logger,

		CoordinatorWorkers: s.config.coordinatorWorkers(),
		DiskAcceptedMillis: s.disks.diskAcceptedMillis(),
	}))
	s.broker.KeepMoves(moveStore{s.lock})
	s.agreeOnTime(ctx)
	began := time.Now()
	s.found.logs, err = s.broker.Recover(ctx, s.controller.Image())
	if err == nil {
		err = s.disks.checkEnds()
	}
	if err != nil {
		return err
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "logs", Took: time.Since(began)})
	metrics := s.engine.Metrics()
	s.config.Logger.Info("logs are open", "logs", metrics.Logs, "bytes_read", metrics.RecoveredBytes, "took", time.Since(began))
	return nil
}

// registerBroker records this run in the metadata. The broker gets a leader epoch above all that its logs have, so that
// no epoch is used twice, even after the metadata was restored.
func (s *Server) registerBroker(ctx context.Context) error {
	advertised, recovered := s.advertised(), s.found.logs
	s.registering = time.Now()
	err := s.register(ctx, meta.StartBroker{
		ID: s.config.nodeID, DirectoryID: s.identity.directoryID, Host: advertised.host, Port: int32(advertised.port),
		Rack: s.config.rack, Native: s.NativeAddr(), LogsEpochMax: recovered.EpochMax, Unmade: recovered.Unmade,
	})
	if err != nil {
		return fmt.Errorf("server: starting broker %d: %w", s.config.nodeID, err)
	}
	return nil
}

// noteIncompleteLogs precedes the steps that erase the evidence for it.
func (s *Server) noteIncompleteLogs() {
	if s.found.logsMayBeIncomplete(&s.disks) {
		s.found.markUncompared(s.config, s.lock)
	}
}

// startBroker makes the replicas lead or follow as the metadata says, and from then on applies its changes.
func (s *Server) startBroker(ctx context.Context) error {
	image := s.controller.Image()
	s.disks.keepHistory(image)
	s.applyStorageSettings(image)
	if err := s.broker.Start(ctx, image); err != nil {
		return err
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "leaders", Took: time.Since(s.registering)})
	s.noteRecovery(image)
	// Nobody is served yet. If the mark of a clean shutdown stayed, a cluster would trust unsynced replicas after a crash.
	if err := s.lock.SetStopped(false); err != nil && s.cluster != nil && !s.found.interrupted {
		return fmt.Errorf("server: updating %s: %w", nodedir.LockName, err)
	}
	s.follow = s.controller.Subscribe(image, s.applyMetadata)
	s.keepTime()
	s.serveTokens()
	s.startMirrors()
	s.servePeers()
	s.vouchForLogs()
	return nil
}

// fetchSessionsMax is max.incremental.fetch.session.cache.slots as the protocol wants it.
func (s *Server) fetchSessionsMax() int {
	if slots := int(s.config.integer("max.incremental.fetch.session.cache.slots")); slots > 0 {
		return slots
	}
	return kafka.FetchSessionsOff
}

// openListener begins to serve.
func (s *Server) openListener(ctx context.Context) error {
	s.kafka = kafka.New(kafka.Options{
		Broker:                s.broker,
		Mirrors:               s.mirrors,
		UnlistedLogs:          s.serveUnlistedLogs(),
		Health:                healthEncoder{s},
		KeyStores:             &s.config.authority.KeyStores,
		ResumeExpiry:          expiryResumer{s},
		FrameBytesMax:         s.config.frameBytes,
		GroupsBytesMax:        s.config.GroupsBytes,
		ControlBytesMax:       int(s.config.integer("ringlog.request.control.max.bytes")),
		TelemetryBytesMax:     int(s.config.integer("telemetry.max.bytes")),
		AutoCreateTopics:      s.config.boolean("auto.create.topics.enable"),
		TopicDeletionDisabled: !s.config.boolean("delete.topic.enable"),
		FetchSessionsMax:      s.fetchSessionsMax(),
		RequestMemoryBytes:    s.config.budget.requestBytes(),
		Logger:                s.config.Logger,

		StreamsProtocolDisabled:  !strings.Contains(strings.ToLower(s.config.value("group.coordinator.rebalance.protocols")), "streams"),
		ConsumerProtocolDisabled: !strings.Contains(strings.ToLower(s.config.value("group.coordinator.rebalance.protocols")), "consumer"),
	})
	s.openGateway()
	var err error
	stall := s.config.millis("ringlog.connections.stall.timeout.ms")
	s.listener, err = s.listenFrontends(ctx, stream.Options{
		Pool:                     s.pools.frames,
		NewSender:                s.zeroCopy.senders(),
		FrameBytesMax:            s.config.frameBytes + s.kafka.PrefixBytes(),
		HalfClose:                true,
		OversizedFrames:          true,
		LoopFrameBytesMax:        320 << 10, // larger requests save little CPU there, and delay the small ones
		FirstFrameTimeout:        stall,
		FrameTimeout:             stall,
		WriteTimeout:             stall,
		MemoryTimeout:            stall / 6,
		TimeoutsNeedPressure:     true,
		ConnectionsMax:           int(s.config.integer("max.connections")),
		ConnectionsPerAddressMax: int(s.config.integer("max.connections.per.ip")),
		IdleTimeout:              s.config.millis("connections.max.idle.ms"),
		Logger:                   s.config.Logger,
	})
	if err != nil {
		return err
	}
	s.unlimit = s.followLimits()
	return nil
}

// advertised is the address that clients are told.
func (s *Server) advertised() address { return s.config.advertise(s.config.listen) }
