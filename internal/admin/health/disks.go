package health

import (
	"fmt"
	"slices"

	"ringlog/internal/base/features"
)

// offlineDisks has a problem for each offline disk. Older releases and disks that fail a check need a restart.
func offlineDisks(f *Facts) (problems []Problem) {
	for _, b := range f.Brokers {
		for _, d := range b.Disks {
			if !isOffline(d) {
				continue
			}
			last := do(features.ActionRestart, b.ID)
			remedy := "Check the device and its mount. The broker then needs a restart. `ringlog disk list` has the reason, and `ringlog doctor` on its host says what it finds there."
			if d.Reopens {
				last = wait("the broker reopens the disk")
				remedy = "Repair the device and mount it: the broker reopens it without a restart. `ringlog disk list` says what it waits for."
			}
			problems = append(problems, Problem{
				Summary: fmt.Sprintf("disk %s of broker %d is offline", d.Path, b.ID), Remedy: remedy, Broker: &b.ID,
				Fixes: []fix{
					lossless("", manual("repair the device and mount it").On(b.ID), last),
					lossy("the disk is lost", "the records of the partitions that have no other replica, once you accept that; the others are copied again",
						do(features.ActionStop, b.ID), manual("mount an empty disk in its place").On(b.ID), run("disk", "replace", d.dataDir()).On(b.ID), do(features.ActionStart, b.ID)),
				},
			})
		}
	}
	return problems
}

func failedLogs(b *Broker) []finding {
	if b.FailedLogs <= withheldCount(b)+int64(b.LostLogs) || slices.ContainsFunc(b.Disks, isOffline) {
		return nil
	}
	predicate, repair := fmt.Sprintf("has %d log(s) that reject appends", b.FailedLogs), manual("find the first error in its log, and repair the disk").On(b.ID)
	restart := do(features.ActionRestart, b.ID)
	if !slices.ContainsFunc(b.Disks, func(d Disk) bool { return d.Reopens }) {
		return []finding{{predicate, "A write, fsync or open failed. Find the first error in its log, check the disk, then restart the broker.", []fix{lossless("", repair, restart)}}}
	}
	return []finding{{predicate, "A write or fsync failed. Find the first error in its log and repair the disk: once that takes writes, the broker recovers it without a restart.", []fix{
		lossless("", repair, wait("the broker reopens the disk")),
		lossless("the file system must be unmounted for the repair", do(features.ActionStop, b.ID), repair, do(features.ActionStart, b.ID)),
	}}}
}
