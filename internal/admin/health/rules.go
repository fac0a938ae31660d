package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/internal/base/features"
)

const (
	// A broker is far behind its metadata from either of these on. Less than that passes within seconds.
	backlogLogsMax, backlogSecondsMax = 1000, 5
	// The next two are also the thresholds of RinglogDiskHangs and RinglogTransactionStuck.
	diskWaitSecondsMax    = 5
	transactionSecondsMax = 900
	diskShareMax          = 0.85

	spaceRemedy = "Add space, shorten the retention of the largest topics, or move replicas with `ringlog cluster balance` or `ringlog disk move`."
)

// The kinds that other packages name.
const (
	MirrorFailing      Kind = "mirror-failing"
	PartitionsDisputed Kind = "partitions-disputed"
)

// Rules has every kind of problem, the critical ones first.
var Rules = []Rule{
	{Kind: MetadataConflict, Severity: Critical, Unhealthy: true, problems: metadataConflicts},
	startupWaitingRule, metadataReplacedRule,
	refoundedRule, splitRule,
	{Kind: "no-controller", Severity: Critical, Unhealthy: true, fixes: noControllerFixes,
		cluster: func(f *Facts) []string { return []string{when(f.NoController, "no controller")} },
		remedy:  "The metadata quorum has no leader, so topics and leaders cannot change. Bring a majority of the voters back. If their disks are lost, see `ringlog cluster recover --help`."},
	{Kind: "broker-down", Severity: Critical, Unhealthy: true, fixes: brokerDownFixes, Gathered: true,
		broker: func(_ *Facts, b *Broker) string { return when(b.Down != "", "is %s", b.Down) },
		remedy: "Check its process, log and network, and start it again. If it is gone for good, run `ringlog cluster decommission {broker}`."},
	{Kind: "controller-down", Severity: Critical, Unhealthy: true, fixes: controllerDownFixes, Gathered: true, cluster: controllersDown,
		remedy: "Check its process, log and network, and start it again. If its disk is lost, start it with an empty data directory."},
	unreachableRule,
	{Kind: "disk-offline", Severity: Critical, Unhealthy: true, problems: offlineDisks},
	{Kind: "logs-withheld", Severity: Critical, Unhealthy: true, findings: withheldLogs},
	{Kind: "records-unreadable", Severity: Critical, Unhealthy: true, findings: unreadableRecords},
	remoteUnreadable,
	{Kind: "logs-unproven", Severity: Critical, Unhealthy: true, findings: unprovenLogs},
	logsLost,
	{Kind: "logs-failed", Severity: Critical, Unhealthy: true, problems: failedLogs},
	{Kind: "broker-unhealthy", Severity: Critical, Unhealthy: true, fixes: restartFixes("find the cause in its log or with ringlog doctor"),
		broker: func(f *Facts, b *Broker) string {
			explained := f.NoController || b.Down != "" || b.FailedLogs > 0 || slices.ContainsFunc(b.Disks, isOffline)
			return when(b.Failure != "" && !explained, "fails its health check: %s", b.Failure)
		},
		remedy: "Read its log, and run `ringlog doctor` on its host."},
	{Kind: "partitions-offline", Severity: Critical, Unhealthy: true, fixes: offlineFixes, Condition: "offline", summary: "%d of %d partitions offline",
		partition: func(p Partition) bool { return p.Offline },
		remedy:    "They accept no reads or writes. Start a broker that holds them, or repair its disk. As a last resort `ringlog cluster elect --unclean {topics}` elects another replica, and may lose records."},
	{Kind: PartitionsDisputed, Severity: Critical, Unhealthy: true, fixes: disputedFixes, Condition: "disputed", summary: "%[1]d partitions have a follower with committed records that the leader lacks",
		partition: func(p Partition) bool { return p.Disputed },
		remedy:    "That follower stays out of sync until it can set them aside, which needs a finalized upgrade and room for salvage; its log gives the cause. `ringlog cluster status` lists the offsets. Otherwise export them on its host with `ringlog dump`, then give them up with `ringlog cluster elect --unclean {topics}`."},
	recordsSalvaged, salvageHeld, salvageLost, transactionsHanging,
	{Kind: "partitions-below-min-isr", Severity: Critical, Unhealthy: true, fixes: catchUpFixes, Condition: "below min.insync.replicas", summary: "%d of %d partitions below min.insync.replicas",
		partition: func(p Partition) bool { return !p.Offline && p.BelowMinISR },
		remedy:    "They reject producers with acks=all. Start the missing brokers; `ringlog cluster status` shows which replicas are out of sync."},
	{Kind: "logs-unlisted", Severity: Critical, Unhealthy: true, fixes: unlistedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.UnlistedLogs > 0, "has %d log(s) that no metadata lists", b.UnlistedLogs)
		},
		remedy: "Its metadata is older than its logs, or a restored disk has replicas that were moved or replaced since. They are kept but not served, and may hold records that the other replicas lack. " +
			"If it has just rejoined with a replaced directory, first wait until it is in sync: it removes the logs that it can compare. " + unlistedRemedy},
	{Kind: "disk-full", Severity: Critical, summary: "is full, and it rejects appends", disk: func(d Disk) bool { return d.State == features.DiskFull }, remedy: spaceRemedy},
	{Kind: "disk-stalled", Severity: Critical,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.DiskWaitSeconds >= diskWaitSecondsMax, "has waited %d s for a disk", b.DiskWaitSeconds)
		},
		remedy: "Check the device (dmesg, cloud volume status). The broker resumes without loss when it responds."},
	{Kind: "corrupt-records", Severity: Critical,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.CorruptRanges > 0, "has %d corrupt range(s)", b.CorruptRanges)
		},
		remedy: "Consumers that reach them stop. The broker repairs them from other copies; if none has them, records-unreadable names the `ringlog topic accept-gap` to run. Check the disk."},
	{Kind: "transaction-stuck", Severity: Critical,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TransactionSeconds > transactionSecondsMax, "has a transaction that has blocked read-committed consumers for %d s", b.TransactionSeconds)
		},
		remedy: "Find it with `ringlog txn list`."},
	{Kind: MirrorFailing, Severity: Critical, Gathered: true, cluster: mirrorsFailing, remedy: "`ringlog mirror status` gives the cause and the remedy."},

	{Kind: "follower-stalled", Severity: Warning, Gathered: true,
		broker: func(f *Facts, b *Broker) string {
			reported := slices.ContainsFunc(f.Brokers, func(leader Broker) bool { return slices.Contains(leader.StalledFollowers, b.ID) })
			return when(reported && b.Down == "", "has stalled commits as a follower, so leaders keep it out of their ISRs")
		},
		remedy: "Producers no longer wait for it. Check its disk, CPU and network; `ringlog stalls` may show which. It returns by itself once it has caught up, 2 to 16 s after its last stall: repeated stalls lengthen the wait. Restarting it ends the wait."},
	{Kind: "partitions-under-replicated", Severity: Warning, Unhealthy: true, fixes: catchUpFixes, Condition: "under-replicated", summary: "%d of %d partitions under-replicated",
		partition: func(p Partition) bool { return !p.Offline && !p.Disputed && p.InSync < p.Established },
		remedy:    "They have fewer copies than configured. Replicas catch up once their broker runs; if they stay behind, check its disk and network."},
	{Kind: "partitions-reassigning", Severity: Warning, Unhealthy: true, fixes: catchUpFixes, Condition: "reassigning", summary: "%d of %d partitions have new replicas that are not in sync yet",
		partition: func(p Partition) bool {
			return !p.Offline && !p.Disputed && p.InSync >= p.Established && p.InSync < p.Replicas
		},
		remedy: "A reassignment is copying them. Wait for it before you stop a broker."},
	{Kind: "partitions-below-factor", Severity: Warning, Unhealthy: true, fixes: catchUpFixes, cluster: belowFactor,
		remedy: "They were created while brokers were missing, and get their other replicas by themselves, a few at a time. Wait for that before you stop a broker, or choose a factor with `ringlog cluster balance --replication-factor`."},
	{Kind: "metadata-backlog", Severity: Warning, Unhealthy: true, fixes: always(lossless("", wait("the broker creates and opens its logs"))),
		broker: func(_ *Facts, b *Broker) string {
			if b.Backlog.Logs >= backlogLogsMax {
				return fmt.Sprintf("is behind the metadata: it has yet to create %d logs", b.Backlog.Logs)
			}
			return when(b.Backlog.Seconds >= backlogSecondsMax, "is behind the metadata: it has been opening logs for %d s", b.Backlog.Seconds)
		},
		remedy: "Wait for it before you stop a broker. If the backlog does not shrink, check its disk."},
	{Kind: "disk-nearly-full", Severity: Warning, summary: fmt.Sprintf("is at least %.0f%% full", 100*diskShareMax),
		disk: func(d Disk) bool { return d.State == features.DiskOnline && d.UsedShare >= diskShareMax }, remedy: spaceRemedy},
	metadataChangedRule, unregisteredRule,
	{Kind: "logs-left-over", Severity: Warning, fixes: unlistedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.LeftOverLogs > 0, "has %d left-over log(s)", b.LeftOverLogs)
		},
		remedy: "They come from a restored disk or from metadata that was given up, and take space. " + unlistedRemedy},
	salvageAccepted, filesKept, salvageUnconfirmed, salvageEvicted,
	remoteUnchecked, remoteIDChanged,
	{Kind: "tier-store-mismatch", Severity: Warning, fixes: supersededFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierMismatch, "has a tiered store that does not match the metadata")
		},
		remedy: "It uploads nothing, so its disks fill. `ringlog tier status` gives the cause. After a restore, see `ringlog tier take --help`."},
	{Kind: "tier-store-superseded", Severity: Warning, Unhealthy: true, fixes: supersededFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierSuperseded, "has a tiered store that a later state or another copy of the cluster has used")
		},
		remedy: "It may have committed records that no topic serves. If this cluster was restored and the original is gone, or the other copy is stopped for good, run `ringlog tier take`, which sets them aside. Never run it on a rehearsal that shares the original's store. After an upgrade it needs `ringlog cluster upgrade finalize` first."},
	{Kind: "tier-records-set-aside", Severity: Warning, Unhealthy: true, fixes: heldFixes, cluster: tierSetAside,
		remedy: "They may be the only copy of committed records. List them with `ringlog tier held`, get them back with `ringlog tier export`, then delete them with `ringlog tier release --execute`." + takeBeforeRelease},
	{Kind: "tier-objects-held", Severity: Warning, fixes: heldFixes, cluster: tierHeld,
		remedy: "Retention and topic deletion do not erase them. `ringlog tier held` says why. If no other copy of the cluster needs the store, run `ringlog tier release --execute`." + takeBeforeRelease},
	{Kind: "tier-store-unclaimed", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierUnclaimed, "cannot claim its tiered store until the upgrade is finalized")
		},
		remedy: "A copy of its data directory that runs with the same store could delete remote records. Once you will not roll back, run `ringlog cluster upgrade finalize`."},
	{Kind: "tier-failing", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierFailing > 0, "cannot update the tiered storage of %d partition(s)", b.TierFailing)
		},
		remedy: "Its disks fill meanwhile. `ringlog tier status` shows the error."},
	{Kind: "compaction-failing", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.UncleanableLogs > 0, "cannot compact %d log(s)", b.UncleanableLogs)
		},
		remedy: "They grow meanwhile. Its log says which failed and why."},
	{Kind: "connections-waiting", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.ConnectionsWait, "makes new connections wait, because its remaining file descriptors are reserved")
		},
		remedy: "Connected clients are not affected. Look for a client that leaks connections, or raise the broker's limit of open files: `ringlog doctor` on its host says how far."},
	{Kind: "tls-files-rejected", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			return when(len(b.RejectedTLS) > 0, "rejected the TLS files on disk for %s", strings.Join(b.RejectedTLS, ", "))
		},
		remedy: "It uses the previous ones, and may not start again. Its log has the reason. Replace the files before a restart."},
	clockSkewRule, expiryPausedRule, retentionHeldRule,
	{Kind: "settings-differ", Severity: Warning, Gathered: true, cluster: settingsDiffer,
		remedy: "Each broker applies its own value, except that for retention and expiry the longest applies. Unless a rolling change is under way, set the same value on all."},
	{Kind: "upgrade-pending", Severity: Warning, fixes: always(lossless("every node is upgraded", finalize)),
		cluster: func(f *Facts) []string {
			return []string{when(f.PendingLevel > 0, "finalization of level %d is pending: upgrade every node, then run ringlog cluster upgrade finalize", f.PendingLevel)}
		},
		remedy: "Until then any node can roll back, and the features of that level are rejected."},
	{Kind: "health-unknown", Severity: Warning, Gathered: true,
		cluster: func(f *Facts) []string {
			return []string{when(f.Unchecked > 0, "%d more partitions were not checked", f.Unchecked)}
		},
		broker: func(_ *Facts, b *Broker) string {
			return when(b.Partial && b.Down == "", "reports only part of its health%s", when(b.Notice != "", ": %s", b.Notice))
		},
		remedy: "You lack Describe on the cluster or on some topics, or the broker runs an older release or is slow. Query its `/healthz`, and finish any rolling upgrade."},
}

// when returns the formatted text if the condition holds, else "".
func when(condition bool, format string, arguments ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprintf(format, arguments...)
}

func isOffline(d Disk) bool { return d.State == features.DiskOffline }

func belowFactor(f *Facts) []string {
	count := 0
	for _, b := range f.Brokers {
		count = max(count, b.BelowFactor)
	}
	return []string{when(count > 0, "%d partitions have fewer replicas than their topic's replication factor", count)}
}

func tierSetAside(f *Facts) []string {
	count := 0
	for _, b := range f.Brokers {
		count = max(count, b.TierSetAside)
	}
	return []string{when(count > 0, "tiered storage has %d segment(s) with records that no topic serves", count)}
}

func tierHeld(f *Facts) []string {
	held := slices.ContainsFunc(f.Brokers, func(b Broker) bool { return b.TierHeld && b.TierSetAside == 0 })
	return []string{when(held, "tiered storage holds objects that this cluster would otherwise delete")}
}

func controllersDown(f *Facts) (summaries []string) {
	for _, c := range f.Controllers {
		summaries = append(summaries, when(c.State != features.ControllerUp, "controller %d is %s", c.ID, c.State))
	}
	return summaries
}

func mirrorsFailing(f *Facts) (summaries []string) {
	for _, name := range slices.Sorted(maps.Keys(f.FailingMirrors)) {
		summaries = append(summaries, fmt.Sprintf("mirror %s is not copying: %s", name, f.FailingMirrors[name]))
	}
	return summaries
}

func settingsDiffer(f *Facts) (summaries []string) {
	for _, setting := range f.DifferingSettings() {
		summaries = append(summaries, "brokers differ: "+setting.String())
	}
	return summaries
}
