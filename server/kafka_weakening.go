package server

// A Kafka broker's file can turn off what the README and the guides promise, even with Kafka's default values. Such
// settings apply. This table gives startup and doctor their warnings, and docs/guide/migrating.md its list.

import (
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ringlog/meta"
)

// weakeningSetting describes Kafka settings that weaken a guarantee if they are set and weakens holds.
type weakeningSetting struct {
	names     string // separated by spaces
	inCluster bool   // a standalone broker has no such guarantee
	weakens   func(r *resolved, name string) bool
	// condition describes weakens, and completes "it is".
	condition, consequence, remedy string
}

var weakeningSettings = []weakeningSetting{
	{names: "log.flush.interval.messages", condition: "above 1", weakens: settingAbove(1),
		consequence: "topics acknowledge records before the fsync, so a power loss can lose them; on Kafka, this setting only adds fsyncs",
		remedy:      "remove the setting, and set flush.messages on the topics that may skip the fsync"},
	{names: "log.dirs", condition: "a directory in /tmp from Kafka's sample files", weakens: usesSampleDirectory,
		consequence: "the system may delete the records at boot or when they are old", remedy: "stop the node, move the directory out of /tmp, and set the new path"},
	{names: "broker.session.timeout.ms broker.heartbeat.interval.ms", inCluster: true,
		condition: "set without ringlog.leader.silence.ms", weakens: slowerWithout("ringlog.leader.silence.ms", "broker.session.timeout.ms"),
		consequence: "failover from a leader that stops responding takes the whole session timeout instead of 2 s",
		remedy:      "remove the setting, or also set ringlog.leader.silence.ms: 2000 restores the fast failover, and 0 turns it off without this warning"},
	{names: "broker.session.timeout.ms", inCluster: true, condition: "above 9000", weakens: settingAbove(9000),
		consequence: "a leader with a stalled disk keeps its partitions for the whole session timeout instead of 9 s", remedy: "remove the setting"},
	{names: "replica.lag.time.max.ms", inCluster: true,
		condition: "set without ringlog.replica.stall.ms", weakens: slowerWithout("ringlog.replica.stall.ms", "replica.lag.time.max.ms"),
		consequence: "a stalled follower can hold up acks=all for the whole replica.lag.time.max.ms instead of 300 ms",
		remedy:      "remove the setting, or also set ringlog.replica.stall.ms: 300 restores the early removal of stalled followers, and 0 turns it off without this warning"},
	{names: "default.replication.factor", inCluster: true, condition: "below 3", weakens: settingBelow(clusterReplicas),
		consequence: "new topics get fewer than three replicas, so the loss of one broker can stop them or lose records", remedy: raiseReplicas},
	{names: "offsets.topic.replication.factor transaction.state.log.replication.factor", inCluster: true, condition: "below 3", weakens: settingBelow(clusterReplicas),
		consequence: "the loss of one broker can stop groups or transactions, or lose their commits", remedy: raiseReplicas},
	{names: "min.insync.replicas transaction.state.log.min.isr", inCluster: true, condition: "1", weakens: settingBelow(2),
		consequence: "a write with acks=all can be acknowledged with one copy, and lost with that disk", remedy: "remove the setting; a cluster's default is 2"},
	{names: "min.insync.replicas transaction.state.log.min.isr", inCluster: true, condition: "above 2 and not below the replication factor", weakens: needsEveryReplica,
		consequence: "writes with acks=all stop while one broker is down", remedy: "remove the setting, or raise the replication factor"},
	{names: "unclean.leader.election.enable", inCluster: true, condition: "true", weakens: settingIsTrue,
		consequence: "a replica that lacks acknowledged records can become leader, which loses them",
		remedy:      "remove the setting, and set it on the topics that may lose records"},
	{names: joinTimeoutSetting, inCluster: true, condition: "set on one of the nodes that first form the cluster",
		weakens:     func(r *resolved, _ string) bool { return r.peering.founding.Named },
		consequence: "with an empty data directory, the node exits after that time instead of waiting for the other nodes to start", remedy: "remove the setting"},
	{names: "replica.selector.class", inCluster: true, condition: "none",
		weakens: func(r *resolved, name string) bool {
			return !strings.HasSuffix(r.value(name), "RackAwareReplicaSelector")
		},
		consequence: "consumers read from the leader even if their own rack has a replica", remedy: "remove the setting"},
	{names: "max.connections", condition: "2147483647", weakens: settingAbove(math.MaxInt32 - 1),
		consequence: "the limit of 10,000 connections no longer protects the broker's memory", remedy: "remove the setting, or set the number that you need"},
	{names: "allow.everyone.if.no.acl.found", condition: "true with an authorizer",
		weakens: func(r *resolved, name string) bool {
			return settingIsTrue(r, name) && r.security["authorizer.class.name"] != ""
		},
		consequence: "every client may use a resource without ACLs, and can change users and ACLs if the cluster resource has none", remedy: "grant access with ACLs, then remove the setting"},
	{names: "ssl.endpoint.identification.algorithm", inCluster: true, condition: "empty with TLS between nodes",
		weakens:     func(r *resolved, name string) bool { return r.peerFiles.SkipsHostCheck() && r.security[name] == "" },
		consequence: "nodes do not check the host name in each other's certificates", remedy: "give each node a certificate for its peer address, then remove the setting"},
	{names: "sasl.oauthbearer.allow.unverified.issuer sasl.oauthbearer.allow.unverified.audience", condition: "true without an expected value",
		weakens:     acceptsAnyClaim,
		consequence: "a token that the same keys have signed for another service can log in", remedy: "set sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience"},
}

const raiseReplicas = "remove the setting; for existing topics, run ringlog cluster balance --replication-factor 3 --execute"

func settingAbove(limit int64) func(*resolved, string) bool {
	return func(r *resolved, name string) bool {
		number, err := strconv.ParseInt(r.value(name), 10, 64)
		return err == nil && number > limit
	}
}

func settingBelow(limit int64) func(*resolved, string) bool {
	return func(r *resolved, name string) bool {
		number, err := strconv.ParseInt(r.value(name), 10, 64)
		return err == nil && number < limit
	}
}

// slowerWithout holds if the early timeout is not set, and the late one that replaces it exceeds its default.
func slowerWithout(early, late string) func(*resolved, string) bool {
	return func(r *resolved, _ string) bool {
		return r.Broker[early] == "" && settingAbove(r.integer(early))(r, late)
	}
}

func settingIsTrue(r *resolved, name string) bool {
	return strings.EqualFold(strings.TrimSpace(r.Broker[name]+r.security[name]), "true")
}

func needsEveryReplica(r *resolved, name string) bool {
	factor := "transaction.state.log.replication.factor"
	if name == "min.insync.replicas" {
		factor = "default.replication.factor"
	}
	return settingAbove(max(r.integer(factor), clusterReplicas)-1)(r, name)
}

func acceptsAnyClaim(r *resolved, name string) bool {
	prefix, claim, _ := strings.Cut(name, "sasl.oauthbearer.allow.unverified.")
	expected := "sasl.oauthbearer.expected." + claim
	return settingIsTrue(r, name) && r.security[prefix+expected]+r.security[expected] == ""
}

// usesSampleDirectory leaves the container image to volumeWarnings, because these paths are volumes there.
func usesSampleDirectory(r *resolved, _ string) bool {
	return r.image == nil && slices.ContainsFunc(r.Directories(), func(dir string) bool {
		dir = filepath.Clean(dir)
		return strings.HasPrefix(dir, "/tmp/kafka-logs") || strings.HasPrefix(dir, "/tmp/kraft-")
	})
}

// givenNames returns the names under which a setting is given, which may have a listener prefix. It leaves out a
// setting that has no effect in this node's role.
func (r *resolved) givenNames(setting string) (names []string) {
	if setting == "log.dirs" {
		return []string{setting}
	}
	if _, given := r.Broker[setting]; given {
		key, _ := meta.BrokerConfigKey(setting)
		if r.isController() && key.DecidedBy() == meta.DecidedByBroker || r.role() == meta.RoleBroker && key.DecidedBy() == meta.DecidedByController {
			return nil
		}
		return []string{setting}
	}
	for name := range r.security {
		if name == setting || strings.HasSuffix(name, "."+setting) {
			names = append(names, name)
		}
	}
	return names
}

func (r *resolved) weakeningWarnings() (all []SettingWarning) {
	for _, w := range weakeningSettings {
		if w.inCluster && r.peering == nil {
			continue
		}
		for setting := range strings.FieldsSeq(w.names) {
			for _, name := range r.givenNames(setting) {
				if w.weakens(r, name) {
					all = append(all, SettingWarning{Setting: name, Problem: "it is " + w.condition + ", which weakens a guarantee", Consequence: w.consequence, Remedy: w.remedy})
				}
			}
		}
	}
	return all
}

// dynamicWeakeningWarnings covers the settings that are set dynamically, for this broker or for all.
func (r *resolved) dynamicWeakeningWarnings(image *meta.Image) (all []SettingWarning) {
	dynamic := map[string]string{}
	maps.Copy(dynamic, image.BrokerConfigs(meta.EveryBroker))
	maps.Copy(dynamic, image.BrokerConfigs(r.nodeID))
	now := resolved{peering: r.peering, defaults: r.defaults.WithDynamic(image, r.nodeID), Config: Config{Broker: map[string]string{}}}
	maps.Copy(now.Broker, r.Broker)
	maps.Copy(now.Broker, dynamic)
	for _, w := range now.weakeningWarnings() {
		if _, isDynamic := dynamic[w.Setting]; isDynamic {
			w.Problem += "; the value is set dynamically"
			all = append(all, w)
		}
	}
	return all
}
