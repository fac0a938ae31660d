package meta

import "fmt"

// Feature names something that a release below the feature's level cannot read or would apply differently. Code asks
// an Image about a Feature and never compares levels. The numbers are not stored.
type Feature uint8

// The features. featureTable describes them.
const (
	FeatureBase Feature = iota
	FeatureComparedElections
	FeatureRecovery
	FeatureStoreClaims
	FeatureRoles
	FeatureQueues
	FeatureMirrors
	FeatureDisks
	FeatureStaging
	FeatureLargeBatches
	FeatureDynamicSettings
	FeatureForwarding
	FeatureRedriveMarks
	FeatureRevisions
	FeatureAdoption
	FeatureSalvage
	FeatureReviewedReplicas
	FeatureReplicaGrowth
	FeatureWitnessedMoves
	FeatureRecordedDeletions
	FeatureLostLogs
	FeatureStepDown
	FeatureRangeRepair
	FeatureDiskRecovery
	FeatureMetadataMoves
	FeatureEarlyFencing
	FeatureEpochCheckpoints
	FeatureParallelReplication
	FeatureQueueTopics
	FeatureControllerSettings
	FeatureQueueStarts
	FeatureCopySources
	FeatureStreamsGroups
	FeatureClientMetrics
	FeatureDelegationTokens
	FeatureKerberosReplays
	FeatureLostMarkers
	FeatureKeptSecurity
	FeatureHoldRetention
	FeatureKeyStores
	FeatureIgnoredSettings
	FeatureQueueDefaults
	FeatureDeadJobs
	FeatureKeptRetention
	FeatureDefaultSecurity
	FeatureMirrorResets
	FeatureFrontendCalls
	FeatureDiskLatency
	FeatureWaitingJobs
	FeatureDeadList
	FeatureEndedLogins
	FeatureSecurityNotes
	FeatureQueueAtEnd
	featureCount
)

// standaloneUse says when a standalone broker below a feature's level may use the feature.
type standaloneUse bool

const (
	// onDemand is for a feature that a client or an operator asks for. The first accepted change that an older release
	// could not read raises the level.
	onDemand standaloneUse = true
	// whenFinalized is for a feature that would start by itself, or that could raise the level and then fail.
	whenFinalized standaloneUse = false
)

// featureTable assigns each feature its level. A released level is closed: raise LevelMax for the first feature after it.
var featureTable = [featureCount]struct {
	name        string
	level       FeatureLevel
	standalone  standaloneUse
	description string
}{
	FeatureBase:              {"base", 1, onDemand, "Everything in the releases without feature levels"},
	FeatureComparedElections: {"compared-elections", 2, whenFinalized, "Elections that compare logs, and reports of disputed partitions"},
	FeatureRecovery:          {"recovery", 2, whenFinalized, "Cluster generations and the repair of restored metadata"},
	FeatureStoreClaims:       {"store-claims", 2, onDemand, "Ownership of the remote store, and its takeover"},
	FeatureRoles:             {"roles", 2, whenFinalized, "Dedicated controllers and brokers without a vote"},
	FeatureQueues:            {"queues", 2, onDemand, "Share groups and their settings"},
	FeatureMirrors:           {"mirrors", 2, onDemand, "Mirroring from another cluster"},
	FeatureDisks:             {"disks", 2, onDemand, "Several log directories on one node"},
	FeatureStaging:           {"staging", 2, whenFinalized, "Lower latency for relaxed topics"},
	FeatureLargeBatches:      {"large-batches", 2, whenFinalized, "Batches that decompress to more than 64 MiB"},
	FeatureDynamicSettings:   {"dynamic-settings", 2, onDemand, "Changes of cleaner, producer expiry, per-address and assignment settings without a restart"},
	FeatureForwarding:        {"forwarding", 2, onDemand, "Every broker takes writes that other brokers forward from HTTP and custom frontends"},
	FeatureRedriveMarks:      {"redrive-marks", 3, whenFinalized, "Queues remember across restarts and failovers which dead letters were re-driven out of order"},
	FeatureRevisions:         {"revisions", 3, whenFinalized, "Nodes recognize every metadata change that a restored quorum has lost"},
	FeatureAdoption:          {"adoption", 3, onDemand, "Logs that no metadata lists can become a topic"},
	FeatureSalvage:           {"salvage", 3, whenFinalized, "Records that a replica has to give up are set aside instead of deleted"},
	FeatureReviewedReplicas:  {"reviewed-replicas", 3, whenFinalized, "A replica that missed an election is compared with the leader before it truncates"},
	FeatureReplicaGrowth:     {"replica-growth", 3, whenFinalized, "Topics that were created while brokers were missing grow to their replication factor"},
	FeatureWitnessedMoves:    {"witnessed-moves", 3, whenFinalized, "The quorum knows whether a restored disk has missed a move between disks"},
	FeatureRecordedDeletions: {"recorded-deletions", 3, whenFinalized, "Replicas can tell a user's deletion of records from one broker's retention, and a restored one revives no compacted key"},
	FeatureLostLogs:          {"lost-logs", 3, onDemand, "A partition whose last log is missing or corrupt can go on with the records that are left"},
	FeatureStepDown:          {"step-down", 3, whenFinalized, "A leader that its followers cannot reach, or whose disk is full, passes the partition on"},
	FeatureRangeRepair:       {"range-repair", 3, whenFinalized, "Replicas repair corrupt or missing ranges from each other, and an operator can accept a gap"},
	FeatureDiskRecovery:      {"disk-recovery", 3, whenFinalized, "A failed disk returns without a restart, and interrupted moves between disks resume"},
	FeatureMetadataMoves:     {"metadata-moves", 3, whenFinalized, "A startup moves a node's metadata to the directory that metadata.log.dir names"},
	FeatureEarlyFencing:      {"early-fencing", 3, whenFinalized, "A frozen or cut-off leader is replaced before its session times out"},
	FeatureEpochCheckpoints:  {"epoch-checkpoints", 3, whenFinalized, "Recovery detects a corrupt leader epoch, also just after a leader change"},

	FeatureParallelReplication: {"parallel-replication", 3, whenFinalized, "From its next startup, a broker replicates with one worker and link per shard"},

	FeatureQueueTopics:        {"queue-topics", 3, whenFinalized, "Queues remember across restarts and failovers that a topic was deleted, and read its successor from the start"},
	FeatureControllerSettings: {"controller-settings", 3, whenFinalized, "Brokers inherit topic defaults that are set on dedicated controllers"},
	FeatureQueueStarts:        {"queue-starts", 3, whenFinalized, "A queue whose position was lost is not taken for a new one"},
	FeatureCopySources:        {"copy-sources", 3, whenFinalized, "Reading a dead-letter topic requires Read on the sources of its copies"},

	FeatureStreamsGroups:    {"streams-groups", 3, whenFinalized, "Kafka Streams applications can use group.protocol=streams"},
	FeatureClientMetrics:    {"client-metrics", 3, onDemand, "Subscriptions to the metrics of clients"},
	FeatureDelegationTokens: {"delegation-tokens", 3, onDemand, "Delegation tokens"},
	FeatureKerberosReplays:  {"kerberos-replays", 3, whenFinalized, "Brokers of release 0.4.0 accept Kerberos logins without mutual authentication"},
	FeatureLostMarkers:      {"lost-markers", 3, whenFinalized, "A transaction whose marker was lost is set aside before it is aborted"},
	FeatureKeptSecurity:     {"kept-security", 3, whenFinalized, "Nodes can record their security, and then do not start without it"},

	FeatureHoldRetention: {"hold-retention", 4, whenFinalized, "Tiered segments expire during the hold after a reboot, also on a broker that starts later"},

	FeatureKeyStores:       {"key-stores", 5, whenFinalized, "A listener's key store can get a new path or password without a restart"},
	FeatureIgnoredSettings: {"ignored-settings", 5, onDemand, "Dynamic changes of Kafka's login, metrics and TLS provider settings are accepted without effect"},

	FeatureQueueDefaults:   {"queue-defaults", 6, whenFinalized, "A queue that Ringlog's own client creates starts at the oldest record, reads only committed records and delays retries"},
	FeatureDeadJobs:        {"dead-jobs", 6, whenFinalized, "A queue without a dead-letter topic keeps the jobs that have failed for good, so that you can run them again"},
	FeatureKeptRetention:   {"kept-retention", 6, whenFinalized, "A broker that starts without its configuration file keeps its last retention"},
	FeatureDefaultSecurity: {"default-security", 6, whenFinalized, "A node remembers that it had TLS, SASL or ACLs and does not start without them, even if ringlog.keep.security is unset"},
	FeatureMirrorResets:    {"mirror-resets", 6, whenFinalized, "If you reset a group's offset to 0 in the receiving cluster, a mirror does not overwrite that offset"},
	FeatureFrontendCalls:   {"frontend-calls", 6, whenFinalized, "Custom frontends forward writes to several topics in one request"},
	FeatureDiskLatency:     {"disk-latency", 6, whenFinalized, "A broker gives up the leadership of all partitions on a slow disk, even of those that get few records"},

	FeatureWaitingJobs: {"waiting-jobs", 7, whenFinalized, "Jobs that are postponed or wait for a retry do not count toward a queue's limit of record locks"},
	FeatureDeadList:    {"dead-list", 7, whenFinalized, "A queue lists every dead job, also if it has a dead-letter topic, and counts those that retention removes"},
	FeatureEndedLogins: {"ended-logins", 7, whenFinalized, "Every node closes the connections of a password that the command or the console has replaced"},

	FeatureSecurityNotes: {"security-notes", 7, whenFinalized, "A node detects corruption in its record that only some listeners had a login, or that it was meant to be open"},
	FeatureQueueAtEnd:    {"queue-at-end", 7, whenFinalized, "A worker of the HTTP frontend or a custom frontend can start a new queue after the existing records"},
}

// Features returns all features in the order of their levels.
func Features() []Feature {
	all := make([]Feature, featureCount)
	for i := range all {
		all[i] = Feature(i)
	}
	return all
}

// String returns the name that operators see.
func (f Feature) String() string { return featureTable[f].name }

// Level returns the lowest feature level that has the feature.
func (f Feature) Level() FeatureLevel { return featureTable[f].level }

// Description says in one line what the feature is.
func (f Feature) Description() string { return featureTable[f].description }

// OnDemand reports whether a standalone broker may use the feature before it is finalized.
func (f Feature) OnDemand() bool { return featureTable[f].standalone == onDemand }

// Has reports whether the level includes the feature. It is for levels outside an Image, such as a peer's highest.
func (l FeatureLevel) Has(f Feature) bool { return l >= f.Level() }

// Finalized reports whether the level includes the feature, so that no release without it can run here again. It gates
// everything that happens without a request, and every change to Apply.
func (i *Image) Finalized(f Feature) bool { return i.Level().Has(f) }

// Allows reports whether a request may use the feature: it is finalized, or this is a standalone broker and the
// feature is OnDemand. In the second case the caller must validate the request before it stores anything.
func (i *Image) Allows(f Feature) bool { return i.Finalized(f) || !i.Clustered() && f.OnDemand() }

// RequireFeature returns an ErrNotFinalized that names the feature and the remedy unless the image Allows it.
func (i *Image) RequireFeature(f Feature) error {
	if i.Allows(f) {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrNotFinalized, i.Explain(f))
}

// Explain says which level a feature that is not finalized needs, and how to get there.
func (i *Image) Explain(f Feature) string {
	if !i.Clustered() {
		return fmt.Sprintf("feature %s needs feature level %d and this broker is at %d; run %s", f, f.Level(), i.Level(), finalizeCommand)
	}
	return fmt.Sprintf("feature %s needs feature level %d and the cluster is at %d; upgrade every node, then run %s", f, f.Level(), i.Level(), finalizeCommand)
}

const finalizeCommand = "ringlog cluster upgrade finalize"

// RequiredFeature returns the feature that the command belongs to.
func RequiredFeature(command Command) Feature { return commandTypes[command.kind()].feature }
