package health

import (
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

// offlineDisks has a problem for each offline disk. Disks that fail a check need a restart.
func offlineDisks(f *Facts) (problems []Problem) {
	for _, b := range f.Brokers {
		for _, d := range b.Disks {
			if !isOffline(d) {
				continue
			}
			repair := manual("repair the device and mount it").On(b.ID)
			fixes := []fix{lossless("", repair, exportUnreplicated(b.ID), do(adminwire.ActionRestart, b.ID))}
			remedy := "Repair the device or mount that `ringlog disk list` reports, after which the broker needs a restart, which can lose acks=1 records unless you save them first."
			if d.Older {
				remedy, fixes = olderDiskRemedy(b.ID, d)
			} else if d.OtherContents {
				remedy, fixes = otherContentsRemedy(b.ID, d)
			} else if d.Reopens {
				fixes = []fix{
					lossless("", repair, wait("the broker reopens the disk")),
					lossy("it cannot be repaired while the broker runs", restartLoss, do(adminwire.ActionStop, b.ID),
						manual("repair the file system, or copy all its files except ringlog.medium to another disk and mount that in its place").On(b.ID),
						exportUnreplicated(b.ID), do(adminwire.ActionStart, b.ID)),
				}
				remedy = "Repair and mount the device, and `ringlog disk list` shows it online again without a restart."
			}
			problems = append(problems, Problem{
				Summary: fmt.Sprintf("disk %s of broker %d is offline%s", d.Path, b.ID, d.offlineCause()), Remedy: remedy, Broker: &b.ID,
				Fixes: append(fixes,
					lossy("the disk is lost", "the records of the partitions that have no other replica, once you accept that; the others are copied again",
						do(adminwire.ActionStop, b.ID), manual("mount an empty disk in its place").On(b.ID), run("disk", "replace", d.dataDir()).On(b.ID), do(adminwire.ActionStart, b.ID)),
				),
			})
		}
	}
	return problems
}

// offlineCause follows "is offline".
func (d Disk) offlineCause() (cause string) {
	switch {
	case d.Diverged:
		cause = ", because an older copy of it was in use and each copy may lack records"
	case d.Older && d.MayBeComplete:
		cause = ", because it is a copy that may be older than the disk"
	case d.Older:
		cause = ", because it is an older copy"
	case d.OtherContents:
		cause = ", because something else is mounted in its place"
	}
	return cause + when(d.Error != "", " (%s)", d.Error)
}

func otherContentsRemedy(broker int32, d Disk) (string, []fix) {
	return fmt.Sprintf("Mount the right disk or, if it is lost, stop the broker, move the directory's contents aside and run %s.", run("disk", "replace", d.dataDir())), []fix{
		lossless("", manual("mount the right disk").On(broker), wait("the broker reopens the disk")),
		lossless("the broker's disks have changed their mount points", exportUnreplicated(broker), do(adminwire.ActionRestart, broker)),
	}
}

func olderDiskRemedy(broker int32, d Disk) (string, []fix) {
	const loss = "the acknowledged records that this copy lacks and no other replica has"
	how, steps := "check `ringlog disk list` and restart the broker", []adminwire.Step{do(adminwire.ActionRestart, broker)}
	mount := manual("mount the right disk").On(broker)
	swap := lossless("", do(adminwire.ActionStop, broker), mount, exportUnreplicated(broker), do(adminwire.ActionStart, broker)) // it has the metadata
	save := ", saving acks=1 records before the restart,"
	if d.NeedsAccept {
		save, swap = "", lossless("", mount, wait("the broker reopens the disk"))
		accept := run("disk", "accept", d.dataDir())
		how, steps = fmt.Sprintf("run %s on its host and restart the broker", accept), slices.Insert(steps, 0, accept.On(broker))
	}
	if d.Diverged {
		const eitherLoss = "the records that only the other copy has"
		// Given a list of all directories, dump skips a rejected disk.
		export := manual("mount the copy to give up, and save its records with " + dumpRecords(d.dataDir())).On(broker)
		return fmt.Sprintf("Export one copy, mount the copy to keep, then %s, which loses %s.", how, eitherLoss),
			[]fix{lossy("", eitherLoss+", unless you export them", slices.Insert(steps, 0, export, manual("mount the copy to keep").On(broker))...)}
	}
	return fmt.Sprintf("Mount the right disk%s or, if that is lost, %s, which loses what only that disk has.", save, how), []fix{
		swap,
		lossy("only this copy is left", loss, steps...),
	}
}

func failedLogs(f *Facts) (problems []Problem) {
	lacksLeader := slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Offline }) ||
		slices.ContainsFunc(f.Brokers, func(b Broker) bool { return b.LostLogs > 0 })
	for _, b := range f.Brokers {
		explained := withheldCount(&b) + int64(b.LostLogs)
		if lacksLeader { // they wait for one, and a restart does not change that
			explained += int64(b.GivenUpLogs)
		}
		if b.FailedLogs > explained && !slices.ContainsFunc(b.Disks, isOffline) {
			p := Problem{Broker: &b.ID, Summary: fmt.Sprintf("broker %d has %d log(s) that reject appends", b.ID, b.FailedLogs)}
			p.Remedy, p.Fixes = failedLogsRemedy(&b)
			problems = append(problems, p)
		}
	}
	return problems
}

func failedLogsRemedy(b *Broker) (string, []fix) {
	repair := manual("find the first error in its log, and repair the disk").On(b.ID)
	restart := do(adminwire.ActionRestart, b.ID)
	if !slices.ContainsFunc(b.Disks, func(d Disk) bool { return d.Reopens }) {
		return "Read its log, check the disk with `ringlog doctor` on its host, save its acks=1 records and restart the broker, but after an I/O error remount or reboot first.",
			[]fix{lossless("", repair, manual("after an I/O error, stop the broker and remount the disk").On(b.ID), exportUnreplicated(b.ID), restart)}
	}
	return "Repair the disk that failed a write, and watch `ringlog disk list` while the broker recovers it without a restart.", []fix{
		lossless("", repair, wait("the broker reopens the disk")),
		lossy("the file system must be unmounted for the repair", restartLoss, do(adminwire.ActionStop, b.ID), repair, exportUnreplicated(b.ID), do(adminwire.ActionStart, b.ID)),
	}
}

// diskLatencyMillisMax is far above the latency of a healthy hard disk or network volume.
const diskLatencyMillisMax = 150

func slowDisks(b *Broker) (found []finding) {
	const (
		queueRemedy   = "Lower the load or raise the volume's limits, and see what waits for it with `ringlog stalls`."
		latencyRemedy = "Check the device (dmesg, cloud volume status), and see what waits for it with `ringlog stalls`."
	)
	queueNamed := false
	for _, d := range b.Disks {
		switch {
		case d.State == adminwire.DiskOffline:
		case b.DiskSlow && d.WaitSeconds >= diskWaitSecondsMax:
			queueNamed = true
			found = append(found, finding{predicate: fmt.Sprintf("has a slow disk: requests queue for %d s on %s", d.WaitSeconds, d.Path), remedy: queueRemedy})
		case d.LatencyMillis >= diskLatencyMillisMax:
			found = append(found, finding{predicate: fmt.Sprintf("has a slow disk: commits take at least %d ms on %s", d.LatencyMillis, d.Path), remedy: latencyRemedy})
		}
	}
	if b.DiskSlow && !queueNamed { // the disks are sampled later, when the wait may have ended
		found = append(found, finding{predicate: fmt.Sprintf("has a slow disk: requests queue for %d s", b.DiskWaitSeconds), remedy: queueRemedy})
	}
	return found
}
