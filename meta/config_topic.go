package meta

import (
	"slices"
)

const maxLong = "9223372036854775807"

// same, inLog and inCleaner name synonyms the way Kafka does.
func same(name string) []ConfigSynonym      { return []ConfigSynonym{{Name: name, Millis: 1}} }
func inLog(name string) []ConfigSynonym     { return same("log." + name) }
func inCleaner(name string) []ConfigSynonym { return same("log.cleaner." + name) }

// topicConfigs has every topic configuration of Kafka 4.4
// (org.apache.kafka.common.config.TopicConfig, LogConfig, QuotaConfig), with
// Kafka's types, ranges and defaults, and those of Ringlog alone, which begin with its name. One default differs on purpose:
// flush.messages is 1 here, so that what is acknowledged is on the disk.
var topicConfigs = newConfigTable(dynamic(slices.Concat(retentionConfigs, segmentConfigs, messageConfigs, compactionConfigs, replicationConfigs, tierConfigs)))

// dynamic marks keys that can be changed at any time.
func dynamic(keys []*ConfigKey) []*ConfigKey {
	for _, key := range keys {
		key.Dynamic = true
	}
	return keys
}

var retentionConfigs = []*ConfigKey{
	{Name: "cleanup.policy", Type: ConfigList, Default: "delete", check: listOf("compact", "delete"),
		Synonyms:      inLog("cleanup.policy"),
		Documentation: "What happens to old records: delete removes whole segments by age and size, compact keeps the newest record of each key; both together do both, an empty list keeps everything."},
	{Name: "retention.ms", Type: ConfigLong, Default: "604800000", check: atLeast(-1),
		Synonyms:      []ConfigSynonym{{"log.retention.ms", 1}, {"log.retention.minutes", 60_000}, {"log.retention.hours", 3_600_000}},
		Documentation: "How long a segment is kept after its last append, in milliseconds of broker time; -1 means forever."},
	{Name: "retention.bytes", Type: ConfigLong, Default: "-1", Synonyms: inLog("retention.bytes"),
		Documentation: "Bytes kept per partition before its oldest segments are deleted; negative means unlimited."},
	{Name: "ringlog.retention.strict", Type: ConfigBoolean, Default: "false", Synonyms: same("ringlog.retention.strict"),
		Documentation: "Whether retention.ms is an upper bound on record age instead of a lower bound, even on an idle topic. Segments then span at most a tenth of it and are deleted that much earlier."},
	{Name: "ringlog.retention.timestamp", Type: ConfigString, Default: "append", check: oneOf("append", "record"), Synonyms: same("ringlog.retention.timestamp"),
		Documentation: "What retention.ms counts from: append is the broker's time of a segment's last append; record is its largest record timestamp, as in Kafka."},
	{Name: "file.delete.delay.ms", Type: ConfigLong, Default: "60000", check: atLeast(0), Synonyms: inLog("segment.delete.delay.ms"),
		Documentation: "How long the files of a removed segment stay on disk, in milliseconds."},
}

var segmentConfigs = []*ConfigKey{
	{Name: "segment.bytes", Type: ConfigInt, Default: "1073741824", check: atLeast(1 << 20), Synonyms: inLog("segment.bytes"),
		Documentation: "Size at which a segment is rolled, in bytes. Retention deletes whole segments."},
	{Name: "segment.ms", Type: ConfigLong, Default: "604800000", check: atLeast(1),
		Synonyms:      []ConfigSynonym{{"log.roll.ms", 1}, {"log.roll.hours", 3_600_000}},
		Documentation: "Age at which a segment is rolled even if it is not full, in milliseconds."},
	{Name: "segment.jitter.ms", Type: ConfigLong, Default: "0", check: atLeast(0),
		Synonyms:      []ConfigSynonym{{"log.roll.jitter.ms", 1}, {"log.roll.jitter.hours", 3_600_000}},
		Documentation: "Maximum random jitter subtracted from segment.ms, in milliseconds."},
	{Name: "segment.index.bytes", Type: ConfigInt, Default: "10485760", check: atLeast(4), Synonyms: inLog("index.size.max.bytes"),
		Documentation: "Maximum size of a segment index. Accepted, but has no effect."},
	{Name: "index.interval.bytes", Type: ConfigInt, Default: "4096", check: atLeast(0), Synonyms: inLog("index.interval.bytes"),
		Documentation: "Approximate bytes of log data between index entries. Entries are further apart when the memory for indexes is full."},
	{Name: "flush.messages", Type: ConfigLong, Default: "1", check: atLeast(1), Synonyms: inLog("flush.interval.messages"),
		Documentation: "With 1, records are fsynced before they are acknowledged. With a larger value they are acknowledged once written and fsynced after that many records or flush.ms; power loss can lose the rest. Kafka does not fsync by default."},
	{Name: "flush.ms", Type: ConfigLong, Default: maxLong, check: atLeast(0),
		Synonyms:      []ConfigSynonym{{"log.flush.interval.ms", 1}, {"log.flush.scheduler.interval.ms", 1}},
		Documentation: "With flush.messages above 1: maximum time before written records are fsynced, in milliseconds."},
	{Name: "preallocate", Type: ConfigBoolean, Default: "false", Synonyms: inLog("preallocate"),
		Documentation: "Whether to preallocate segments. Ignored: the engine always preallocates incrementally."},
}

var messageConfigs = []*ConfigKey{
	{Name: "max.message.bytes", Type: ConfigInt, Default: "1048588", check: atLeast(0), Synonyms: same("message.max.bytes"),
		Documentation: "The largest record batch that is accepted, in bytes after compression."},
	{Name: "max.decompressed.message.bytes", Type: ConfigInt, Default: "2147483639", check: between(1, 2147483639),
		Synonyms:      same("max.decompressed.message.bytes"),
		Documentation: "Maximum size of a record after decompression, in bytes."},
	{Name: "message.timestamp.type", Type: ConfigString, Default: "CreateTime", check: oneOf("CreateTime", "LogAppendTime"), Synonyms: inLog("message.timestamp.type"),
		Documentation: "Whether records carry the producer's timestamp (CreateTime) or the broker's (LogAppendTime)."},
	{Name: "message.timestamp.before.max.ms", Type: ConfigLong, Default: maxLong, check: atLeast(0), Synonyms: inLog("message.timestamp.before.max.ms"),
		Documentation: "How far a record timestamp may be behind the broker's clock, in milliseconds. Ignored with LogAppendTime."},
	{Name: "message.timestamp.after.max.ms", Type: ConfigLong, Default: "3600000", check: atLeast(0), Synonyms: inLog("message.timestamp.after.max.ms"),
		Documentation: "How far a record timestamp may be ahead of the broker's clock, in milliseconds. Ignored with LogAppendTime."},
	{Name: "compression.type", Type: ConfigString, Default: "producer", Synonyms: same("compression.type"),
		check:         oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
		Documentation: "Codec of stored batches. The value producer keeps the original codec; otherwise the broker recompresses batches that use a different one."},
	{Name: "compression.gzip.level", Type: ConfigInt, Default: "-1", check: defaultOr(-1, 1, 9), Synonyms: same("compression.gzip.level"),
		Documentation: "The level of compression.type=gzip."},
	{Name: "compression.lz4.level", Type: ConfigInt, Default: "9", check: between(1, 17), Synonyms: same("compression.lz4.level"),
		Documentation: "The level of compression.type=lz4."},
	{Name: "compression.zstd.level", Type: ConfigInt, Default: "3", check: between(-131072, 22), Synonyms: same("compression.zstd.level"),
		Documentation: "The level of compression.type=zstd."},
	{Name: "errors.deadletterqueue.group.enable", Type: ConfigBoolean, Default: "false",
		Documentation: "Whether share groups may write records that could not be processed to this topic (KIP-1191)."},
}

var compactionConfigs = []*ConfigKey{
	{Name: "min.cleanable.dirty.ratio", Type: ConfigDouble, Default: "0.5", check: ratio, Synonyms: inCleaner("min.cleanable.ratio"),
		Documentation: "Uncompacted fraction of a log, from 0 to 1, at which it becomes eligible for compaction."},
	{Name: "min.compaction.lag.ms", Type: ConfigLong, Default: "0", check: atLeast(0), Synonyms: inCleaner("min.compaction.lag.ms"),
		Documentation: "Minimum time before a record can be compacted, in milliseconds."},
	{Name: "max.compaction.lag.ms", Type: ConfigLong, Default: maxLong, check: atLeast(1), Synonyms: inCleaner("max.compaction.lag.ms"),
		Documentation: "Maximum time before a record is compacted, in milliseconds."},
	{Name: "delete.retention.ms", Type: ConfigLong, Default: "86400000", check: atLeast(0), Synonyms: inCleaner("delete.retention.ms"),
		Documentation: "How long tombstones are retained on a compacted topic, in milliseconds."},
}

var replicationConfigs = []*ConfigKey{
	{Name: "min.insync.replicas", Type: ConfigInt, Default: "1", ClusterDefault: "2", check: atLeast(1), Synonyms: same("min.insync.replicas"), decider: DecidedByEither,
		Documentation: "How many replicas must be in sync for a produce with acks=all to be accepted."},
	{Name: "unclean.leader.election.enable", Type: ConfigBoolean, Default: "false", Synonyms: same("unclean.leader.election.enable"), decider: DecidedByEither,
		Documentation: "Whether a replica that may lack committed records can become leader."},
	{Name: "leader.replication.throttled.replicas", Type: ConfigList, Default: "", check: throttledReplicas,
		Documentation: "Replicas whose leaders send at a limited rate: * or a list of partition:broker."},
	{Name: "follower.replication.throttled.replicas", Type: ConfigList, Default: "", check: throttledReplicas,
		Documentation: "Replicas whose followers fetch at a limited rate: * or a list of partition:broker."},
}

var tierConfigs = []*ConfigKey{
	{Name: "remote.storage.enable", Type: ConfigBoolean, Default: "false",
		Documentation: "Whether sealed segments are copied to tiered storage."},
	{Name: "local.retention.ms", Type: ConfigLong, Default: "-2", check: atLeast(-2), Synonyms: inLog("local.retention.ms"),
		Documentation: "How many milliseconds a copied segment stays on local disk; -2 follows retention.ms."},
	{Name: "local.retention.bytes", Type: ConfigLong, Default: "-2", check: atLeast(-2), Synonyms: inLog("local.retention.bytes"),
		Documentation: "How many bytes of a partition stay on local disk once they are copied; -2 follows retention.bytes."},
	{Name: "remote.log.copy.disable", Type: ConfigBoolean, Default: "false",
		Documentation: "Whether to stop copying segments to tiered storage and only read what is there."},
	{Name: "remote.log.delete.on.disable", Type: ConfigBoolean, Default: "false",
		Documentation: "Whether what is in tiered storage is deleted when remote.storage.enable is turned off."},
	{Name: "remote.copy.lag.ms", Type: ConfigLong, Default: "0", check: atLeast(-1),
		Documentation: "Accepted without effect: segments are uploaded as soon as they are sealed."},
	{Name: "remote.copy.lag.bytes", Type: ConfigLong, Default: "-1", check: atLeast(-1),
		Documentation: "Accepted without effect, like remote.copy.lag.ms."},
}
