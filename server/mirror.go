package server

import (
	"context"
	"math"
	"slices"

	"ringlog/broker/mirror"
	"ringlog/meta"
)

func (r *resolved) mirrorFiles() []string {
	return slices.DeleteFunc(meta.ParseConfigList(r.value(mirror.FilesSetting)), func(path string) bool { return path == "" })
}

// checkMirrorFiles comes before the logs are recovered, which may take long.
func (s *Server) checkMirrorFiles(context.Context) error {
	return mirror.CheckFiles(s.config.mirrorFiles(), s.config.Logger)
}

// startMirrors gives fetched batches as much of the Go heap as large requests have.
func (s *Server) startMirrors() {
	s.mirrors = mirror.Start(mirror.Options{Broker: s.broker, Files: s.config.mirrorFiles(), MemoryBytes: s.config.budget.requestBytes(), Logger: s.config.Logger})
}

var mirrorMetrics = []metric{
	{"mirror_partitions", "Mirrored partitions that this broker leads, until they are promoted.", gauge,
		func(s *sample) float64 { return float64(s.mirror.Partitions) }},
	{"mirror_failing_partitions", "Those of them that are not being copied, unless they are paused.", gauge,
		func(s *sample) float64 { return float64(s.mirror.Failing) }},
	{"mirror_unknown_lag_partitions", "Those of them whose lag is unknown, because they are failing, paused or starting.", gauge,
		func(s *sample) float64 { return float64(s.mirror.UnknownLag) }},
	{"mirror_lag_records", "Offsets that the others are behind their source; NaN if the lag of all is unknown.", gauge,
		func(s *sample) float64 { return knownLag(s.mirror, float64(s.mirror.LagRecords)) }},
	{"mirror_lag_seconds", "Longest time since one of them had all its source's records; NaN if the lag of all is unknown.", gauge,
		func(s *sample) float64 { return knownLag(s.mirror, s.mirror.LagSeconds) }},
	{"mirror_failing_polls", "Mirrors whose topics, settings or group offsets this broker failed to follow at its last attempt.", gauge,
		func(s *sample) float64 { return float64(s.mirror.PollsFailing) }},
	{"mirror_group_offsets_age_seconds", "Age of the oldest complete copy of a mirror's group offsets, on the broker that follows them.", gauge,
		func(s *sample) float64 { return s.mirror.GroupsAgeSeconds }},
	{"mirror_copied_bytes_total", "Batch bytes copied from sources and committed.", counter,
		func(s *sample) float64 { return float64(s.mirror.CopiedBytes) }},
	{"mirror_lost_records_total", "Offsets that a source deleted before they were copied.", counter,
		func(s *sample) float64 { return float64(s.mirror.LostRecords) }},
}

func knownLag(m mirror.Metrics, lag float64) float64 {
	if m.UnknownLag > 0 && m.UnknownLag == m.Partitions {
		return math.NaN()
	}
	return lag
}
