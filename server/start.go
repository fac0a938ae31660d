package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/doctor/gather"
	"ringlog/engine"
	"ringlog/frontend/admin"
	"ringlog/frontend/kafka"
	"ringlog/internal/admin/clusterview"
	"ringlog/internal/base/affinity"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/salvage"
	"ringlog/meta"
	"ringlog/net/stream"
	"ringlog/raftctl"
	"ringlog/replica"
	"ringlog/server/internal/nodedir"
)

// quorumTimeout bounds how long Start waits for the quorum: a quorum of one has a
// leader at once.
const quorumTimeout = 30 * time.Second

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
	s := &Server{
		config: resolved, registry: prometheus.NewRegistry(), stopping: make(chan struct{}), failed: make(chan error, 1),
		settleTimeout: max(resolved.ShutdownTimeout, settleTimeoutMin), rejoining: diverged != nil, forked: diverged != nil && !errors.Is(diverged, raftctl.ErrBehind),
	}
	if err := s.openWallClock(); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	config.notes.log(config.Logger)
	s.logWarnings(ctx)
	if resolved.isController() {
		return s.startController(ctx)
	}
	s.loadExpiry()
	releasePorts := resolved.reservePorts()
	defer releasePorts()
	began := time.Now()
	s.topics.max = max(resolved.MetricTopicsMax, 0) // MetricTopicsOff is none
	first, second := blame("data-dir", s.openDirectory), blame("kafka-addr", s.probePort)
	if _, err := os.Stat(resolved.DataDir); errors.Is(err, fs.ErrNotExist) {
		first, second = second, first // a port in use leaves no new directory behind
	}
	for _, step := range []func(context.Context) error{
		blame(affinitySetting, s.planAffinity),
		blame("memory", s.probeMemory), first, second, s.readStoredMetadata, s.checkStoredSecurity, s.openSecurity, s.checkPeerCertificate, s.checkMirrorFiles, blame("admin-addr", s.openAdmin), blame(nativeAddrSetting, s.probeNativePort),
		s.probeAddedPorts,
		s.findCluster, blame("data-dir", s.openDisks), s.openEngine, s.openController, s.protectKeptLogs, s.loadForeignDeletions, s.findLeftOverLogs, s.findRetiredLogs, s.loadDoubts, s.checkRestoredTokens, s.openBroker, s.bootstrapUser, blame("kafka-addr", s.openListener), s.openControllerEndpoint, s.settleInCluster,
	} {
		if err := step(ctx); err != nil {
			return nil, s.abandonStart(ctx, err)
		}
	}
	s.background.Go(s.trim)
	for _, tail := range s.pools.tails {
		s.background.Go(func() { s.keepWarm(tail) })
	}
	s.background.Go(s.watch)
	s.startView()
	go s.watchDirectory() // a directory that does not answer holds up no stop
	s.watchDisks()
	go s.watchCertificates()
	if s.cluster != nil {
		s.background.Go(func() { s.broker.AlignInternalTopics(s.stopping) })
	}
	s.config.Logger.Info("startup phase timings", "took", time.Since(began), "phases", describePhases(s.phases))
	logqueue.Of(s.config.Logger).Flush(time.Second) // whoever finds the broker ready can read what recovery did
	s.started.Store(true)
	s.state.Store(int32(stateReady))
	adminAddr := "off"
	if addr := s.AdminAddr(); addr != nil {
		adminAddr = addr.String()
	}
	resolved.Logger.Info("ready", "kafka", s.Addr().String(), "advertised", s.advertised().String(), "admin", adminAddr, "cluster", s.identity.clusterID,
		"node", resolved.nodeID, "topics", s.controller.Image().TopicCount(), "partitions", s.controller.Image().PartitionCount(), "console", s.consoleAddress())
	return s, nil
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

// probeMemory finds out early what would end the process in openEngine.
func (s *Server) probeMemory(context.Context) error {
	return buffer.ProbeAddressSpace(s.config.MemoryBytes)
}

// openDirectory makes the directory ours and finds out whose data it holds.
func (s *Server) openDirectory(context.Context) error {
	if s.config.image == nil {
		return s.claimDirectory()
	}
	s.config.removePresetDirectory()
	err := s.claimDirectory()
	if !s.identity.formatted && s.identity.resetFrom == 0 {
		s.identity.readsMountedFiles = true
	}
	return explainDenied(s.config.DataDir, err)
}

func (s *Server) claimDirectory() error {
	dir := s.config.DataDir
	if err := rejectKafkaData(dir); err != nil {
		return err
	}
	probes, err := s.config.probeDirectories(probeAll)
	if err != nil {
		return err
	}
	if err := nodedir.Make(dir); err != nil {
		return err
	}
	if s.lock, err = lockDirectory(dir); err != nil {
		return err
	}
	if err := s.keepDisks(probes); err != nil {
		return err
	}
	if s.identity, err = openIdentity(dir, s.config.nodeID, randomness); err != nil {
		return err
	}
	if s.identity.replacement != "" {
		s.keptFrom = clusterOfDisks(probes)
	}
	s.interrupted = !s.lock.WasStopped() && s.identity.formatted // a new directory had no earlier run
	if !s.config.isController() && (!s.config.singleDirectory() || s.identity.disks != "") {
		return s.findDisks(probes)
	}
	return nodedir.Make(filepath.Join(dir, nodedir.Logs))
}

// openAdmin comes early: whoever watches sees a start that takes long.
func (s *Server) openAdmin(ctx context.Context) error {
	s.registry.MustRegister(&collector{server: s}, &lagCollector{server: s}, &queueCollector{server: s})
	registerProcess(s.registry)
	s.view = clusterview.New()
	s.registerConsoleQueries()
	return s.listenAdmin(ctx, append(s.resources(), s.tierResources()...), s.consoleRoutes)
}

// listenAdmin calls routes once s.web is set.
func (s *Server) listenAdmin(ctx context.Context, resources []admin.Resource, routes func() []admin.Route) error {
	s.openReadySocket()
	if s.config.AdminAddr == AdminOff {
		return nil
	}
	at, err := parseAddress(s.config.AdminAddr)
	if err != nil {
		return err
	}
	s.web = s.config.newWeb(s.identity.clusterID, s.started.Load)
	options := admin.Options{
		Address:       at.String(),
		AllowRemote:   s.config.AdminAllowRemote,
		Hosts:         s.config.adminHosts(),
		PublicURL:     s.config.adminPublicURL(),
		Strict:        s.config.AdminStrict,
		TLS:           s.config.adminSecurity.TLS,
		Protect:       s.protectAdmin,
		ProtectStrict: s.web.Protect,
		Gatherer:      s.registry,
		Health:        s.health,
		Probes:        s.restartProbes(),
		Resources:     resources,
		Routes:        routes(),
		Profiling:     s.config.Profiling,
		Arguments:     redactArguments(os.Args[1:]),
		Logger:        s.config.Logger,
	}
	s.admin, err = admin.Listen(ctx, options)
	if s.config.anyAdminPort && errors.Is(err, syscall.EADDRINUSE) { // containers on the host's network
		s.config.Logger.Warn("the default admin port is in use: choosing a free one", "setting", "admin-addr")
		options.Address = address{at.host, 0}.String()
		s.admin, err = admin.Listen(ctx, options)
	}
	return err
}

// openEngine makes the memory and opens the storage engine. It says once which disk
// it stands on and why.
func (s *Server) openEngine(context.Context) error {
	log := s.config.Logger
	s.pools = newPools(s.config.budget, s.placement)
	s.pools.frames.EnableCaches()
	s.raiseProcs()
	machine := gather.Memory()
	limit, _ := machine.LimitBytes()
	s.noteMemory(limit)
	s.noteJournal()
	s.openZeroCopy()
	disks, err := s.diskOptions()
	if err == nil && s.placement != nil {
		err = s.placement.apply(s.pools, disks, affinity.Bind)
	}
	if err != nil {
		return err
	}
	root := disks[0].Directory
	opened, err := engine.New(engine.Options{
		Disks:             disks,
		DiskTimeout:       diskFailedAfter,
		DiskFailed:        s.diskFailed,
		RecordDisk:        s.recordDisk,
		KeepTail:          salvage.KeepTail,
		Tail:              s.pools.tails[0],
		Cold:              s.pools.cold,
		FilesOpenMax:      s.segmentFiles(),
		FilesOpenLimit:    s.segmentFilesLimit(),
		FilesOpenAllowed:  s.descriptors.segmentFilesAllowed,
		TrimFilesMax:      32,                            // more fsyncs would keep the I/O workers from commits for too long
		JournalBytes:      max(s.config.JournalBytes, 0), // JournalOff is none
		FreeBytesMin:      freeBytesMin(s.config.DiskFreeBytesMin),
		RetentionInterval: s.config.millis("log.retention.check.interval.ms"),
		Logger:            log,

		ScrubBytesPerSecond: max(s.config.ScrubBytesPerSecond, 0), // ScrubOff is never
		ScrubInterval:       s.config.ScrubInterval,

		Clock: s.expiryTime, PauseScope: s.pauseScope,

		CleanOff: !s.config.boolean("log.cleaner.enable"),
	})
	if errors.Is(err, engine.ErrNoJournalSpace) {
		return fmt.Errorf("%w (make room in %s, or set %s to less)", err, root, journalSetting)
	}
	if err != nil {
		return err
	}
	s.engine = opened
	if err := s.checkOfflineDisks(); err != nil {
		return err
	}
	s.phases = slices.Clone(opened.StartPhases())
	info := opened.Info()
	log.Info("disk", "io", info.Name, "direct", info.Direct, "reason", cmp.Or(info.Reason, "selected by the io setting"), "directory", root, "shards", s.config.Shards,
		"frames", s.pools.frames.LimitBytes(), "tail", sumPools(s.pools.tails, (*buffer.Pool).LimitBytes), "cold", s.pools.cold.LimitBytes())
	s.logAffinity(info.Name)
	return nil
}

// freeBytesMin is Config.DiskFreeBytesMin as the engine takes it.
func freeBytesMin(setting int64) int64 {
	if setting == DiskFreeOff {
		return 0
	}
	return setting
}

// noteJournal says what commits go through, and warns where the memory does not
// suit it. That is no fault: appends then wait for write-back earlier.
func (s *Server) noteJournal() {
	c, log := s.config, s.config.Logger
	if c.JournalBytes == JournalOff {
		log.Info("there is no commit journal: every commit fsyncs the segments", "setting", journalSetting)
		return
	}
	log.Info("commit journal", "bytes", c.JournalBytes, "shards", c.Shards, "setting", journalSetting)
	if !c.budget.journalsFit(c.JournalBytes, c.Shards) {
		log.Warn("the memory for tails is less than twice the commit journals: appends will wait for write-back before a journal is full",
			"journals", c.JournalBytes*int64(c.Shards), "tail", c.budget.TailBytes, "setting", journalSetting+" or memory")
	}
}

// noteMemory says that a budget is more than there is, which shows only when the broker has used it: months later, by a process that is gone.
func (s *Server) noteMemory(limit int64) {
	if limit > 0 && s.config.MemoryBytes > limit {
		s.config.Logger.Warn("the memory setting exceeds system memory: the broker may be OOM-killed",
			"bytes", s.config.MemoryBytes, "limit", limit, "recommended", limit/4)
	}
}

// raiseProcs lets Go run as many threads at once as shards and event loops have, and two
// more: a thread that comes back from the disk or the network would otherwise wait for a time
// slice of others, milliseconds each.
func (s *Server) raiseProcs() {
	want, have := s.config.busyThreads()+2, runtime.GOMAXPROCS(0)
	if have >= want {
		return
	}
	if text := os.Getenv("GOMAXPROCS"); text != "" {
		s.config.Logger.Warn("GOMAXPROCS is low: appends will wait for other work", "gomaxprocs", text, "recommended", want)
		return
	}
	runtime.GOMAXPROCS(want)
}

// openController opens the metadata store and joins the quorum.
func (s *Server) openController(ctx context.Context) error {
	began := time.Now()
	dir := s.config.DataDir
	s.drawnIDFile = findDrawnID(dir, s.identity.clusterID)
	options := raftctl.Options{NodeID: s.config.nodeID, ClusterID: s.identity.clusterID, DirectoryID: s.identity.directoryID, Join: s.joined, Replace: s.rejoining, Logger: s.config.Logger}
	if s.cluster != nil {
		options.Transport, options.Replacing = s.cluster, s.prepareForSnapshot
		if err := s.loadReplaced(); err != nil {
			return err
		}
		s.cluster.ServeClock(s.reportClock)
	}
	opened, err := raftctl.Open(ctx, dir, options)
	if errors.Is(err, raftctl.ErrMissing) && !s.identity.formatted {
		options.Create = true
		if err := s.foundAtLevel(&options); err != nil {
			return err
		}
		opened, err = raftctl.Open(ctx, dir, options)
	}
	if err != nil {
		return err
	}
	s.controller = opened
	if err := errors.Join(s.identity.finish(dir), s.finishRejoin(), s.requirePeerCertificate()); err != nil {
		return err
	}
	s.recordedLevel = max(s.identity.level, meta.LevelInitial)
	err = errors.Join(s.awaitQuorum(ctx), s.recordLevel(opened.Image()))
	if err == nil && s.cluster != nil {
		s.noteReplacedMetadata()
		s.background.Go(s.watchReplaced)
		err = clearRejoin(dir) // an earlier conflict has ended
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "quorum", Took: time.Since(began)})
	return err
}

// openBroker opens the logs, has this start granted a leader epoch above all that is in
// them (architecture rule 11), and carries the metadata out.
func (s *Server) openBroker(ctx context.Context) error {
	if err := s.expectEnds(); err != nil {
		return err
	}
	if err := s.withholdOutdatedLogs(s.controller.Image()); err != nil {
		return err
	}
	s.applyStorageSettings(s.controller.Image())
	producers := replica.Options{
		ExpirationMillis: func() int64 { return s.broker.ProducerExpirationMillis() },
		Recovered:        func(id int64) { s.broker.RecoveredProducer(id) },
	}
	logDir := s.engine.Disks()[0].Directory
	s.broker = broker.New(s.withCluster(broker.Options{
		NodeID:            s.config.nodeID,
		Engine:            s.engine,
		Controller:        s.controller,
		NewReplica:        func(string) engine.Replica { return replica.New(producers) },
		Defaults:          s.config.defaults,
		NumPartitions:     int32(s.config.integer("num.partitions")),
		ReplicationFactor: int16(s.config.integer("default.replication.factor")),
		MinISRChosen:      s.config.Broker["min.insync.replicas"] != "",
		CodecWorkersMax:   codecWorkersMax(s.config.MemoryBytes),
		LogDir:            logDir,
		DiskSpace:         func() (total, usable int64, err error) { return diskSpace(logDir) },
		DiskMissing:       len(s.offlineDisks()) > 0,
		DiskLost:          s.diskLost(),
		CheckCopy:         s.config.authority.CopyCheck(),
		KeepLeftOver:      s.keepLeftOver,
		Quorum:            s.quorumStatus,
		Version:           s.config.Version,
		GroupsBytesMax:    s.config.GroupsBytes,
		LagInterval:       s.config.LagInterval,
		NowMillis:         s.config.nowMillis,
		Clock:             s.expiryTime,
		Logger:            s.config.Logger,

		CoordinatorWorkers: s.config.coordinatorWorkers(),
		DiskAcceptedMillis: s.diskAcceptedMillis(),
	}))
	s.broker.KeepMoves(moveStore{s.lock})
	s.agreeOnTime(ctx)
	began := time.Now()
	recovered, err := s.broker.Recover(ctx, s.controller.Image())
	if err == nil {
		err = s.checkEnds()
	}
	if err != nil {
		return err
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "logs", Took: time.Since(began)})
	metrics := s.engine.Metrics()
	s.config.Logger.Info("logs are open", "logs", metrics.Logs, "bytes_read", metrics.RecoveredBytes, "took", time.Since(began))
	advertised := s.advertised()
	began = time.Now()
	err = s.register(ctx, meta.StartBroker{
		ID: s.config.nodeID, DirectoryID: s.identity.directoryID, Host: advertised.host, Port: int32(advertised.port),
		Rack: s.config.rack, Native: s.NativeAddr(), LogsEpochMax: recovered.EpochMax, Unmade: recovered.Unmade,
	})
	if err != nil {
		return fmt.Errorf("server: starting broker %d: %w", s.config.nodeID, err)
	}
	s.noteIncompleteLogs()
	s.acceptDiskLosses()
	s.adoptMedia()
	image := s.controller.Image()
	s.keepHistory(image)
	s.applyStorageSettings(image)
	if err := s.broker.Start(ctx, image); err != nil {
		return err
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "leaders", Took: time.Since(began)})
	s.noteRecovery(image)
	s.notePendingLevel(image)
	// Nobody is served yet. If the mark of a clean shutdown stayed, a cluster would trust unsynced replicas after a crash.
	if err := s.lock.SetStopped(false); err != nil && s.cluster != nil && !s.interrupted {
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
		ResumeExpiry:          expiryResumer{s},
		FrameBytesMax:         s.config.frameBytes,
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
		OversizedFrames:          true,
		FirstFrameTimeout:        stall,
		FrameTimeout:             stall,
		WriteTimeout:             stall,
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
