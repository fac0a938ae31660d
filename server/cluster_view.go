package server

import (
	"context"
	"time"

	"ringlog/admin/clusterview"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// startView begins the history and lets peers query it. REQUIRES: every part has started.
func (s *Server) startView() {
	startedAt := time.Now().UTC()
	source := clusterview.Source{
		Broker:   s.broker,
		Describe: func() clusterview.Broker { return s.describeBroker(startedAt) },
		Disk: func() (bytes, free int64) {
			_, sum := s.describeDisks()
			return sum.Bytes, sum.FreeBytes
		},
	}
	s.view.Start(source)
	s.background.Go(func() { s.view.Run(s.stopping) })
	s.background.Go(func() { s.broker.Stalls().Run(s.stopping) })
}

func (s *Server) describeBroker(startedAt time.Time) clusterview.Broker {
	var counted topicLook
	for topic := range s.broker.Topics() {
		counted.count(topic, s.config.nodeID)
	}
	facts := s.healthFacts()
	facts.Settings, facts.Overrides = health.Settings(s.broker.Defaults()), health.Overrides(s.broker.Defaults())
	probe, stored, partitions := withProblems(s.health(context.Background()), facts, true), s.engine.Metrics(), counted.partitions
	disks, space := s.describeDisks()
	return clusterview.Broker{
		Node: s.config.nodeID, Version: s.config.Version, StartedAt: startedAt, Ready: probe.Ready, Healthy: probe.Healthy, Health: probe.Sentence, Facts: facts,
		Controller: s.controller.Status().LeaderID, PartitionsLed: partitions.led, Replicas: int(stored.Logs),
		UnderReplicated: partitions.underReplicated, UnderMinISR: partitions.underMinISR, OfflineLogs: s.broker.OfflineLogs(), PoisonedLogs: stored.PoisonedLogs,
		Connections: s.listener.Metrics().ConnectionsOpen.Load(), Disks: disks, DiskBytes: space.Bytes, DiskFreeBytes: space.FreeBytes, DiskKeptFreeBytes: space.KeptFreeBytes,
		MemoryBytes: s.config.MemoryBytes, CPUs: availableCores, CacheWindowSeconds: stored.CacheWindow.Seconds(),
	}
}

func (s *Server) describeDisks() (disks []clusterview.Disk, sum clusterview.Disk) {
	for _, d := range s.sampleDisks() {
		disks = append(disks, clusterview.Disk{Path: d.Directory, Disk: adminwire.DescribeDisk(d.Err, d.Full),
			Replicas: d.Logs, Bytes: d.TotalBytes, FreeBytes: d.FreeBytes, KeptFreeBytes: d.shards.DiskFreeMin})
		sum.Bytes += d.TotalBytes
		sum.FreeBytes += d.FreeBytes
		sum.KeptFreeBytes += d.shards.DiskFreeMin
	}
	return disks, sum
}
