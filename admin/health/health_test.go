package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/limits"
)

func TestFactsBecomeProblems(t *testing.T) {
	broker := func(b Broker) Facts { b.ID = 2; return Facts{Brokers: []Broker{{ID: 1}, b}} }
	disk := func(state adminwire.DiskState, share float64) []Disk {
		return []Disk{{Path: "/a", State: state, UsedShare: share}}
	}
	partition := func(p Partition) Facts { return Facts{Partitions: []Partition{p}, PartitionCount: 6} }
	covered := map[Kind]bool{}
	for _, c := range []struct {
		facts Facts
		want  string
	}{
		{broker(Broker{Backlog: adminwire.Backlog{Logs: 999, Seconds: 4}, DiskWaitSeconds: 4, TransactionSeconds: 900, Disks: disk(adminwire.DiskOnline, 0.84)}), ""},
		{Facts{NoController: true, Brokers: []Broker{{Failure: "no leader"}}}, "no-controller: no controller"},
		{broker(Broker{Down: "fenced", Partial: true}), "broker-down: broker 2 is fenced"},
		{Facts{Controllers: []adminwire.Controller{{ID: 8, State: adminwire.ControllerUp}, {ID: 9, State: adminwire.ControllerUnreachable}}}, "controller-down: controller 9 is unreachable"},
		{broker(Broker{Failure: "offline", FailedLogs: 3, Disks: disk(adminwire.DiskOffline, 1)}), "disk-offline: disk /a of broker 2 is offline"},
		{broker(Broker{Failure: "poisoned", FailedLogs: 3}), "logs-failed: broker 2 has 3 log(s) that reject appends"},
		{broker(Broker{FailedLogs: 1, LostLogs: 1, Lost: []adminwire.LostLog{{Topic: "t"}}}), "logs-lost: broker 2 has 1 missing or corrupt log(s) that no other replica can replace"},
		{broker(Broker{FailedLogs: 1, GivenUpLogs: 1}), "logs-failed: broker 2 has 1 log(s) that reject appends"},
		{Facts{Brokers: []Broker{{ID: 1, FailedLogs: 1, LostLogs: 1}, {ID: 2, FailedLogs: 1, GivenUpLogs: 1}}}, "logs-lost: broker 1 has 1 missing or corrupt log(s) that no other replica can replace"},
		{broker(Broker{Waiting: &adminwire.StartupWait{NodeID: 2, Reason: "alone"}}), "startup-waiting: nodes [2] wait at startup (node 2: alone)"},
		{broker(Broker{HangingCount: 1, Hanging: []adminwire.Hanging{{Topic: "t"}}}), "transactions-hanging: broker 2 has 1 transaction(s) that no coordinator will end"},
		{Facts{Brokers: []Broker{{ID: 1, StalledFollowers: []int32{2}}, {ID: 2}}}, "follower-stalled: broker 2 has stalled commits as a follower, so leaders keep it out of their ISRs"},
		{Facts{Brokers: []Broker{{ID: 1, SlowReplicas: []int32{2}}, {ID: 2}}}, "replica-slow: broker 2 stores records much more slowly than the other replicas, so it holds up partitions or has handed them over"},
		{broker(Broker{Failure: "stopping"}), "broker-unhealthy: broker 2 fails its health check: stopping"},
		{partition(Partition{Offline: true, BelowMinISR: true, Established: 3, Replicas: 3}), "partitions-offline: 1 of 6 partitions offline"},
		{partition(Partition{Disputed: true, InSync: 2, Established: 3, Replicas: 3}), "partitions-disputed: 1 partitions have a follower with committed records that the leader lacks"},
		{partition(Partition{InSync: 1, BelowMinISR: true, Established: 3, Replicas: 3}),
			"partitions-below-min-isr: 1 of 6 partitions below min.insync.replicas; partitions-under-replicated: 1 of 6 partitions under-replicated"},
		{partition(Partition{InSync: 3, Established: 3, Replicas: 4}), "partitions-reassigning: 1 of 6 partitions have new replicas that are not in sync yet"},
		{broker(Broker{Disks: disk(adminwire.DiskFull, 0.99)}), "disk-full: disk /a of broker 2 is full, and it rejects appends"},
		{broker(Broker{Disks: disk(adminwire.DiskOnline, 0.85)}), "disk-nearly-full: disk /a of broker 2 is at least 85% full"},
		{broker(Broker{DiskWaitSeconds: 9, DiskSlow: true}), "disk-slow: broker 2 has a slow disk: requests queue for 9 s"},
		{broker(Broker{DiskWaitSeconds: 9, DiskSlow: true, Disks: []Disk{{Path: "/a"}, {Path: "/b", WaitSeconds: 9}}}), "disk-slow: broker 2 has a slow disk: requests queue for 9 s on /b"},
		{broker(Broker{Disks: []Disk{{Path: "/a", LatencyMillis: 149}, {Path: "/b", LatencyMillis: 200}}}), "disk-slow: broker 2 has a slow disk: commits take at least 200 ms on /b"},
		{broker(Broker{DiskWaitSeconds: 5}), "disk-stalled: broker 2 has a disk that does not respond: it has waited 5 s"},
		{broker(Broker{FailedLogs: 2, Withheld: []Withheld{{Path: "/a", Logs: 2}}}), "logs-withheld: broker 2 keeps 2 log(s) on /a offline, because they may be outdated copies"},
		{broker(Broker{Damage: []adminwire.Damage{{Topic: "t", To: 9, State: adminwire.DamageLost}, {State: adminwire.DamageRepaired}}}),
			"records-unreadable: broker 2 cannot read offsets 0 to 9 of t-0, and no replica is intact"},
		{broker(Broker{TierUnreadable: []adminwire.RemoteFault{{Topic: "t", To: 9}}}), "tier-records-unreadable: broker 2 cannot read offsets 0 to 8 of t-0 from tiered storage"},
		{broker(Broker{CorruptRanges: 1}), "corrupt-records: broker 2 has 1 corrupt range(s)"},
		{broker(Broker{TransactionSeconds: 901}), "transaction-stuck: broker 2 has a transaction that has blocked read-committed consumers for 901 s"},
		{Facts{FailingMirrors: map[string]string{"east": "denied"}}, "mirror-failing: mirror east is not copying: denied"},
		{broker(Broker{BelowFactor: 4}), "partitions-below-factor: 4 partitions have fewer replicas than their topic's replication factor"},
		{broker(Broker{Backlog: adminwire.Backlog{Logs: 1000}}), "metadata-backlog: broker 2 is behind the metadata: it has yet to create 1000 logs"},
		{broker(Broker{Backlog: adminwire.Backlog{Seconds: 5}}), "metadata-backlog: broker 2 is behind the metadata: it has been opening logs for 5 s"},
		{broker(Broker{Salvage: adminwire.SalvageCounts{Unresolved: adminwire.SalvageCount{Entries: 1, Records: 5}, Held: 2}}),
			"records-salvaged: broker 2 has set aside 5 record(s) in 1 range(s) as salvage; salvage-held: broker 2 keeps 2 removed log(s) with records that it cannot set aside"},
		{broker(Broker{Salvage: adminwire.SalvageCounts{Held: 3, Uncompared: 2, LeaderDamaged: 1}}),
			"salvage-held: broker 2 keeps 2 removed log(s) that it cannot compare with their partitions' leaders; salvage-held: broker 2 keeps 1 removed log(s) whose partitions' leaders have corrupt records"},
		{broker(Broker{Salvage: adminwire.SalvageCounts{Lost: adminwire.SalvageCount{Entries: 1, Records: 5}}}),
			"salvage-lost: broker 2 has evicted 5 record(s) in 1 salvaged range(s) that nobody had replayed or given up"},
		{broker(Broker{Salvage: adminwire.SalvageCounts{Unconfirmed: adminwire.SalvageCount{Entries: 1, Records: 5}}}),
			"salvage-unconfirmed: broker 2 keeps 5 record(s) in 1 salvaged range(s) whose replay is not confirmed"},
		{broker(Broker{Salvage: adminwire.SalvageCounts{Accepted: adminwire.SalvageCount{Entries: 1, Records: 5}, Evicted: adminwire.SalvageCount{Entries: 2, Records: 7}}}),
			"salvage-accepted: broker 2 keeps 5 record(s) in 1 salvaged range(s); salvage-evicted: broker 2 has evicted 7 record(s) in 2 salvaged range(s)"},
		{broker(Broker{TierMismatch: true}), "tier-store-mismatch: broker 2 has a tiered store that does not match the metadata"},
		{broker(Broker{Strangers: []adminwire.Stranger{{NodeID: 3, Split: true}}}), "cluster-split: nodes [3] serve another generation of this cluster, with a quorum of their own"},
		{broker(Broker{TierUnchecked: true}), "tier-store-unchecked: broker 2 has not finished comparing its tiered store with the metadata since it started"},
		{broker(Broker{TierNewIDFile: "/a/f"}), "tier-cluster-id-changed: broker 2 lost its cluster id, and does not see what it uploaded to tiered storage before that"},
		{broker(Broker{TierSuperseded: true}), "tier-store-superseded: broker 2 has a tiered store that a later state or another copy of the cluster has used"},
		{broker(Broker{TierHeld: true, TierSetAside: 2}), "tier-records-set-aside: tiered storage has 2 segment(s) with records that no topic serves"},
		{broker(Broker{TierDelayMillis: 1000}), ""},
		{broker(Broker{TierKeptMillis: 1000}), "tier-deletion-delayed: tiered storage keeps deleted records until 1970-01-01T00:00:01Z, because a reboot or upgrade looks like the start of a clone"},
		{broker(Broker{TierHeld: true, TierKeptMillis: 1000}), "tier-objects-held: tiered storage holds objects that this cluster would otherwise delete"},
		{broker(Broker{TierUnclaimed: true}), "tier-store-unclaimed: broker 2 cannot claim its tiered store until the upgrade is finalized"},
		{broker(Broker{TierFailing: 4}), "tier-failing: broker 2 cannot update the tiered storage of 4 partition(s)"},
		{broker(Broker{UncleanableLogs: 1}), "compaction-failing: broker 2 cannot compact 1 log(s)"},
		{broker(Broker{CompactionBehind: 3}), "compaction-behind: broker 2 compacts 3 log(s) more slowly than they grow"},
		{broker(Broker{Limits: []limits.Use{{Table: limits.Groups, Used: 79, Max: 100}, {Table: limits.LagSeries, Used: 5, Max: 5}}}), ""},
		{broker(Broker{Limits: []limits.Use{{Table: limits.Groups, Used: 54, Takeover: 27, Max: 100}}}),
			"limit-near: broker 2 is at 54% (81% if another broker stops) of the limit for groups and offsets, at which new members and offsets are rejected"},
		{broker(Broker{Limits: []limits.Use{{Table: limits.TransactionalIDs, Used: 9, Max: 9}}}), "limit-reached: broker 2 has reached the limit for transactional ids: new ones are rejected"},
		{broker(Broker{Limits: []limits.Use{{Table: limits.LagSeries, Used: 6, Max: 5}}}), "lag-unmonitored: broker 2 needs 6 lag series and has room for 5: lag alerts miss some groups with members"},
		{broker(Broker{ConnectionsWait: true}), "connections-waiting: broker 2 makes new connections wait, because its remaining file descriptors are reserved"},
		{broker(Broker{RejectedTLS: []string{"kafka"}}), "tls-files-rejected: broker 2 rejected the TLS files on disk for kafka"},
		{Facts{Brokers: []Broker{{ID: 1, Settings: map[string]string{"a": "1", "b": "1"}}, {ID: 2, Settings: map[string]string{"a": "2"}}}},
			"settings-differ: brokers differ: a is 1 on broker 1, 2 on broker 2"},
		{broker(Broker{UnlistedLogs: 2, LeftOverLogs: 1}), "logs-unlisted: broker 2 has 2 log(s) that no metadata lists; logs-left-over: broker 2 has 1 left-over log(s)"},
		{broker(Broker{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 3, Summary: "user: 1"}, {NodeID: 3}}}),
			"metadata-conflict: node 3 holds metadata changes that the quorum lacks (user: 1), and serves nothing"},
		{broker(Broker{MetadataConflicts: []adminwire.MetadataConflict{{NodeID: 1, Summary: "user: 1", Replaced: true}, {NodeID: 3, Summary: "quota: 1", Replaced: true, Minor: true}}}),
			"metadata-replaced: node 1 was away while the metadata changed (user: 1), and cannot tell which side is newer; " +
				"metadata-changed: node 3 was away while the metadata changed (quota: 1), and cannot tell which side is newer"},
		{broker(Broker{Disks: []Disk{{Path: "/d", Unproven: true}}}), ""},
		{broker(Broker{KeptFiles: []string{"/d/a", "/d/b"}}), "batches-kept: broker 2 keeps batches that recovery could not give to a log in 2 file(s), such as /d/a"},
		{broker(Broker{FailedLogs: 1, Disks: []Disk{{Path: "/d", Unproven: true}}}),
			"logs-unproven: broker 2 has logs on /d that may lack their last records, because a commit journal was missing or damaged; logs-failed: broker 2 has 1 log(s) that reject appends"},
		{broker(Broker{Strangers: []adminwire.Stranger{{NodeID: 3}, {NodeID: 1, Address: "a:1", ClusterID: "old", Voter: 101}, {NodeID: 3}}}),
			"cluster-refounded: nodes [1 3] belong to another cluster with the same voters: node 1 at a:1 takes node 101 for a voter of cluster old"},
		{Facts{Brokers: []Broker{{ID: 1, Unreachable: []int32{2, 3}}, {ID: 2, Unreachable: []int32{1}}, {ID: 3, Down: "fenced", Unreachable: []int32{1}}}},
			"broker-down: broker 3 is fenced; brokers-unreachable: broker 1 cannot connect to [2 3], broker 2 cannot connect to [1]"},
		{broker(Broker{Unregistered: []int32{3}}), "node-unregistered: nodes [3] have joined the cluster but not finished their startup"},
		{broker(Broker{Expiry: &adminwire.Expiry{WrongClocks: map[int32]int64{9: -180_000}}}), "clock-skew: the clock of node 9 is 3 minutes behind the agreed time"},
		{broker(Broker{Expiry: &adminwire.Expiry{Paused: adminwire.PauseUnreachable, PausedSeconds: 14}}), ""},
		{broker(Broker{Expiry: &adminwire.Expiry{Paused: adminwire.PauseUnreachable, PausedSeconds: 15, Detail: "why"}}), "expiry-paused: broker 2 has paused expiry: why"},
		{broker(Broker{Expiry: &adminwire.Expiry{HeldBy: []int32{1}}}),
			"retention-held: broker 2 keeps data longer than its own settings say, because of those of brokers [1]"},
		{Facts{PendingLevel: 3}, "upgrade-pending: finalization of level 3 is pending"},
		{broker(Broker{Partial: true}), "health-unknown: broker 2 reports only part of its health"},
	} {
		var got []string
		for _, p := range Judge(c.facts) {
			got, covered[p.Kind] = append(got, fmt.Sprintf("%s: %s", p.Kind, p.Summary)), true
			checkShape(t, p)
			if p.Unhealthy && len(p.Fixes) == 0 {
				t.Errorf("%s fails the status and has no fix", p.Kind)
			}
			for _, fix := range p.Fixes {
				if len(fix.Steps) == 0 || fix.LosesData != (fix.Loss != "") || fix.LostOffsets != nil && !fix.LosesData {
					t.Errorf("%s has the fix %+v", p.Kind, fix)
				}
			}
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("got %q, want %q", text, c.want)
		}
	}
	if len(covered) != len(Rules) {
		t.Errorf("%d of %d kinds have a case", len(covered), len(Rules))
	}
	if !slices.IsSortedFunc(Rules, func(a, b Rule) int { return strings.Compare(string(a.Severity), string(b.Severity)) }) {
		t.Error("critical rules must come first")
	}
}

func TestRemedyNamesOnlyVisibleTopics(t *testing.T) {
	for topics, want := range map[string]string{"": "--unclean TOPIC`", ",a,a,b": "--unclean a b`"} {
		var f Facts
		for topic := range strings.SplitSeq(topics, ",") {
			f.Partitions = append(f.Partitions, Partition{Topic: topic, Disputed: true})
		}
		if remedy := Judge(f)[0].Remedy; !strings.Contains(remedy, want) {
			t.Errorf("%q lacks %q", remedy, want)
		}
	}
}

func TestPartitionWithoutAnyBrokerHasAFix(t *testing.T) {
	for down, want := range map[string]bool{"fenced": true, "": false} {
		fixes := offlineFixes(subject{Facts: &Facts{Brokers: []Broker{{ID: 1, Down: down}, {ID: 2, Down: "fenced"}, {ID: 3}}},
			partitions: []Partition{{Brokers: []int32{1, 2}}}, topics: []string{"t"}})
		last := fixes[len(fixes)-1]
		if got := last.LosesData && strings.Contains(last.String(), "ringlog.discard.last.copies=true"); got != want {
			t.Errorf("with a broker that is %q, the last fix is %v", down, last)
		}
	}
}

func TestOfflineFixesPutAcceptLossBeforeAnElection(t *testing.T) {
	for _, c := range []struct {
		broker Broker
		want   bool
	}{
		{Broker{ID: 1}, true},
		{Broker{ID: 1, Down: "fenced"}, false},
		{Broker{ID: 1, LostLogs: 1}, true},
		{Broker{ID: 1, ReturnedLogs: 1}, true},
	} {
		problems := Judge(Facts{Brokers: []Broker{c.broker}, Partitions: []Partition{{Topic: "t", Brokers: []int32{1}, Offline: true}}})
		offline := problems[slices.IndexFunc(problems, func(p Problem) bool { return p.Kind == "partitions-offline" })]
		checkShape(t, offline)
		if got := strings.Contains(fmt.Sprint(offline.Fixes), "accept-loss` has not brought them back"); got != c.want {
			t.Errorf("with %+v, the fixes are %v", c.broker, offline.Fixes)
		}
	}
}
