package console

import (
	"ringlog/broker/mirror"
	"ringlog/meta"
)

const maintenance = "maintenance"

// operationPages show and change replicas, disks, mirrors and salvage. A change leads to the page of its operation,
// which reports the result.
var operationPages = []*page{
	{Name: "reassignments", Section: maintenance, Title: "Reassignments", Live: true, load: loads((*Console).reassignments)},
	{Name: "disks", Section: maintenance, Title: "Disks", Live: true, load: loads((*Console).disks)},
	{Name: "disk", Section: maintenance, Title: "Disk", Live: true, load: loads((*Console).disk)},
	{Name: "mirrors", Section: maintenance, Title: "Mirrors", Live: true, load: loads((*Console).mirrors)},
	{Name: "salvage", Section: maintenance, Title: "Salvage", Live: true, load: loads((*Console).salvage)},
	{Name: "salvage-entry", Section: maintenance, Title: "Salvage entry", scans: true, load: loads((*Console).salvageEntry)},
	{Name: "operations", Section: maintenance, Title: "Operations", Live: true, load: loads((*Console).listOperations)},
	{Name: "operation", Section: maintenance, Title: "Operation", Live: true, load: loads((*Console).showOperation)},
	{Name: "stop-operation", Section: maintenance, Title: "Stop an operation", change: (*Console).stopOperation, done: "The operation was asked to stop."},

	operates(&page{Name: "move-partition", Title: "Move a partition", command: movePartitionCommand}, altersCluster(movePartition)),
	operates(&page{Name: "rebalance", Title: "Rebalance", scans: true, load: loads((*Console).previewRebalance), command: rebalanceCommand}, altersCluster(executeRebalance)),
	operates(&page{Name: "cancel-reassignments", Title: "Cancel reassignments", command: cancelReassignmentsCommand}, altersCluster(cancelReassignments)),
	operates(&page{Name: "elect-leaders", Title: "Elect preferred leaders", command: electCommand}, altersCluster(electLeaders)),

	operates(&page{Name: "move-replicas", Title: "Move to another disk", load: loads((*Console).brokerDisks), command: diskMove.command}, altersCluster(diskMove.prepare)),
	operates(&page{Name: "cancel-disk-moves", Title: "Cancel moves between disks", command: diskMoveCancel.command}, altersCluster(diskMoveCancel.prepare)),
	operates(&page{Name: "drain-disk", Title: "Drain a disk", load: loads((*Console).previewDrain), command: diskDrain.command}, altersCluster(diskDrain.prepare)),
	operates(&page{Name: "cancel-drain", Title: "Cancel a drain", command: diskDrainCancel.command}, altersCluster(diskDrainCancel.prepare)),

	mirrorPage(mirror.OpCreate, "Create a mirror"), mirrorPage(mirror.OpSet, "Change a mirror"),
	mirrorPage(mirror.OpPause, "Pause a mirror"), mirrorPage(mirror.OpResume, "Resume a mirror"),
	mirrorPage(mirror.OpResync, "Resync a mirror"), mirrorPage(mirror.OpDelete, "Delete a mirror"),
	mirrorPage(mirror.OpPromote, "Promote a mirror"), mirrorPage(mirror.OpFailover, "Fail over"),

	operates(&page{Name: "replay-salvage", Title: "Replay salvage", command: replaySalvageCommand}, replaySalvage),
	operates(&page{Name: "drop-salvage", Title: "Drop salvage", command: dropSalvageCommand}, dropSalvage),
}

// MaintenanceTabs leaves out the pages that the user may not see.
func (s *screen) MaintenanceTabs() []tab {
	names := []string{"salvage"}
	if s.Request.seesCluster() {
		names = []string{"reassignments", "disks", "mirrors", "salvage"}
	}
	if s.Request.Allows(meta.OpDescribeConfigs, meta.ACLCluster, meta.ClusterResourceName) {
		names = append(names, "broker-config")
	}
	return (&screen{Page: s.Page, Request: s.Request}).Tabs(append(names, "operations")...)
}

// Operates reports whether the user has Alter on the cluster.
func (s *screen) Operates() bool {
	return s.Request.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName)
}

// OperatesAndConfigures reports whether the user may also set throttles and cordons.
func (s *screen) OperatesAndConfigures() bool {
	return s.Operates() && s.Request.Allows(meta.OpAlterConfigs, meta.ACLCluster, meta.ClusterResourceName)
}

// MovesPartitions reports whether the user may move a partition, and there is another broker to take it.
func (s *screen) MovesPartitions() bool { return len(s.Request.image.Brokers()) > 1 && s.Operates() }
