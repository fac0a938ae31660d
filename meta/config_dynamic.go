package meta

import (
	"slices"
	"strings"
)

// inertConfigs are dynamic in Kafka and tune parts that Ringlog does not have. Tools that tune a running cluster can
// set them, and they are described only while they are set.
var inertConfigs = newConfigTable(slices.Concat(
	inert(ConfigInt, atLeast(1), "background.threads", "num.io.threads", "num.network.threads", "num.recovery.threads.per.data.dir",
		"num.replica.fetchers", "group.coordinator.cached.buffer.max.bytes", "share.coordinator.cached.buffer.max.bytes",
		"remote.fetch.max.wait.ms", "remote.log.reader.threads", "remote.log.manager.copier.thread.pool.size",
		"remote.log.manager.expiration.thread.pool.size", "remote.log.manager.follower.thread.pool.size"),
	inert(ConfigInt, atLeast(0), "log.cleaner.threads", "log.cleaner.io.buffer.size",
		"group.share.assignment.interval.ms"),
	inert(ConfigLong, atLeast(1), "remote.list.offsets.request.timeout.ms", "remote.log.index.file.cache.total.size.bytes"),
	inert(ConfigLong, atLeast(-1), "log.remote.copy.lag.ms", "log.remote.copy.lag.bytes"),
	inert(ConfigDouble, ratio, "log.cleaner.io.buffer.load.factor"),
	inert(ConfigBoolean, nil, "group.consumer.assignor.offload.enable", "group.share.assignor.offload.enable",
		"group.streams.assignor.offload.enable", "follower.fetch.last.tiered.offset.enable"),
	[]*ConfigKey{{Name: "transaction.partition.verification.enable", Type: ConfigBoolean, Default: "true", Dynamic: true,
		unsupported: "transactional batches are always verified", Documentation: "Always true."}},
))

func inert(of ConfigType, check func(string) string, names ...string) (keys []*ConfigKey) {
	for _, name := range names {
		keys = append(keys, &ConfigKey{Name: name, Type: of, NoDefault: true, Dynamic: true, check: check, Documentation: "Accepted without effect."})
	}
	return keys
}

// staticPrefixes begin the settings that Kafka accepts dynamically, and Ringlog at most from its file or flags.
var staticPrefixes = []string{"sasl.", "listener.", "principal.builder.class", "config.providers", "metric.reporters",
	"max.connection.creation.rate"}

const staticReason = "it cannot be updated dynamically: set it in the broker's file or flags, and restart the broker"

// checkBrokerChange checks one change of a broker, or of EveryBroker, and the value to which it leads.
func (i *Image) checkBrokerChange(broker int32, change *ConfigChange, value string) error {
	table := brokerConfigs
	if _, known := table.lookup(change.Name); !known {
		if _, known = inertConfigs.lookup(change.Name); known {
			table = inertConfigs
		} else if slices.ContainsFunc(staticPrefixes, func(prefix string) bool { return strings.HasPrefix(change.Name, prefix) }) {
			return &ConfigError{Name: change.Name, Value: "[hidden]", Reason: staticReason} // it may be a password
		}
	}
	if err := table.checkChange("broker", change, value); err != nil {
		return err
	}
	if change.Name == "cordoned.log.dirs" && broker == EveryBroker {
		return &ConfigError{Name: change.Name, Value: value, Reason: "it cannot be set for the whole cluster: name a broker"}
	}
	if change.Name == "cordoned.log.dirs" && slices.ContainsFunc(ParseConfigList(value), func(item string) bool { return item != "*" }) {
		return i.RequireFeature(FeatureDisks) // older releases reject paths
	}
	key, _ := table.lookup(change.Name)
	return i.RequireFeature(key.feature)
}

// DescribeInert returns the settings without effect that are set dynamically on this broker or on all, in name order.
func (d *Defaults) DescribeInert() (values []ConfigValue) {
	for _, key := range inertConfigs {
		if value := d.DescribeBroker(key); value.Source != ConfigSourceDefault {
			values = append(values, value)
		}
	}
	return values
}
