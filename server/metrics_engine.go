package server

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/engine"
)

// engineMetrics is what is exported of the storage engine without labels.
var engineMetrics = []metric{
	{"engine_appends_total", "Batches appended.", counter, func(s *sample) float64 { return float64(s.engine.Appends) }},
	{"engine_append_bytes_total", "Bytes appended, as leader or follower (Kafka: BytesInPerSec plus ReplicationBytesInPerSec).", counter, func(s *sample) float64 { return float64(s.engine.AppendBytes) }},
	{"engine_writes_total", "Writes to segments.", counter, func(s *sample) float64 { return float64(s.engine.Writes) }},
	{"engine_write_bytes_total", "Bytes written to segments, in whole blocks.", counter, func(s *sample) float64 { return float64(s.engine.WriteBytes) }},
	{"engine_short_writes_total", "Short writes that were resubmitted.", counter, func(s *sample) float64 { return float64(s.engine.ShortWrites) }},
	{"engine_flushes_total", "Segment fsync rounds, each covering all waiting logs (Kafka: LogFlushRateAndTimeMs).", counter, func(s *sample) float64 { return float64(s.engine.Flushes) }},
	{"engine_flush_seconds_total", "Time spent in segment fsync rounds, in seconds.", counter, func(s *sample) float64 { return s.engine.FlushTime.Seconds() }},
	{"engine_rolls_total", "Segments rolled by size or age.", counter, func(s *sample) float64 { return float64(s.engine.Rolls) }},
	{"engine_tail_evictions_total", "Chunks evicted from the tail cache.", counter, func(s *sample) float64 { return float64(s.engine.Evictions) }},
	{"engine_logs", "Open logs.", gauge, func(s *sample) float64 { return float64(s.engine.Logs) }},
	{"engine_poisoned_logs", "Logs that reject appends after a disk failure.", gauge, func(s *sample) float64 { return float64(s.engine.PoisonedLogs) }},
	{"engine_tail_bytes", "Memory of the tails of logs: dirty bytes and cache.", gauge, func(s *sample) float64 { return float64(s.engine.TailBytes) }},
	{"engine_index_bytes", "Memory of the indexes of active and sealed segments.", gauge, func(s *sample) float64 { return float64(s.engine.IndexBytes) }},
	{"engine_files_open", "Segment files that are open.", gauge, func(s *sample) float64 { return float64(s.engine.FilesOpen) }},
	{"engine_waiting_appends", "Batches that wait for memory, disk space or room in the commit journal.", gauge, func(s *sample) float64 { return float64(s.engine.WaitingAppends) }},
	{"engine_parked_reads", "Fetches that wait for records (Kafka: PurgatorySize of Fetch).", gauge, func(s *sample) float64 { return float64(s.engine.ParkedReads) }},
	{"engine_cache_window_seconds", "Time span of the tail cache, minimum over shards: consumers with less lag need neither spare RAM nor the disk. Equals the uptime until the first eviction.", gauge, func(s *sample) float64 { return s.engine.CacheWindow.Seconds() }},
	{"engine_tail_reads_total", "Partition reads served from memory (cache hits).", counter, func(s *sample) float64 { return float64(s.engine.TailReads) }},
	{"engine_tail_read_bytes_total", "Bytes served from memory: hits.", counter, func(s *sample) float64 { return float64(s.engine.TailReadBytes) }},
	{"engine_cold_reads_total", "Partition reads served from disk (cache misses).", counter, func(s *sample) float64 { return float64(s.engine.ColdReads) }},
	{"engine_cold_read_bytes_total", "Bytes served from disk: misses.", counter, func(s *sample) float64 { return float64(s.engine.ColdReadBytes) }},
	{"engine_background_slowdown", "8 while background work is held to its share of a busy disk, and otherwise 1.", gauge, func(s *sample) float64 { return float64(s.engine.BackgroundSlowdown) }},
	{"engine_cold_device_bytes_total", "Bytes read from disk for fetches that missed the caches, with read-ahead.", counter, func(s *sample) float64 { return float64(s.engine.ColdDeviceBytes) }},
	{"engine_cold_cache_bytes", "Memory that caches records read from disk.", gauge, func(s *sample) float64 { return float64(s.engine.ColdCacheBytes) }},
	{"engine_cold_cache_hit_bytes_total", "Bytes served from the cache of disk reads or from spare RAM. They also count as served from memory.", counter, func(s *sample) float64 { return float64(s.engine.ColdHitBytes) }},
	{"engine_spare_ram_bytes", "Records cached in RAM outside the memory budget. Pages that the kernel has taken back count until a read misses them.", gauge, func(s *sample) float64 { return float64(s.engine.SpareRAMBytes) }},
	{"engine_spare_ram_limit_bytes", "Limit of that cache, or 0 if there is none.", gauge, func(s *sample) float64 { return float64(s.engine.SpareRAMLimit) }},
	{"engine_cold_waits_total", "Times that a read from disk waited for memory.", counter, func(s *sample) float64 { return float64(s.engine.ColdWaits) }},
	{"engine_read_ahead_bytes_total", "Bytes read ahead.", counter, func(s *sample) float64 { return float64(s.engine.AheadBytes) }},
	{"engine_read_ahead_hit_bytes_total", "Bytes served from read-ahead buffers.", counter, func(s *sample) float64 { return float64(s.engine.AheadHitBytes) }},
	{"engine_read_ahead_wasted_bytes_total", "Bytes read ahead and discarded unused.", counter, func(s *sample) float64 { return float64(s.engine.AheadWasteBytes) }},
	{"engine_restored_bytes_total", "Bytes reread because a pending response's memory was reclaimed.", counter, func(s *sample) float64 { return float64(s.engine.RestoredBytes) }},
	{"engine_corruptions_total", "Stored ranges found corrupt.", counter, func(s *sample) float64 { return float64(s.engine.Corruptions) }},
	{"engine_repaired_ranges_total", "Corrupt or missing ranges that were replaced by a copy or an accepted gap.", counter, func(s *sample) float64 { return float64(s.engine.Patches) }},
	{"engine_repair_fetched_bytes_total", "Bytes of batches that were fetched for such ranges.", counter, func(s *sample) float64 { return float64(s.engine.PatchFetchedBytes) }},
	{"engine_repair_written_bytes_total", "Bytes that repairs wrote to segment files.", counter, func(s *sample) float64 { return float64(s.engine.PatchWrittenBytes) }},
	{"engine_damaged_ranges", "Corrupt ranges quarantined in open logs.", gauge, func(s *sample) float64 { return float64(s.engine.DamagedRanges) }},
	{"engine_read_errors_total", "Failed disk reads.", counter, func(s *sample) float64 { return float64(s.engine.ReadErrors) }},
	{"engine_rereads_total", "Reads retried after transient corruption: a sign of a bad controller, cable or memory.", counter, func(s *sample) float64 { return float64(s.engine.Rereads) }},
	{"engine_indexes_rebuilt_total", "Segment indexes rebuilt because they were missing, corrupt or wrong.", counter, func(s *sample) float64 { return float64(s.engine.IndexesRebuilt) }},
	{"engine_scrub_bytes_total", "Bytes of sealed segments verified by the scrubber.", counter, func(s *sample) float64 { return float64(s.engine.ScrubBytes) }},
	{"engine_scrub_passes_total", "Scrub passes completed, across all shards.", counter, func(s *sample) float64 { return float64(s.engine.ScrubPasses) }},
	{"engine_scrub_last_pass_age_seconds", "Time since the last complete scrub pass, or since startup.", gauge, func(s *sample) float64 { return s.engine.ScrubAge.Seconds() }},
	{"engine_scrub_progress", "Completed fraction of the current or last scrub pass.", gauge, func(s *sample) float64 { return ratio(s.engine.ScrubDoneBytes, s.engine.ScrubTotalBytes) }},
	{"engine_oldest_operation_seconds", "Age of the oldest in-flight disk operation, accurate to about a second.", gauge, func(s *sample) float64 { return s.engine.OldestOperation.Seconds() }},
	{"engine_shards_in_use", "Shards that have logs, including the first shard of each disk.", gauge, func(s *sample) float64 { return float64(s.engine.ShardsInUse) }},
	{"engine_shard_moves_total", "Logs moved to another shard of their disk.", counter, func(s *sample) float64 { return float64(s.engine.MovedLogs) }},
	{"engine_slow_shards", "Shards whose disk has not responded for five seconds.", gauge, func(s *sample) float64 { return float64(s.engine.SlowShards) }},
	{"engine_slow_total", "Disk stalls of five seconds or more.", counter, func(s *sample) float64 { return float64(s.engine.SlowTimes) }},
	{"engine_disk_moves", "Moves between disks that are queued or running.", gauge, func(s *sample) float64 { return float64(s.moves.Active) }},
	{"engine_disk_moves_completed_total", "Logs moved to another disk.", counter, func(s *sample) float64 { return float64(s.moves.Completed) }},
	{"engine_disk_moves_failed_total", "Moves between disks that failed.", counter, func(s *sample) float64 { return float64(s.moves.Failed) }},
	{"engine_disk_move_bytes_total", "Bytes copied between disks.", counter, func(s *sample) float64 { return float64(s.moves.CopiedBytes) }},
	{"engine_disk_move_last_pause_seconds", "Time that requests waited for the last move between disks.", gauge, func(s *sample) float64 { return s.moves.LastPause.Seconds() }},
	{"engine_checkpoints_total", "Recovery checkpoints written.", counter, func(s *sample) float64 { return float64(s.engine.Checkpoints) }},
	{"engine_segments_deleted_total", "Segments that retention removed.", counter, func(s *sample) float64 { return float64(s.engine.SegmentsDeleted) }},
	{"engine_compacted_logs", "Logs whose cleanup.policy contains compact.", gauge, func(s *sample) float64 { return float64(s.engine.CompactedLogs) }},
	{"engine_uncleanable_logs", "Logs whose last compaction failed and will be retried (Kafka: uncleanable-partitions-count).", gauge, func(s *sample) float64 { return float64(s.engine.Uncleanable) }},
	{"engine_compaction_dirty_ratio_max", "Largest dirty ratio of any compacted log (Kafka: max-dirty-percent).", gauge, func(s *sample) float64 { return s.engine.DirtyRatioMax }},
	{"engine_compaction_overdue_seconds", "Time by which the oldest uncompacted record exceeds max.compaction.lag.ms.", gauge, func(s *sample) float64 { return s.engine.CleanOverdue.Seconds() }},
	{"engine_compactions_total", "Compaction passes completed.", counter, func(s *sample) float64 { return float64(s.engine.Cleans) }},
	{"engine_compaction_failures_total", "Compaction passes that failed.", counter, func(s *sample) float64 { return float64(s.engine.CleanFailures) }},
	{"engine_compaction_seconds_total", "Time that compaction took.", counter, func(s *sample) float64 { return s.engine.CleanTime.Seconds() }},
	{"engine_compaction_read_bytes_total", "Bytes that compaction read.", counter, func(s *sample) float64 { return float64(s.engine.CleanReadBytes) }},
	{"engine_compaction_write_bytes_total", "Bytes that compaction wrote.", counter, func(s *sample) float64 { return float64(s.engine.CleanWriteBytes) }},
	{"engine_compaction_dropped_records_total", "Superseded records and expired tombstones removed by compaction.", counter, func(s *sample) float64 { return float64(s.engine.CleanDropped) }},
	{"engine_recovered_bytes_total", "Bytes read to open logs.", counter, func(s *sample) float64 { return float64(s.engine.RecoveredBytes) }},
	{"engine_recovery_seconds_total", "Total time spent opening logs.", counter, func(s *sample) float64 { return s.engine.RecoveryTime.Seconds() }},
	{"engine_oldest_unflushed_seconds", "Age of the oldest batch written to a segment but not yet fsynced.", gauge, func(s *sample) float64 { return s.engine.OldestUnflushed.Seconds() }},
	{"engine_write_groups_total", "Journal and segment writes submitted while ringlog_disk_write_load was above 0.", counter, func(s *sample) float64 { return float64(s.engine.WriteGroups) }},
	{"engine_staged_appends_total", "Relaxed batches copied to the staging file, so that their acknowledgement need not wait for the device.", counter, func(s *sample) float64 { return float64(s.engine.StagedAppends) }},
	{"engine_relaxed_appends_total", "Batches for topics whose flush.messages is above 1.", counter, func(s *sample) float64 { return float64(s.engine.RelaxedAppends) }},
	{"engine_dirty_bytes", "Bytes in memory not yet written to a segment.", gauge, func(s *sample) float64 { return float64(s.engine.DirtyBytes) }},
	{"engine_write_back_bytes_total", "Bytes written to segments after the commit journal had made them durable, in whole blocks.", counter, func(s *sample) float64 { return float64(s.engine.BackBytes) }},
	{"engine_write_amplification", "Device bytes written per byte appended since startup, excluding zero-fill; 0 before the first append.", gauge, func(s *sample) float64 {
		return ratio(s.engine.DeviceBytes()-s.engine.PreparedBytes, s.engine.AppendBytes)
	}},
	{"engine_spills_total", "Spill files written for journal entries that could not be written to their segments.", counter, func(s *sample) float64 { return float64(s.engine.Spills) }},
	{"engine_poisoned_shards", "Shards that reject appends after a commit journal or file system failure.", gauge, func(s *sample) float64 { return float64(s.engine.PoisonedShards) }},
	{"engine_space_refusals_total", "Batches rejected for lack of disk space.", counter, func(s *sample) float64 { return float64(s.engine.SpaceRefusals) }},
	{"engine_disk_bytes", "Size of the data directory's file system (of several, the one with the least room); reported when ringlog.disk.free.min.bytes is above 0.", gauge, func(s *sample) float64 { return float64(s.engine.DiskBytes) }},
	{"engine_disk_free_bytes", "Disk space available to the broker, on the disk with the least room.", gauge, func(s *sample) float64 { return float64(s.engine.DiskFreeBytes) }},
	{"engine_disk_free_min_bytes", "Free-space minimum below which appends that need new space are rejected.", gauge, func(s *sample) float64 { return float64(s.engine.DiskFreeMin) }},
	{"engine_disk_low", "Shards rejecting appends because free space is below the minimum.", gauge, func(s *sample) float64 { return float64(s.engine.DiskLow) }},

	{"engine_journal_bytes", "Size of the commit journals of all shards, 0 without one.", gauge, func(s *sample) float64 { return float64(s.engine.JournalBytes) }},
	{"engine_journal_used_bytes", "Commit journal bytes not yet trimmed.", gauge, func(s *sample) float64 { return float64(s.engine.JournalUsedBytes) }},
	{"engine_journal_oldest_seconds", "Age of the oldest untrimmed journal entry.", gauge, func(s *sample) float64 { return s.engine.OldestJournaled.Seconds() }},
	{"engine_journal_appends_total", "Batches written to the commit journal rather than directly to segments.", counter, func(s *sample) float64 { return float64(s.engine.JournalAppends) }},
	{"engine_journal_append_bytes_total", "Batch bytes written to the commit journal.", counter, func(s *sample) float64 { return float64(s.engine.JournalAppendBytes) }},
	{"engine_journal_frames_total", "Frames written to the commit journal.", counter, func(s *sample) float64 { return float64(s.engine.Frames) }},
	{"engine_journal_entries_total", "Journal entries written, one per log and frame.", counter, func(s *sample) float64 { return float64(s.engine.FrameEntries) }},
	{"engine_journal_fulls_total", "Times appends stalled on a full commit journal.", counter, func(s *sample) float64 { return float64(s.engine.JournalFulls) }},
	{"engine_journal_full_seconds_total", "Time appends spent stalled on a full commit journal.", counter, func(s *sample) float64 { return s.engine.JournalFullTime.Seconds() }},
	{"engine_journal_trims_total", "Commit journal trims.", counter, func(s *sample) float64 { return float64(s.engine.Trims) }},
	{"engine_journal_trim_seconds_total", "Time spent in journal trims, including write-back, fsync and checkpoint.", counter, func(s *sample) float64 { return s.engine.TrimTime.Seconds() }},
}

// shardMetrics is what shows how evenly the shards of the engine are loaded.
var shardMetrics = []struct {
	description *prometheus.Desc
	kind        prometheus.ValueType
	value       func(m *engine.Metrics) int64
}{
	{shardDescription("logs", "Open logs, by shard."), gauge, func(m *engine.Metrics) int64 { return m.Logs }},
	{shardDescription("append_bytes_total", "Bytes appended, by shard."), counter, func(m *engine.Metrics) int64 { return m.AppendBytes }},
	{shardDescription("flushes_total", "Segment fsync rounds, by shard."), counter, func(m *engine.Metrics) int64 { return m.Flushes }},
	{shardDescription("commits_total", "Commit journal fsyncs, by shard."), counter, func(m *engine.Metrics) int64 { return m.Commits }},
	{shardDescription("dirty_bytes", "Bytes in memory not yet written to a segment, by shard."), gauge, func(m *engine.Metrics) int64 { return m.DirtyBytes }},
	{shardDescription("journal_used_bytes", "Commit journal bytes not yet trimmed, by shard."), gauge, func(m *engine.Metrics) int64 { return m.JournalUsedBytes }},
	{shardDescription("poisoned", "Whether the shard rejects appends after a commit journal or file system failure."), gauge, func(m *engine.Metrics) int64 { return m.PoisonedShards }},
}

func shardDescription(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(metricNamePrefix+"shard_"+name, help, []string{"shard"}, nil)
}

// deviceBytes tells what the device was given to write. With appended bytes it is the amplification.
var deviceBytes = prometheus.NewDesc(metricNamePrefix+"engine_device_bytes_total",
	"Bytes written to the device, by purpose: commit journal, segments, zero-fill and other files.", []string{"kind"}, nil)

// engineHistograms is how long flushes take.
var engineHistograms = []struct {
	description *prometheus.Desc
	times       func(m *engine.Metrics) (*engine.Durations, time.Duration)
}{
	{prometheus.NewDesc(metricNamePrefix+"engine_journal_flush_seconds", "Latency of a commit journal fsync (one group commit).", nil, nil),
		func(m *engine.Metrics) (*engine.Durations, time.Duration) { return &m.CommitTimes, m.CommitTime }},
	{prometheus.NewDesc(metricNamePrefix+"engine_segment_flush_seconds", "Latency of a segment fsync round.", nil, nil),
		func(m *engine.Metrics) (*engine.Durations, time.Duration) { return &m.FlushTimes, m.FlushTime }},
}

// engineDescriptions lists what of the engine has labels or classes.
func engineDescriptions() []*prometheus.Desc {
	list := []*prometheus.Desc{deviceBytes}
	for _, m := range shardMetrics {
		list = append(list, m.description)
	}
	for _, h := range engineHistograms {
		list = append(list, h.description)
	}
	return list
}

// collectEngine sends what engineDescriptions lists.
func collectEngine(m *engine.Metrics, out chan<- prometheus.Metric) {
	for kind, bytes := range map[string]int64{"journal": m.FrameBytes, "segment": m.WriteBytes, "prepared": m.PreparedBytes, "other": m.OtherBytes} {
		out <- prometheus.MustNewConstMetric(deviceBytes, counter, float64(bytes), kind)
	}
	for n := range m.Shards {
		for _, of := range shardMetrics {
			out <- prometheus.MustNewConstMetric(of.description, of.kind, float64(of.value(&m.Shards[n])), strconv.Itoa(n))
		}
	}
	for _, h := range engineHistograms {
		times, sum := h.times(m)
		out <- histogram(h.description, times[:], engine.DurationLimit, sum)
	}
}

// histogram turns counts of durations by class into Prometheus' form, where each class counts those below it too. limit
// says where a class ends; the last has no end.
func histogram(description *prometheus.Desc, counts []int64, limit func(class int) time.Duration, sum time.Duration, labels ...string) prometheus.Metric {
	classes, below, last := make(map[float64]uint64, len(counts)-1), uint64(0), len(counts)-1
	for class, count := range counts[:last] {
		below += uint64(count)
		classes[limit(class).Seconds()] = below
	}
	return prometheus.MustNewConstHistogram(description, below+uint64(counts[last]), sum.Seconds(), classes, labels...)
}

// ratio is a divided by b, 0 when there is nothing to divide by.
func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}
