package meta

import "math"

// offsetsTopicConfigs are those of the internal topic that holds committed offsets. They count when it is
// created, at the first need of a coordinator.
var offsetsTopicConfigs = []*ConfigKey{
	{Name: "offsets.topic.num.partitions", Type: ConfigInt, Default: "50", check: between(1, PartitionsPerRequestMax),
		Documentation: "Partitions of the offsets topic. Groups are hashed to them, so do not change it after the topic exists."},
	{Name: "offsets.topic.replication.factor", Type: ConfigShort, Default: "3", check: between(1, ReplicationFactorMax),
		Documentation: "Replication factor of the offsets topic, capped at the number of brokers."},
	{Name: "offsets.topic.segment.bytes", Type: ConfigInt, Default: "104857600", check: atLeast(1),
		Documentation: "Segment size of the offsets topic. Smaller segments are compacted sooner and load faster."},
}

// offsetConfigs are those of committed offsets.
var offsetConfigs = []*ConfigKey{
	{Name: "offset.metadata.max.bytes", Type: ConfigInt, Default: "4096", check: between(0, math.MaxInt16),
		Documentation: "Maximum size of the metadata committed with an offset, in bytes."},
	{Name: "offsets.retention.minutes", Type: ConfigInt, Default: "10080", check: atLeast(1),
		Documentation: "How long the offsets of an empty group are kept, in minutes. Unless it is set, older offsets stay while they are within the log and ringlog.groups.bytes has room."},
	{Name: "offsets.retention.check.interval.ms", Type: ConfigLong, Default: "600000", check: atLeast(1),
		Documentation: "Interval between checks for expired offsets, in milliseconds."},
}

// classicGroupConfigs are those of groups whose members assign partitions among themselves.
var classicGroupConfigs = []*ConfigKey{
	{Name: "group.initial.rebalance.delay.ms", Type: ConfigInt, Default: "3000", check: atLeast(0),
		Documentation: "How long an empty group waits for more members before its first rebalance, in milliseconds. Each join extends it, up to the rebalance timeout. With 0, every starting consumer causes a rebalance."},
	{Name: "group.min.session.timeout.ms", Type: ConfigInt, Default: "6000", check: atLeast(1),
		Documentation: "Minimum session timeout of a classic group member, in milliseconds."},
	{Name: "group.max.session.timeout.ms", Type: ConfigInt, Default: "1800000", check: atLeast(1),
		Documentation: "Maximum session timeout of a classic group member, in milliseconds."},
	{Name: "group.max.size", Type: ConfigInt, Default: "2147483647", check: atLeast(1),
		Documentation: "Maximum members of a classic group. Further joins are rejected."},
}
