package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

const (
	// A broker is far behind its metadata from either of these on. Less than that passes within seconds.
	backlogLogsMax, backlogSecondsMax = 1000, 5
	// The next two are also the thresholds of RinglogDiskHangs and RinglogTransactionStuck.
	diskWaitSecondsMax    = 5
	transactionSecondsMax = 900
	diskShareMax          = 0.85

	spaceRemedy = "Add space, shorten the retention of the largest topics, or move replicas with `ringlog disk move`."
)

// The kinds that other packages name.
const (
	MirrorFailing      Kind = "mirror-failing"
	PartitionsDisputed Kind = "partitions-disputed"
)

// Rules has every kind of problem, the critical ones first.
var Rules = []Rule{
	{Kind: MetadataConflict, Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#newer-metadata", problems: metadataConflicts},
	startupWaitingRule, metadataReplacedRule,
	refoundedRule, splitRule,
	{Kind: "no-controller", Severity: Critical, Unhealthy: true, doc: "operating/troubleshooting.md#there-is-no-controller", fixes: noControllerFixes,
		cluster: func(f *Facts) []string { return []string{when(f.NoController, "no controller")} },
		remedy:  "Repair the network or disks of running voters without a restart, save the others' acks=1 records and start them, and see `ringlog cluster recover --help` only if most have lost their disks."},
	{Kind: "broker-down", Severity: Critical, Unhealthy: true, doc: "operating/troubleshooting.md#a-broker-is-down", Gathered: true, problems: brokersDown},
	{Kind: "controller-down", Severity: Critical, Unhealthy: true, doc: "operating/troubleshooting.md#nodes", fixes: controllerDownFixes, Gathered: true, cluster: controllersDown,
		remedy: "If it still runs, check its network and disk with `ringlog doctor` on its host, and otherwise start it."},
	unreachableRule,
	{Kind: "disk-offline", Severity: Critical, Unhealthy: true, doc: "operating/disks.md#when-a-disk-fails", problems: offlineDisks},
	{Kind: "logs-withheld", Severity: Critical, Unhealthy: true, doc: "operating/disks.md#restored-disks", findings: withheldLogs},
	{Kind: "records-unreadable", Severity: Critical, Unhealthy: true, doc: "operating/disks.md#missing-and-corrupt-records", findings: unreadableRecords},
	remoteUnreadable,
	{Kind: "logs-unproven", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#a-missing-or-corrupt-journal", findings: unprovenLogs},
	logsLost,
	{Kind: "logs-failed", Severity: Critical, Unhealthy: true, doc: "operating/disks.md#when-a-disk-fails", problems: failedLogs},
	{Kind: "broker-unhealthy", Severity: Critical, Unhealthy: true, doc: "operating/troubleshooting.md#nodes", fixes: unhealthyFixes,
		broker: func(f *Facts, b *Broker) string {
			explained := f.NoController || b.Down != "" || b.FailedLogs > 0 || slices.ContainsFunc(b.Disks, isOffline)
			return when(b.Failure != "" && !explained, "fails its health check: %s", b.Failure)
		},
		remedy: "Read its log, and check its disk and network with `ringlog doctor` on its host before any restart, which can lose acks=1 records."},
	{Kind: "partitions-offline", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#partitions-without-a-leader", fixes: offlineFixes, Condition: "offline", summary: "%d of %d partitions offline",
		partition: func(p Partition) bool { return p.Offline },
		remedy:    "Bring back the broker or disk that holds them, check whether cluster accept-loss can restore them, and only as a last resort run `ringlog cluster elect --unclean {topics}`."},
	{Kind: PartitionsDisputed, Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#restored-disks", fixes: disputedFixes, Condition: "disputed", summary: "%[1]d partitions have a follower with committed records that the leader lacks",
		partition: func(p Partition) bool { return p.Disputed },
		remedy:    "Make room for salvage on the follower, or export the records and give them up with `ringlog cluster elect --unclean {topics}`."},
	recordsSalvaged, salvageHeld, salvageLost, transactionsHanging,
	{Kind: "partitions-below-min-isr", Severity: Critical, Unhealthy: true, doc: "operating/troubleshooting.md#replicas", fixes: catchUpFixes, Condition: "below min.insync.replicas", summary: "%d of %d partitions below min.insync.replicas",
		partition: func(p Partition) bool { return !p.Offline && p.BelowMinISR },
		remedy:    "They reject acks=all until you bring back the replicas that `ringlog topic describe {topic}` shows as out of sync."},
	{Kind: "logs-unlisted", Severity: Critical, Unhealthy: true, doc: "operating/recovery.md#unlisted-logs", fixes: unlistedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.UnlistedLogs > 0, "has %d log(s) that no metadata lists", b.UnlistedLogs)
		},
		remedy: unlistedRemedy},
	{Kind: "disk-full", Severity: Critical, doc: "operating/disks.md#when-a-disk-fails", summary: "is full, and it rejects appends", disk: func(d Disk) bool { return d.State == adminwire.DiskFull }, remedy: spaceRemedy},
	{Kind: "disk-stalled", Severity: Critical, doc: "operating/disks.md#when-a-disk-fails",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.DiskWaitSeconds >= diskWaitSecondsMax && !b.DiskSlow, "has a disk that does not respond: it has waited %d s", b.DiskWaitSeconds)
		},
		remedy: "Check the device (dmesg, cloud volume status), and see what waits for it with `ringlog stalls`."},
	{Kind: "corrupt-records", Severity: Critical, doc: "operating/disks.md#missing-and-corrupt-records",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.CorruptRanges > 0, "has %d corrupt range(s)", b.CorruptRanges)
		},
		remedy: "Check the disk with `ringlog doctor` on its host while the broker repairs them from other copies."},
	{Kind: "transaction-stuck", Severity: Critical, doc: "applications/transactions.md#stuck-transactions",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TransactionSeconds > transactionSecondsMax, "has a transaction that has blocked read-committed consumers for %d s", b.TransactionSeconds)
		},
		remedy: "Find it with `ringlog txn list`."},
	limitReachedRule,
	{Kind: MirrorFailing, Severity: Critical, doc: "operating/mirroring.md#status", Gathered: true, cluster: mirrorsFailing, remedy: "`ringlog mirror status` gives the cause and the remedy."},

	{Kind: "replica-slow", Severity: Warning, doc: "operating/disks.md#a-slow-disk", Gathered: true,
		broker: func(f *Facts, b *Broker) string {
			reported := slices.ContainsFunc(f.Brokers, func(reporter Broker) bool { return slices.Contains(reporter.SlowReplicas, b.ID) })
			return when(reported && b.Down == "", "stores records much more slowly than the other replicas, so it holds up partitions or has handed them over")
		},
		remedy: "Check its disk, its link to the other brokers and whether lagging consumers read from it; `ringlog stalls` shows what waits."},
	{Kind: "follower-stalled", Severity: Warning, doc: "operating/troubleshooting.md#replicas", Gathered: true,
		broker: func(f *Facts, b *Broker) string {
			reported := slices.ContainsFunc(f.Brokers, func(leader Broker) bool { return slices.Contains(leader.StalledFollowers, b.ID) })
			return when(reported && b.Down == "", "has stalled commits as a follower, so leaders keep it out of their ISRs")
		},
		remedy: "Run `ringlog stalls` to see whether its disk, CPU or network is slow."},
	{Kind: "partitions-under-replicated", Severity: Warning, Unhealthy: true, doc: "operating/troubleshooting.md#replicas", fixes: catchUpFixes, Condition: "under-replicated", summary: "%d of %d partitions under-replicated",
		partition: func(p Partition) bool { return !p.Offline && !p.Disputed && p.InSync < p.Established },
		remedy:    "Bring back or check the brokers that `ringlog topic describe {topic}` shows as out of sync."},
	{Kind: "partitions-reassigning", Severity: Warning, Unhealthy: true, doc: "operating/troubleshooting.md#replicas", fixes: catchUpFixes, Condition: "reassigning", summary: "%d of %d partitions have new replicas that are not in sync yet",
		partition: func(p Partition) bool {
			return !p.Offline && !p.Disputed && p.InSync >= p.Established && p.InSync < p.Replicas
		},
		remedy: "Stop no broker until `ringlog topic describe {topic}` shows the new replicas in sync."},
	{Kind: "partitions-below-factor", Severity: Warning, Unhealthy: true, doc: "operating/troubleshooting.md#replicas", fixes: catchUpFixes, cluster: belowFactor,
		remedy: "Stop no broker until they have grown by themselves, or choose a factor with `ringlog cluster balance --replication-factor N`."},
	{Kind: "metadata-backlog", Severity: Warning, Unhealthy: true, doc: "operating/troubleshooting.md#replicas", fixes: always(lossless("", wait("the broker creates and opens its logs"))),
		broker: func(_ *Facts, b *Broker) string {
			if b.Backlog.Logs >= backlogLogsMax {
				return fmt.Sprintf("is behind the metadata: it has yet to create %d logs", b.Backlog.Logs)
			}
			return when(b.Backlog.Seconds >= backlogSecondsMax, "is behind the metadata: it has been opening logs for %d s", b.Backlog.Seconds)
		},
		remedy: "Stop no broker meanwhile, and check its disk with `ringlog doctor` on its host if the backlog does not shrink."},
	{Kind: "disk-slow", Severity: Warning, doc: "operating/disks.md#when-a-disk-fails", findings: slowDisks},
	{Kind: "disk-nearly-full", Severity: Warning, doc: "operating/disks.md#when-a-disk-fails", summary: fmt.Sprintf("is at least %.0f%% full", 100*diskShareMax),
		disk: func(d Disk) bool { return d.State == adminwire.DiskOnline && d.UsedShare >= diskShareMax }, remedy: spaceRemedy},
	metadataChangedRule, unregisteredRule,
	{Kind: "logs-left-over", Severity: Warning, doc: "operating/recovery.md#unlisted-logs", fixes: unlistedFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.LeftOverLogs > 0, "has %d left-over log(s)", b.LeftOverLogs)
		},
		remedy: unlistedRemedy},
	salvageAccepted, filesKept, salvageUnconfirmed, salvageEvicted,
	remoteUnchecked, remoteIDChanged,
	{Kind: "tier-store-mismatch", Severity: Warning, doc: "operating/tiering.md#store-mismatches", fixes: mismatchFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierMismatch, "has a tiered store that does not match the metadata")
		},
		remedy: "Find the cause with `ringlog tier status` before its disks fill."},
	{Kind: "tier-store-superseded", Severity: Warning, Unhealthy: true, doc: "operating/tiering.md#store-mismatches", fixes: supersededFixes,
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierSuperseded, "has a tiered store that a later state or another copy of the cluster has used")
		},
		remedy: "Run `ringlog tier take` only if every other copy of the cluster is stopped for good, and never on a rehearsal that shares the store."},
	{Kind: "tier-records-set-aside", Severity: Warning, Unhealthy: true, doc: "operating/tiering.md#held-objects", fixes: heldFixes, cluster: tierSetAside,
		remedy: "List them with `ringlog tier held` and export what you need before you release them, because they may be the only copy."},
	{Kind: "tier-objects-held", Severity: Warning, doc: "operating/tiering.md#held-objects", fixes: heldFixes, cluster: tierHeld,
		remedy: "If no other copy of the cluster needs the store, preview their deletion with `ringlog tier release`."},
	tierDelayRule,
	{Kind: "tier-store-unclaimed", Severity: Warning, doc: "operating/troubleshooting.md#tiered-storage",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierUnclaimed, "cannot claim its tiered store until the upgrade is finalized")
		},
		remedy: "Once you will not roll back, run `ringlog cluster upgrade finalize`."},
	{Kind: "tier-failing", Severity: Warning, doc: "operating/tiering.md#operation",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.TierFailing > 0, "cannot update the tiered storage of %d partition(s)", b.TierFailing)
		},
		remedy: "Find the error with `ringlog tier status` before its disks fill."},
	{Kind: "compaction-failing", Severity: Warning, doc: "operating/troubleshooting.md#resources-and-settings",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.UncleanableLogs > 0, "cannot compact %d log(s)", b.UncleanableLogs)
		},
		remedy: "Find the error in its log, and check its free space with `ringlog disk list`."},
	{Kind: "compaction-behind", Severity: Warning, doc: "operating/troubleshooting.md#resources-and-settings",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.CompactionBehind > 0, "compacts %d log(s) more slowly than they grow", b.CompactionBehind)
		},
		remedyFor: func(s subject) string {
			const rate, buffer = "log.cleaner.io.max.bytes.per.second", "log.cleaner.dedupe.buffer.size"
			return "Raise " + rate + ", or " + buffer + " for many keys, with `ringlog config set broker " + s.broker.levelOf(rate, buffer) +
				" NAME=VALUE`, or spread the compacted partitions over more disks or brokers."
		}},
	limitNearRule, lagUnmonitoredRule,
	{Kind: "connections-waiting", Severity: Warning, doc: "operating/troubleshooting.md#resources-and-settings",
		broker: func(_ *Facts, b *Broker) string {
			return when(b.ConnectionsWait, "makes new connections wait, because its remaining file descriptors are reserved")
		},
		remedy: "Look for a client that leaks connections, or raise the limit of open files as `ringlog doctor` on its host advises."},
	{Kind: "tls-files-rejected", Severity: Warning, doc: "operating/troubleshooting.md#resources-and-settings",
		broker: func(_ *Facts, b *Broker) string {
			return when(len(b.RejectedTLS) > 0, "rejected the TLS files on disk for %s", strings.Join(b.RejectedTLS, ", "))
		},
		remedy: "Replace the files before a restart, and check them with `ringlog doctor` on its host."},
	clockSkewRule, expiryPausedRule, retentionHeldRule,
	{Kind: "settings-differ", Severity: Warning, doc: "operating/troubleshooting.md#resources-and-settings", Gathered: true, problems: settingsDiffer},
	{Kind: "upgrade-pending", Severity: Warning, doc: "operating/upgrade.md#rolling-upgrade", fixes: always(lossless("every node is upgraded", run("cluster", "upgrade", "finalize"))),
		cluster: func(f *Facts) []string {
			return []string{when(f.PendingLevel > 0, "finalization of level %d is pending", f.PendingLevel)}
		},
		remedy: "Upgrade every node and, once you will not roll back, run `ringlog cluster upgrade finalize`."},
	{Kind: "health-unknown", Severity: Warning, doc: "operating/troubleshooting.md#nodes", Gathered: true,
		cluster: func(f *Facts) []string {
			return []string{when(f.Unchecked > 0, "%d more partitions were not checked", f.Unchecked)}
		},
		broker: func(_ *Facts, b *Broker) string {
			if b.Timeout > 0 {
				return when(b.Down == "", "did not report its health within %v", b.Timeout)
			}
			return when(b.Partial && b.Down == "", "reports only part of its health")
		},
		remedyFor: func(about subject) string {
			return when(about.broker != nil && about.broker.Timeout > 0, "The broker or the link to it is slow. Repeat the command with a longer `--timeout`, or run `ringlog doctor` on its host.")
		},
		remedy: "Ask as a user with Describe on the cluster and all topics, and look for older releases with `ringlog cluster upgrade status`."},
}

// when returns the formatted text if the condition holds, else "".
func when(condition bool, format string, arguments ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprintf(format, arguments...)
}

func isOffline(d Disk) bool { return d.State == adminwire.DiskOffline }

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
		summaries = append(summaries, when(c.State != adminwire.ControllerUp, "controller %d is %s", c.ID, c.State))
	}
	return summaries
}

func mirrorsFailing(f *Facts) (summaries []string) {
	for _, name := range slices.Sorted(maps.Keys(f.FailingMirrors)) {
		summaries = append(summaries, fmt.Sprintf("mirror %s is not copying: %s", name, f.FailingMirrors[name]))
	}
	return summaries
}
