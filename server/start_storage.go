package server

// The steps of startup that open the directory, the engine and the metadata store. start.go has their order.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"ringlog/admin/doctor/gather"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/internal/base/affinity"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/replication/salvage"
	"ringlog/server/internal/nodedir"
)

// quorumTimeout bounds how long Start waits for the quorum: a quorum of one has a
// leader at once.
const quorumTimeout = 30 * time.Second

// probeMemory finds out early what would end the process in openEngine.
func (s *Server) probeMemory(context.Context) error {
	return buffer.ProbeAddressSpace(s.config.MemoryBytes)
}

// openDirectory makes the directory ours and finds out whose data it holds.
func (s *Server) openDirectory(ctx context.Context) error {
	if s.config.image == nil {
		return s.claimDirectory(ctx)
	}
	s.config.removePresetDirectory()
	err := s.claimDirectory(ctx)
	if !s.identity.formatted && s.identity.resetFrom == 0 {
		s.identity.readsMountedFiles = true
	}
	return explainDenied(s.config.DataDir, err)
}

func (s *Server) claimDirectory(ctx context.Context) error {
	dir := s.config.DataDir
	if err := cmp.Or(rejectStore(dir), rejectKafkaData(dir)); err != nil {
		return err
	}
	probes, err := s.config.probeDirectories(probeAll)
	if err != nil {
		return err
	}
	if err := nodedir.Make(dir); err != nil {
		return err
	}
	if s.lock, err = awaitDirectory(ctx, dir, s.config.Logger); err != nil {
		return err
	}
	s.disks.metadata, s.metadata.dir = s.lock, s.lock
	if err := s.keepDisks(probes); err != nil {
		return err
	}
	if s.identity, err = openIdentity(dir, s.config.nodeID, randomness); err != nil {
		return err
	}
	if s.identity.replacement != "" {
		s.found.keptFrom = clusterOfDisks(probes)
	}
	s.found.interrupted = !s.lock.WasStopped() && s.identity.formatted // a new directory had no earlier run
	return s.disks.findDisks(probes)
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
	s.openSpareRAM(limit)
	s.noteJournal()
	s.openZeroCopy()
	disks, err := s.disks.diskOptions()
	if err == nil && s.placement != nil {
		err = s.placement.apply(s.pools, disks, affinity.Bind)
	}
	if err != nil {
		return err
	}
	root := disks[0].Directory
	opened, err := engine.New(engine.Options{
		Disks:             disks,
		Placement:         placements[s.config.ShardPlacement],
		DiskTimeout:       diskFailedAfter,
		RequestsWait:      s.pools.frames.Contended,
		DiskFailed:        s.disks.diskFailed,
		RecordDisk:        s.disks.recordDisk,
		KeepTail:          salvage.KeepTail,
		Tail:              s.pools.tails[0],
		Cold:              s.pools.cold,
		Cache:             s.pools.spare,
		IndexBytes:        s.config.budget.IndexBytes,
		FilesOpenMax:      s.segmentFiles(),
		FilesOpenLimit:    s.segmentFilesLimit(),
		FilesOpenAllowed:  s.descriptors.segmentFilesAllowed,
		TrimFilesMax:      32,                            // more fsyncs would keep the I/O workers from commits for too long
		JournalBytes:      max(s.config.JournalBytes, 0), // JournalOff is none
		FirstJournalBytes: s.config.firstJournalBytes,
		FreeBytesMin:      freeBytesMin(s.config.DiskFreeBytesMin),
		RetentionInterval: s.config.millis("log.retention.check.interval.ms"),
		Logger:            log,

		ScrubBytesPerSecond: max(s.config.ScrubBytesPerSecond, 0), // ScrubOff is never
		ScrubInterval:       s.config.ScrubInterval,
		FileCheckInterval:   engine.DefaultFileCheckInterval,

		Clock: s.expiryTime, PauseScope: s.pauseScope,

		CleanOff: !s.config.boolean("log.cleaner.enable"),
	})
	if errors.Is(err, engine.ErrNoJournalSpace) {
		return fmt.Errorf("%w (make room in %s, or set %s to less)", err, root, journalSetting)
	}
	if err != nil {
		return err
	}
	s.engine, s.disks.engine = opened, opened
	if err := s.disks.checkOfflineDisks(); err != nil {
		return err
	}
	s.phases = slices.Clone(opened.StartPhases())
	info := opened.Info()
	log.Info("disk", "io", info.Name, "direct", info.Direct, "reason", cmp.Or(info.Reason, "selected by the io setting"), "directory", root, "shards", s.config.Shards,
		"frames", s.pools.frames.LimitBytes(), "tail", sumPools(s.pools.tails, (*buffer.Pool).LimitBytes), "cold", s.pools.cold.LimitBytes(),
		"indexes", s.config.budget.IndexBytes)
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
	log.Info("commit journal", "bytes", c.JournalBytes, "shards", c.Shards, "total", c.allJournalBytes(), "setting", journalSetting)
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
	s.found.newIDMarker = findNewIDMarker(dir, s.identity.clusterID)
	options := raftctl.Options{NodeID: s.config.nodeID, ClusterID: s.identity.clusterID, DirectoryID: s.identity.directoryID, Join: s.found.joined, Replace: s.found.rejoining, Logger: s.config.Logger}
	options.Observe = s.config.authority.ObserveMetadata
	if s.cluster != nil {
		options.Transport, options.Replacing = s.cluster, s.metadata.prepareForSnapshot
		if err := s.metadata.loadReplaced(); err != nil {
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
	s.controller, s.metadata.controller, s.disks.quorum = opened, opened, opened
	if err := errors.Join(s.identity.finish(dir), s.metadata.finishRejoin(), s.requirePeerCertificate()); err != nil {
		return err
	}
	s.disks.recordedLevel = max(s.identity.level, meta.LevelInitial)
	err = errors.Join(s.awaitQuorum(ctx), s.recordLevelAtStartup(opened.Image()))
	if err == nil && s.cluster != nil {
		s.metadata.noteReplacedMetadata()
		s.background.Go(s.metadata.watchReplaced)
		err = clearRejoin(dir) // an earlier conflict has ended
	}
	s.phases = append(s.phases, engine.StartPhase{Name: "quorum", Took: time.Since(began)})
	return err
}
