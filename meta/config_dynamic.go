package meta

import (
	"maps"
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
	onlyDefault(ConfigBoolean, "transaction.partition.verification.enable", "true", "transactional batches are always verified: leave it unset"),
	addedAtLevel5(
		// A broker has no login of its own to refresh, whatever the mechanism between nodes.
		inert(ConfigString, nil, "sasl.kerberos.kinit.cmd", "sasl.mechanism.inter.broker.protocol"),
		inert(ConfigLong, nil, "sasl.kerberos.min.time.before.relogin"),
		inert(ConfigShort, nil, "sasl.login.refresh.buffer.seconds", "sasl.login.refresh.min.period.seconds"),
		inert(ConfigDouble, nil, "sasl.kerberos.ticket.renew.jitter", "sasl.kerberos.ticket.renew.window.factor",
			"sasl.login.refresh.window.factor", "sasl.login.refresh.window.jitter"),
		inert(ConfigList, nil, "metric.reporters"),
		inert(ConfigString, nil, "ssl.protocol"),
		inert(ConfigString, oneOf("SunX509", "NewSunX509", "PKIX"), "ssl.keymanager.algorithm", "ssl.trustmanager.algorithm"),
		onlyDefault(ConfigInt, "max.connection.creation.rate", "2147483647",
			"there is no such limit for a whole broker or listener: set the quota connection_creation_rate for addresses instead"),
		onlyDefault(ConfigString, "principal.builder.class", "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
			"Java classes are not loaded: set ssl.principal.mapping.rules or sasl.kerberos.principal.to.local.rules in the broker's file, and restart it"),
	),
))

func inert(of ConfigType, check func(string) string, names ...string) (keys []*ConfigKey) {
	for _, name := range names {
		keys = append(keys, &ConfigKey{Name: name, Type: of, NoDefault: true, Dynamic: true, check: check, Documentation: "Accepted without effect."})
	}
	return keys
}

// addedAtLevel5 marks inert settings that older releases reject.
func addedAtLevel5(groups ...[]*ConfigKey) []*ConfigKey {
	keys := slices.Concat(groups...)
	for _, key := range keys {
		key.feature = FeatureIgnoredSettings
	}
	return keys
}

// onlyDefault is an inert setting whose other values ask for something that Ringlog does not do.
func onlyDefault(of ConfigType, name, value, unsupported string) []*ConfigKey {
	return []*ConfigKey{{Name: name, Type: of, Default: value, Dynamic: true, unsupported: unsupported, Documentation: "Only the default is accepted."}}
}

const (
	listenerPrefix   = "listener.name."
	listenerBytesMax = 255
)

// inertKey also finds the inert settings that Kafka takes for one listener, or for one of its mechanisms.
func inertKey(name string) (*ConfigKey, bool) {
	if !strings.HasPrefix(name, listenerPrefix) {
		return inertConfigs.lookup(name)
	}
	for _, key := range inertConfigs {
		perListener := key.feature == FeatureIgnoredSettings && key.Name != "metric.reporters" || key.Name == "num.network.threads"
		if prefix, found := strings.CutSuffix(name, "."+key.Name); found && perListener && len(prefix) <= listenerBytesMax {
			named := *key
			named.Name, named.feature = name, FeatureIgnoredSettings
			return &named, true
		}
	}
	return nil, false
}

const (
	staticReason   = "it cannot be updated dynamically: set it in the broker's file or flags, and restart the broker"
	keyStoreReason = "a key store belongs to one listener of one node: change listener.name.NAME.ssl.keystore.location for that node's id, in a request to that node"
	pemReason      = "PEM text cannot be updated dynamically: write key and chain to a file, and set listener.name.NAME.ssl.keystore.location"
	trustReason    = "it cannot be updated dynamically: replace the trust store at its present path, which needs no restart, or change the broker's file or flags and restart it"
	providerReason = "TLS uses Go's cryptography and no Java provider: leave it unset"
)

// staticSettings says what to do instead of changing a setting dynamically. The first row whose prefix begins the name, or
// follows its listener, applies.
var staticSettings = []struct{ prefix, reason string }{
	{"ssl.keystore.key", pemReason},
	{"ssl.keystore.certificate.chain", pemReason},
	{"ssl.keystore.", keyStoreReason},
	{"ssl.key.password", keyStoreReason},
	{"ssl.truststore.", trustReason},
	{"ssl.provider", providerReason},
	{"ssl.secure.random.implementation", providerReason},
	{"ssl.engine.factory.class", providerReason},
	{"sasl.jaas.config", staticReason + "; SCRAM users need no restart (ringlog user create)"},
	{"ssl.", staticReason},
	{"sasl.", staticReason},
	{"listener.", staticReason},
	{"config.providers", staticReason},
	{"log-level", "the log level is not stored: use ringlog config set broker ID log-level=LEVEL, or the entity type broker-loggers"},
}

// staticAdvice returns "" for a name that staticSettings does not cover.
func staticAdvice(name string) string {
	for _, s := range staticSettings {
		if strings.HasPrefix(name, s.prefix) || strings.HasPrefix(name, listenerPrefix) && strings.Contains(name, "."+s.prefix) {
			return s.reason
		}
	}
	return ""
}

// mayBeStoredByNode reports whether the setting is one that a node keeps outside the metadata, so that deleting it here
// would do nothing. That node takes such changes out of the requests that it gets.
func (i *Image) mayBeStoredByNode(a *ConfigAlteration, name string) bool {
	name = strings.ToLower(name)
	return a.Scope == ConfigOfBroker && a.Broker != EveryBroker && i.Finalized(FeatureKeyStores) &&
		strings.HasPrefix(name, listenerPrefix) && staticAdvice(name) == keyStoreReason
}

// checkBrokerChange checks one change of a broker, or of EveryBroker, and the value to which it leads.
func (i *Image) checkBrokerChange(broker int32, change *ConfigChange, value string) error {
	table := brokerConfigs
	if _, known := table.lookup(change.Name); !known {
		if key, known := inertKey(change.Name); known {
			table = configTable{key}
		} else if reason := staticAdvice(change.Name); reason != "" {
			return &ConfigError{Name: change.Name, Value: "[hidden]", Reason: reason} // it may be a password
		}
	}
	if err := i.checkChange(table, "broker", change, value); err != nil {
		return err
	}
	if change.Name == "cordoned.log.dirs" && broker == EveryBroker {
		return &ConfigError{Name: change.Name, Value: value, Reason: "it cannot be set for the whole cluster: name a broker"}
	}
	if change.Name == "cordoned.log.dirs" && slices.ContainsFunc(ParseConfigList(value), func(item string) bool { return item != "*" }) {
		return i.RequireFeature(FeatureDisks) // older releases reject paths
	}
	return nil
}

// DescribeInert returns the settings without effect that are set dynamically on this broker or on all, in name order.
func (d *Defaults) DescribeInert() (values []ConfigValue) {
	set := map[string]string{}
	for _, layer := range d.layers {
		maps.Copy(set, layer.configs)
	}
	for _, name := range sortedKeys(set) {
		if key, known := inertKey(name); known {
			values = append(values, d.DescribeBroker(key))
		}
	}
	return values
}
