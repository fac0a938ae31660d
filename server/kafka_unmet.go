package server

import (
	"path/filepath"
	"slices"
	"strings"

	"ringlog/meta"
)

// unmetSetting describes Kafka settings that affect access, durability, placement or availability
// and that Ringlog cannot honour.
type unmetSetting struct {
	// names is a space-separated list. NAME=A|B says that the values A and B ask for nothing special.
	names string
	// applies, if set, limits the warning to some configurations, which condition describes.
	applies             func(r *resolved, value string) bool
	condition           string
	consequence, remedy string
}

const removeSetting = "remove the setting if that is acceptable"

var unmetSettings = []unmetSetting{
	{names: "cordoned.log.dirs", condition: "set to * in static configuration",
		applies:     func(_ *resolved, value string) bool { return strings.Contains(value, "*") },
		consequence: "new replicas are still placed on this broker",
		remedy:      "remove the setting and run: ringlog config set broker ID 'cordoned.log.dirs=*'"},
	{names: "logs.dir", condition: "with the default data directory",
		applies:     func(r *resolved, _ string) bool { return r.DataDir == "./data" },
		consequence: "records go to the default data directory, because this setting does not say where to store them", remedy: "set log.dirs"},
	{names: "zookeeper.connect", condition: "without peers",
		applies:     func(r *resolved, _ string) bool { return r.peering == nil },
		consequence: "the broker runs alone: it joins no cluster, and has none of the topics, users and ACLs in ZooKeeper",
		remedy:      "set controller.quorum.voters, or remove the setting for a single broker"},
	{names: "broker.id.generation.enable=false", condition: "without node.id",
		applies:     func(r *resolved, _ string) bool { return r.Broker["node.id"]+r.Broker["broker.id"] == "" },
		consequence: "no id is generated, so every broker has id 1", remedy: "set node.id"},
	{names: "controller.quorum.auto.join.enable=true", condition: "in a cluster, with both roles",
		applies:     func(r *resolved, _ string) bool { return r.peering != nil && r.role() == meta.RoleCombined },
		consequence: "a new node becomes a voter if the quorum lacks one", remedy: "set process.roles=broker on nodes that must not vote, and remove the setting"},
	{names: "controller.quorum.election.timeout.ms=1000 controller.quorum.fetch.timeout.ms=2000 controller.quorum.election.backoff.max.ms=1000",
		condition: "in a cluster", applies: func(r *resolved, _ string) bool { return r.peering != nil },
		consequence: "the quorum replaces a controller that is silent for 1 to 2 s", remedy: removeSetting},
	{names: "log.dir.failure.timeout.ms=30000",
		consequence: "a broker with a stalled disk loses its partitions after broker.session.timeout.ms", remedy: "set broker.session.timeout.ms instead, with ringlog.leader.silence.ms=2000 to keep fast failover"},
	{names: "unclean.leader.election.interval.ms=300000",
		consequence: "unclean elections, where enabled, do not follow this interval", remedy: removeSetting},
	{names: "offsets.commit.timeout.ms=5000",
		consequence: "an offset commit that waits for replicas does not fail after this time", remedy: "set replica.lag.time.max.ms and ringlog.replica.stall.ms to bound the wait, and remove the setting"},
	{names: "queued.max.request.bytes=-1",
		consequence: "queued requests may take a quarter of the memory setting", remedy: "set memory instead"},
	{names: "sasl.server.max.receive.size=524288|65536",
		consequence: "a request before authentication is limited to 64 KiB, or 128 KiB with GSSAPI", remedy: removeSetting},
	{names: "transaction.partition.verification.enable=true",
		consequence: "a transactional write to a partition outside its transaction is always rejected", remedy: removeSetting},
	{names: "transaction.two.phase.commit.enable=false",
		consequence: "producers that need two-phase commit (KIP-939) cannot start", remedy: removeSetting},
	{names: "group.share.enable=true",
		consequence: "share consumers (KIP-932) can always connect", remedy: "restrict groups with ACLs, and remove the setting"},
	{names: "remote.log.storage.system.enable=false remote.log.storage.manager.class.name", condition: "without ringlog.remote.url",
		applies:     func(r *resolved, _ string) bool { return r.value("ringlog.remote.url") == "" },
		consequence: "Kafka's storage plugins do not run, so nothing is copied to remote storage", remedy: "set ringlog.remote.url"},
	{names: "remote.log.storage.system.enable=true", condition: "with ringlog.remote.url",
		applies:     func(r *resolved, _ string) bool { return r.value("ringlog.remote.url") != "" },
		consequence: "tiered topics are still copied to remote storage", remedy: "remove one of the two settings"},
	{names: "log.remote.copy.lag.ms=0 log.remote.copy.lag.bytes=-1|0",
		consequence: "segments of tiered topics are uploaded as soon as they are sealed", remedy: removeSetting},
	{names: "security.providers ssl.provider ssl.secure.random.implementation ssl.keymanager.algorithm=SunX509|PKIX|NewSunX509 ssl.trustmanager.algorithm=PKIX|SunX509",
		consequence: "TLS uses Go's cryptography and certificate checks, not those of a Java provider", remedy: removeSetting},
	{names: "control.plane.listener.name",
		consequence: "that listener serves clients like any other", remedy: "name it in controller.listener.names instead"},
	{names: "quota.producer.default=9223372036854775807 quota.consumer.default=9223372036854775807",
		consequence: "clients have no default quota", remedy: "set one with ringlog quota set, and remove the setting"},
	{names: "log.message.timestamp.difference.max.ms=9223372036854775807",
		consequence: "records are not rejected by this limit", remedy: "set log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms instead"},
	{names: "host.name port", condition: "unless a listener has that host or port",
		applies: func(r *resolved, value string) bool {
			return !slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return e.listen.has(value) })
		},
		consequence: "the broker does not listen there", remedy: "set listeners instead"},
	{names: "advertised.host.name advertised.port", condition: "unless a listener advertises that host or port",
		applies: func(r *resolved, value string) bool {
			return !slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return e.advertise(e.listen).has(value) })
		},
		consequence: "clients are told another address", remedy: "set advertised.listeners instead"},
	{names: "confluent.log.placement.constraints confluent.tier.enable=false confluent.tier.feature=false confluent.balancer.enable=false confluent.authorizer.access.rule.providers",
		consequence: "Confluent's replica placement, tiering, balancer and role bindings are not available", remedy: removeSetting},
}

// isWithin reports whether path is dir or lies in it.
func isWithin(path, dir string) bool {
	path, _ = filepath.Abs(path)
	dir, _ = filepath.Abs(dir)
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// has reports whether text is the host or the port of a.
func (a address) has(text string) bool {
	return text == a.host || strings.HasSuffix(a.String(), ":"+text)
}

// isViolatedBy reports whether a setting, which may have a listener prefix, asks for what u describes.
func (u unmetSetting) isViolatedBy(r *resolved, name, value string) bool {
	for entry := range strings.FieldsSeq(u.names) {
		own, harmless, _ := strings.Cut(entry, "=")
		perListener := strings.HasPrefix(own, "ssl.") || strings.HasPrefix(own, "sasl.")
		if name == own || perListener && strings.HasPrefix(name, listenerPrefix) && strings.HasSuffix(name, "."+own) {
			isHarmless := slices.ContainsFunc(strings.Split(harmless, "|"), func(v string) bool { return strings.EqualFold(v, value) })
			return value != "" && !isHarmless && (u.applies == nil || u.applies(r, value))
		}
	}
	return false
}
