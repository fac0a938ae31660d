package meta

import "slices"

// brokerConfigs has the broker configurations of Kafka that exist here. Those that
// are defaults of topic configurations are made from these, so
// that one check serves both.
var brokerConfigs = newConfigTable(slices.Concat(identityConfigs, networkConfigs, accessConfigs, topicDefaultConfigs, offsetsTopicConfigs, transactionConfigs, offsetConfigs, classicGroupConfigs,
	consumerGroupConfigs, shareBrokerConfigs(), streamsBrokerConfigs(), clusterConfigs, brokerReplicationConfigs, brokerTierConfigs, brokerMirrorConfigs, salvageConfigs, synonymConfigs()))

var identityConfigs = []*ConfigKey{
	{Name: "node.id", Type: ConfigInt, Default: "1", check: between(0, 1<<31-1), decider: DecidedByEachNode,
		Documentation: "Broker id. It is stored in the data directory and cannot change."},
	{Name: "broker.id", Type: ConfigInt, Default: "1", check: between(0, 1<<31-1), decider: DecidedByEachNode,
		Documentation: "The older name of node.id."},
	{Name: "broker.rack", Type: ConfigString, NoDefault: true,
		Documentation: "Rack or availability zone of this broker."},
	{Name: "process.roles", Type: ConfigList, Default: "broker,controller", check: listOf("broker", "controller"), decider: DecidedByEachNode,
		Documentation: "Roles of this node in a cluster. A broker stores partitions, and a controller may vote in the metadata quorum."},
	{Name: "log.dirs", Type: ConfigList, Default: "./data", decider: DecidedByEachNode,
		Documentation: "Comma-separated data directories, one for each disk."},
	{Name: "listeners", Type: ConfigList, Default: "PLAINTEXT://127.0.0.1:9092", decider: DecidedByEachNode,
		Documentation: "Where the broker listens for clients."},
	{Name: "advertised.listeners", Type: ConfigList, NoDefault: true, decider: DecidedByEachNode,
		Documentation: "Address advertised to clients. Defaults to the listener address."},
}

var networkConfigs = []*ConfigKey{
	{Name: "socket.request.max.bytes", Type: ConfigInt, Default: "104857600", check: atLeast(1024),
		Documentation: "Maximum request size in bytes. A larger request closes the connection before memory is allocated."},
	{Name: "max.connections", Type: ConfigInt, Default: "10000", check: atLeast(1), Dynamic: true, decider: DecidedByEachNode,
		Documentation: "Maximum open connections. The last sixteenth is reserved for addresses with fewer than 16; at the limit, a connection that never sent a request is evicted."},
	{Name: "max.connections.per.ip", Type: ConfigInt, Default: "2147483647", check: atLeast(1), Dynamic: true, decider: DecidedByEachNode,
		Documentation: "Maximum open connections per IP address."},
	{Name: "connections.max.idle.ms", Type: ConfigLong, Default: "600000", check: atLeast(1), decider: DecidedByEachNode,
		Documentation: "Idle time after which a connection is closed, in milliseconds."},
	{Name: "ringlog.connections.stall.timeout.ms", Type: ConfigLong, Default: "30000", check: between(1, 1<<31-1),
		Documentation: "How long a connection may take to send its first request, continue a request or read a response while the broker is short of connections or request memory. Otherwise connections.max.idle.ms applies. While others wait for request memory, a large request gets a sixth of this time for each sixteenth of its buffer."},
	{Name: "ringlog.request.control.max.bytes", Type: ConfigInt, Default: "33554432", check: atLeast(1024),
		Documentation: "The largest request other than Produce and Fetch."},
	{Name: "telemetry.max.bytes", Type: ConfigInt, Default: "1048576", check: atLeast(1),
		Documentation: "Maximum size of the metrics that a client pushes, before and after decompression. Values above 1900000 count as 1900000."},
	{Name: "fetch.max.bytes", Type: ConfigInt, Default: "57671680", check: atLeast(1024),
		Documentation: "Maximum bytes in a fetch response, regardless of the consumer's limit."},
	{Name: "max.incremental.fetch.session.cache.slots", Type: ConfigInt, Default: "1000", check: atLeast(0),
		Documentation: "Maximum number of incremental fetch sessions."},
}

var topicDefaultConfigs = []*ConfigKey{
	{Name: "auto.create.topics.enable", Type: ConfigBoolean, Default: "true",
		Documentation: "Whether a topic is created when a client asks for it by name."},
	{Name: "num.partitions", Type: ConfigInt, Default: "1", check: between(1, PartitionsPerRequestMax), decider: DecidedByEither,
		Documentation: "Default number of partitions for new topics."},
	{Name: "default.replication.factor", Type: ConfigInt, Default: "1", ClusterDefault: "3", check: between(1, ReplicationFactorMax), decider: DecidedByEither,
		Documentation: "Default replication factor for new topics. If unset in a cluster of fewer than three brokers, it is their number."},
	{Name: "delete.topic.enable", Type: ConfigBoolean, Default: "true", decider: DecidedByEither,
		Documentation: "Whether topics can be deleted."},
	{Name: "producer.id.expiration.ms", Type: ConfigInt, Default: "86400000", check: atLeast(1), Dynamic: true, feature: FeatureDynamicSettings,
		Documentation: "How long a partition keeps an idempotent producer's state after its last batch, in milliseconds."},
	{Name: "log.retention.check.interval.ms", Type: ConfigLong, Default: "300000", check: atLeast(1),
		Documentation: "Interval between retention checks, in milliseconds."},
	{Name: "log.cleaner.backoff.ms", Type: ConfigLong, Default: "15000", check: atLeast(0), Dynamic: true, feature: FeatureDynamicSettings,
		Documentation: "Interval between checks for logs to compact, in milliseconds."},
	{Name: "log.cleaner.dedupe.buffer.size", Type: ConfigLong, Default: "134217728", check: atLeast(1 << 20), Dynamic: true, feature: FeatureDynamicSettings,
		Documentation: "Memory for compaction key maps across all shards, at about 22 bytes per key. Logs with more keys need several passes."},
	{Name: "log.cleaner.io.max.bytes.per.second", Type: ConfigDouble, Default: "1.7976931348623157E308", check: positive, Dynamic: true, feature: FeatureDynamicSettings,
		Documentation: "Maximum compaction I/O (reads plus writes) across all shards, in bytes per second."},
}

// synonymConfigs makes a broker configuration of each synonym in the topic
// table: same type and check, its value converted to the topic's unit first.
// Only the synonym that counts in the topic's own unit carries its default: log.retention.hours
// and its like are null until they are set.
func synonymConfigs() []*ConfigKey {
	var keys []*ConfigKey
	for _, topic := range topicConfigs {
		for n, synonym := range topic.Synonyms {
			key := &ConfigKey{Name: synonym.Name, Type: topic.Type, Default: topic.Default, NoDefault: n > 0, Dynamic: true, decider: topic.decider,
				feature: topic.feature, ClusterDefault: topic.ClusterDefault, Documentation: "The default of the topic configuration " + topic.Name + "."}
			if synonym.Millis != 1 {
				key.Type = ConfigInt // as Kafka has it for minutes and hours
				key.Documentation += " It uses a different unit."
			}
			if key.NoDefault {
				key.Default = ""
			}
			key.check = func(value string) string {
				converted, ok := synonym.convert(value)
				if !ok {
					return "it is too large"
				}
				if err, is := topic.Check(converted).(*ConfigError); is {
					return err.Reason
				}
				return ""
			}
			keys = append(keys, key)
		}
	}
	return keys
}
