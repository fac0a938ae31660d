package meta

import (
	"slices"
	"strings"
)

var clusterConfigs = []*ConfigKey{
	{Name: "broker.session.timeout.ms", Type: ConfigInt, Default: "9000", check: atLeast(500), decider: DecidedByEachNode,
		Documentation: "How long a broker may be silent, or its disk stalled, before its partitions get new leaders. A dead process is detected at once, and a silent leader after ringlog.leader.silence.ms."},
	{Name: "broker.heartbeat.interval.ms", Type: ConfigInt, Default: "2000", check: atLeast(10), decider: DecidedByEachNode,
		Documentation: "Interval between heartbeats to the controller, capped at a quarter of broker.session.timeout.ms."},
	{Name: "ringlog.leader.silence.ms", Type: ConfigInt, Default: "2000", check: checkLeaderSilence, decider: DecidedByEachNode,
		Documentation: "How long a majority of the voters may hear nothing from a partition leader before it is replaced, in milliseconds; at least 1500. " +
			"It needs three voters. 0 turns this off, and is the default if broker.session.timeout.ms or broker.heartbeat.interval.ms is set."},
	{Name: "initial.broker.registration.timeout.ms", Type: ConfigInt, Default: "60000", check: atLeast(1), decider: DecidedByEachNode,
		Documentation: "How long a node with an empty data directory tries to found or join a cluster before it exits. Unless this is set, a founding node waits without limit for the other founders to start."},
	{Name: "ringlog.discard.last.copies", Type: ConfigBoolean, Default: "false", decider: DecidedByEachNode,
		Documentation: "Whether an empty data directory may replace one that has the only complete replica of a partition. Set it for one startup, after a disk is lost for good."},
	{Name: "ringlog.lost.cluster.id", Type: ConfigString, Default: "", decider: DecidedByEachNode,
		Documentation: "Id of a cluster that has lost all its metadata. A node with its disks may then found or join a new cluster. Set it for one startup."},
	{Name: ReviewedAccessConfig, Type: ConfigString, Default: "", decider: DecidedByEachNode,
		Documentation: "Approves a cluster's users and ACLs for logs whose metadata is lost. A node that waits for this logs the value."},
	{Name: KeepSecurityConfig, Type: ConfigBoolean, Default: "true", decider: DecidedByEachNode,
		Documentation: "Whether the node starts to record which of SASL, TLS, client certificates and ACLs it has. From then on it does not start if it lacks one, even with false. An explicit true also holds the other nodes to its record."},
	{Name: RemoveSecurityConfig, Type: ConfigList, Default: "", decider: DecidedByEachNode,
		Documentation: "Approves turning off recorded security: any of sasl, tls and certificates, each with a number, as in sasl:1. A node that needs this prints the value. An approval stops working once you turn the protection on again, so the next one needs a higher number. An approval for sasl also covers ACLs. Implies ringlog.keep.security=true."},
	{Name: "auto.leader.rebalance.enable", Type: ConfigBoolean, Default: "true", decider: DecidedByController,
		Documentation: "Whether the controller returns leadership to each partition's first replica once that is in sync."},
	{Name: "leader.imbalance.check.interval.seconds", Type: ConfigLong, Default: "300", check: between(1, 1<<31-1), decider: DecidedByController,
		Documentation: "Interval between automatic preferred leader elections, in seconds."},
	{Name: "cordoned.log.dirs", Type: ConfigList, Default: "", check: cordons, Dynamic: true,
		Documentation: "Entries of log.dirs that get no new replicas, unless no other disk is online. Set dynamically to * on one broker of a cluster, it keeps new replicas off that broker."},
	{Name: "replica.alter.log.dirs.io.max.bytes.per.second", Type: ConfigLong, Default: "9223372036854775807", check: atLeast(0), Dynamic: true,
		Documentation: "Bytes per second that this broker copies between its disks. 0 suspends the moves."},
}

// cordons accepts * and absolute paths.
func cordons(value string) string {
	for _, item := range ParseConfigList(value) {
		if item != "*" && !strings.HasPrefix(item, "/") {
			return "each of its items must be * or an absolute path"
		}
	}
	return ""
}

// CordonsBroker reports whether a value of cordoned.log.dirs is *, alone or beside paths. Paths need FeatureDisks, so the
// result for other values is that of older releases.
func CordonsBroker(value string) bool {
	return value == "*" || strings.Contains(value, "/") && slices.Contains(ParseConfigList(value), "*")
}

// ReviewedAccessConfig is the broker setting by which the operator approves users and ACLs for the logs of lost metadata.
const ReviewedAccessConfig = "ringlog.reviewed.access"

// checkLeaderSilence requires time for three pings.
func checkLeaderSilence(value string) string {
	if between(0, 0)(value) != "" && atLeast(1500)(value) != "" {
		return "it must be 0 or at least 1500"
	}
	return ""
}
