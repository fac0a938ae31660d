package main

import (
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/testenv"
)

// The restored quorum expects the last copy of a partition in the former directory of node 2, and rejects its join.
func TestNodeReportsARejectedJoinAfterADiscard(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	two, controller := []int32{2}, []int32{101}
	findings, report := execute(t, Plan{Deployment: deployment{Brokers: 2, Controllers: 1, Disks: 1, Shards: 1}, Discard: true,
		Topics: []Topic{{Name: "topic1", Partitions: 2, Factor: 1}, {Name: "topic2", Partitions: 2, Factor: 1}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Snapshot, Nodes: controller, What: "old"}, {Action: DeleteTopic, Topic: "topic1"},
			{Action: Stop, Nodes: two}, {Action: Wipe, Nodes: two}, {Action: Start, Nodes: two}, {Action: Settle},
			{Action: CreateTopic, Topic: "topic2"}, {Action: Settle}, {Action: Write, What: acksAll},
			{Action: Kill, Nodes: []int32{1, 2, 101}}, {Action: Restore, Nodes: controller, What: "old"}}})
	if len(findings) > 0 || !strings.Contains(report, "the quorum knows this node by another data directory") ||
		!strings.Contains(report, "node 2 could not rejoin after its metadata changes were discarded") {
		t.Error(report)
	}
}

func TestRecoveryFromBrokersThatEachLostADisk(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	brokers, controller := []int32{1, 2}, []int32{101}
	ledgerOf(t, Plan{Deployment: deployment{Brokers: 2, Controllers: 1, Disks: 2, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 2, Factor: 2}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Write, What: acksAll},
			{Action: Kill, Nodes: []int32{1, 2, 101}}, {Action: Wipe, Nodes: controller}, {Action: Wipe, Nodes: brokers, Disk: "b"}}})
}

// Only the unmounted disks of broker 2 have the last records. Broker 1 restarts, which must not make its copy count.
func TestRestoredReplicaDoesNotRetireAnUnmountedDirectory(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	one, two, both := []int32{1}, []int32{2}, []int32{1, 2}
	findings, report := execute(t, Plan{Deployment: deployment{Brokers: 2, Controllers: 1, Disks: 2, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 2, Factor: 2}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Write, What: acksAll},
			{Action: Snapshot, Nodes: one, Disk: "b", What: "old"}, {Action: Write, What: acksAll}, {Action: Kill, Nodes: []int32{101, 1, 2}},
			{Action: Restore, Nodes: one, Disk: "b", What: "old"}, {Action: Unmount, Nodes: two, Disk: "a"}, {Action: Unmount, Nodes: two, Disk: "b"},
			{Action: Start, Nodes: []int32{101, 1}}, {Action: Settle}, {Action: Stop, Nodes: one}, {Action: Start, Nodes: both}, {Action: Settle}}})
	if len(findings) > 0 || strings.Contains(report, "decommissioned or replaced") {
		t.Error(report)
	}
}

func TestRetiredDirectoryRejoins(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	two := []int32{2}
	findings, report := execute(t, Plan{Deployment: deployment{Brokers: 3, Disks: 2, Shards: 1},
		Topics: []Topic{{Name: "topic1", Partitions: 2, Factor: 3, Compacted: true}, {Name: "topic2", Partitions: 3, Factor: 1}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Write, What: acksAll}, {Action: Snapshot, Nodes: two, What: "old"},
			{Action: Kill, Nodes: two}, {Action: Wipe, Nodes: two}, {Action: Start, Nodes: two}, {Action: Settle},
			{Action: CreateTopic, Topic: "topic2"}, {Action: Settle}, {Action: Write, What: acksAll}, {Action: Kill, Nodes: two}, {Action: Restore, Nodes: two, What: "old"}}})
	if len(findings) > 0 || !strings.Contains(report, "make node 2 join") {
		t.Error(report)
	}
}

// The backup is older than the recovery. Node 2 runs on without a quorum, and its next startup names the remedy.
func TestRunningNodeRejoinsAMajorityFromBeforeItsRecovery(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	all, majority := []int32{1, 2, 3}, []int32{1, 3}
	// Node 2 claims a quorum for up to two election timeouts after it has lost it. The restored nodes would yield to that.
	quorumLoss := step{Action: Wait, Duration: 4 * time.Second}
	findings, report := execute(t, Plan{Deployment: deployment{Brokers: 3, Disks: 1, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 2, Factor: 3}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Write, What: acksAll}, {Action: Snapshot, Nodes: majority, What: "old"},
			{Action: Kill, Nodes: all}, {Action: Recover}, {Action: Start, Nodes: all}, {Action: Settle},
			{Action: Stop, Nodes: majority}, quorumLoss, {Action: Restore, Nodes: majority, What: "old"}, {Action: Start, Nodes: majority}, {Action: Settle}}})
	if len(findings) > 0 || !strings.Contains(report, "make node 2 join") {
		t.Error(report)
	}
}
