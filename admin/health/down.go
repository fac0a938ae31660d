package health

// Only a running broker knows which records it has acknowledged with acks=1, and it sets them aside when it rejoins.
// So the first step for a broker that may still run is never a restart, and one that has stopped is exported before it
// starts. That includes a shutdown, which may follow a fault or an incomplete handover.

import (
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

const (
	restartLoss = "in a cluster, the acks=1 records that only this broker has and the export lacks, without a report"
	repairDisk  = "thaw its file system or reset the device, without a restart"
	// saveAndStart ends the remedy for a broker that may have crashed.
	saveAndStart = "save its acks=1 records with `ringlog dump` before you start it, which can lose them."
	repairPeers  = "repair the network between it and the other nodes, without a restart"
	// afterFaultyShutdown is needed because the metadata records every shutdown alike.
	afterFaultyShutdown = "if its log has errors or warns of a loss: "
)

// exportUnreplicated precedes the startup of a broker that has lost its leaderships without a handover, by a crash or
// a disk fault. Its disks still have the records, until it rejoins and truncates them.
func exportUnreplicated(id int32) step { return manual(exportNote).On(id) }

var (
	exportNote = "if replicated topics get acks=1 writes, save their last records, which startup may truncate, with " + dumpRecords(adminwire.DataDirs)
	// exportStopped is exportUnreplicated for a cluster without a working quorum, where even a shutdown hands nothing over.
	exportStopped = manual("on each stopped broker that has its data, " + exportNote)
)

func dumpRecords(dataDir string) string {
	return run("dump", "TOPIC", "--records", "--json", "--live", "--data-dir", dataDir).String()
}

// outage is the advice for one cause of broker-down.
type outage struct {
	absence adminwire.Absence
	// cause ends the summary. repair is the step for a broker that still runs, and empty if it is known not to.
	cause, remedy, repair string
}

// outages is in the order of precedence, for brokers whose reports differ.
var outages = []outage{
	{adminwire.AbsenceDisk, ", and last reported that its disk is not responding",
		"Thaw the file system or reset the device (see dmesg) and, if the broker has stopped, " + saveAndStart, repairDisk},
	{adminwire.AbsenceSilent, ", and other brokers cannot reach its peer port",
		"If it still runs, repair the network, and otherwise " + saveAndStart, repairPeers},
	{adminwire.AbsenceRunning, ", although its process runs",
		"Unless its log shows a startup or shutdown, check its disk and network with `ringlog doctor` on its host before any restart, which can lose acks=1 records.",
		"unless it is starting, repair its disk or its network, without a restart"},
	{adminwire.AbsenceStopped, "", "It was shut down: if its log has errors or warns of a loss, repair the cause and save its acks=1 records with `ringlog dump`, and then start it.", ""},
	{adminwire.AbsenceRefused, "",
		"Its peer port refuses connections: if it still runs, repair the firewall or proxy, and otherwise " + saveAndStart, repairPeers},
}

var unknownOutage = outage{repair: "repair its network or its disk, without a restart",
	remedy: "If it still runs, repair its network or disk, and otherwise " + saveAndStart}

// heldOutage is for a broker whose startup waits. Its peer port may be closed although the network works.
var heldOutage = outage{repair: "resolve the problem that holds its startup",
	remedy: "Resolve the problem that holds its startup, and then start it only if it has stopped, with `ringlog serve`."}

func (f *Facts) holdsStartup(id int32) bool {
	waits := func(w adminwire.StartupWait) bool { return w.NodeID == id }
	return slices.ContainsFunc(metadataReports(f, false), func(c adminwire.MetadataConflict) bool { return c.NodeID == id }) ||
		slices.ContainsFunc(f.Brokers, func(b Broker) bool { return slices.ContainsFunc(b.AwaitedApprovals, waits) })
}

func (f *Facts) outageOf(id int32) outage {
	if f.holdsStartup(id) {
		return heldOutage
	}
	for _, o := range outages {
		if slices.ContainsFunc(f.Brokers, func(b Broker) bool { return b.Absences[id] == o.absence }) {
			return o
		}
	}
	return unknownOutage
}

func brokersDown(f *Facts) (problems []Problem) {
	for _, b := range f.Brokers {
		if b.Down != "" {
			o := f.outageOf(b.ID)
			problems = append(problems, Problem{Broker: &b.ID, Summary: fmt.Sprintf("broker %d is %s%s", b.ID, b.Down, o.cause), Remedy: o.remedy,
				Fixes: append(o.fixes(b.ID), f.giveUpFixes(&b)...)})
		}
	}
	return problems
}

// fixes bring a broker back with its records.
func (o outage) fixes(id int32) []fix {
	start := do(adminwire.ActionStart, id)
	fixes := []fix{lossless("", manual(afterFaultyShutdown+"repair the cause and, "+exportNote).On(id), start)}
	if o.repair != "" {
		ended := lossless("its process has ended", exportUnreplicated(id), start)
		if o.absence == adminwire.AbsenceDisk {
			ended.Steps = slices.Insert(ended.Steps, 0, manual("repair the disk").On(id))
		}
		fixes = []fix{lossless("it still runs", manual(o.repair).On(id), wait("it rejoins")), ended,
			lossy("it still runs, and does not rejoin after the repair", restartLoss, do(adminwire.ActionStop, id), exportUnreplicated(id), start)}
	}
	return fixes
}

// bringBack returns the steps for a broker that is down, as part of the fix of another problem.
func (o outage) bringBack(id int32) []step {
	start := do(adminwire.ActionStart, id)
	if o.repair == "" {
		start.Note = afterFaultyShutdown + "first repair the cause and save its acks=1 records"
		return []step{start}
	}
	start.Note = "only if its process has ended, and after you have saved its acks=1 records"
	return []step{manual("if it still runs, " + o.repair).On(id), start}
}

// unhealthyFixes also covers a broker that is cut off or has a hung disk, and is not fenced yet.
func unhealthyFixes(s subject) []fix {
	id := s.broker.ID
	return []fix{
		lossless("", manual(unknownOutage.repair).On(id), wait("it passes its health check")),
		lossless("it still fails although its disk and network work", exportUnreplicated(id), do(adminwire.ActionRestart, id)),
	}
}
