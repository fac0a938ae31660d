package health

import (
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
)

// CountLastCopies notes a partition on each of its brokers that is down, unless a running broker serves all its
// committed records. Call it for every partition once Brokers is complete: one without followers is in sync until its
// broker is fenced, so Partitions may lack it.
func (f *Facts) CountLastCopies(replicas, inSync []int32, offline bool) {
	hasCopy := func(b Broker) bool { return b.Down == "" && slices.Contains(inSync, b.ID) }
	if !offline && slices.ContainsFunc(f.Brokers, hasCopy) {
		return
	}
	for i := range f.Brokers {
		if b := &f.Brokers[i]; b.Down != "" && slices.Contains(replicas, b.ID) {
			b.LastCopies++
		}
	}
}

// giveUpFixes are for a broker that is down and does not return with its records.
func (f *Facts) giveUpFixes(b *Broker) []fix {
	empty, discard := manual("give it empty data directories").On(b.ID), manual("start once with --set "+discardLastCopies).On(b.ID)
	addBroker, decommission := manual("add a broker if fewer would remain than a topic has replicas"), run("cluster", "decommission", fmt.Sprint(b.ID))
	var loss string
	switch {
	case b.LastCopies > 0:
		loss = fmt.Sprintf("the records that only this broker has; no running broker has a complete copy of %d of its partitions", b.LastCopies)
	case f.Unchecked > 0:
		loss = "any records that only this broker has, in the partitions that you may not describe"
	default:
		return []fix{
			lossless("its disks are lost", empty, do(adminwire.ActionStart, b.ID)),
			lossless("it is gone for good", addBroker, decommission),
			lossy("its disks are lost, and it reports that they may have a last copy", "the records that only those disks had", discard),
		}
	}
	return []fix{
		lossy("its disks are lost, and the other brokers that are down cannot return", loss, empty, discard),
		lossy("it is gone for good", loss, manual("bring back its offline partitions or delete their topics"), addBroker, decommission),
	}
}
