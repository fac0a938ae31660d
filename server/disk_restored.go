package server

import (
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// An older copy of a disk may be mounted by mistake. If the right disk may have records that no other broker has, the copy
// is provisional until the operator accepts it: it keeps its old label, gets no new logs, and serves none. Even a replicated
// log could become the only one with a record, which mounting the right disk would then lose.
// The disk with the metadata cannot be left unused, so an older copy of that one fails the startup.

// provesOlderList reports whether the disk p was used with a newer list than one that has that run for it.
func (m *diskMatch) provesOlderList(p probe, run uint64) bool {
	if !p.labelled() || p.label.run < run+provingLead {
		return false
	}
	// Older releases, whose labels have no variableUse, add to the lead each time that they fail to write the list.
	return p.label.variables != variablesUnknown || !m.listWasNotWritten()
}

// listWasNotWritten reports whether the metadata directory has traces of a crash or a full disk before the list was written.
func (m *diskMatch) listWasNotWritten() bool {
	return slices.ContainsFunc(m.plan.disks, func(d plannedDisk) bool { return d.metadata && d.label == labelAhead }) || m.read([]string{m.metadataDir})[0].unfinished
}

// findOlderMetadata sets diskPlan.olderMetadata and acceptMetadataOn.
func (m *diskMatch) findOlderMetadata(mayBeOlder bool) {
	proven, accepted, target := m.unlistedProof, false, -1
	for i, p := range m.listed {
		d := &m.plan.disks[i]
		hasProof := d.lead >= provingLead && !p.rejected // the mark would also accept a disk that is an older copy itself
		if p.labelled() && (d.metadata || target < 0 && hasProof) {
			target = i
		}
		if !d.metadata && m.provesOlderList(p, d.run-d.lead) {
			proven, accepted = true, accepted || p.accepted
			m.plan.olderRelease = p.label.variables == variablesUnknown
		}
	}
	m.plan.unprovenMetadata = mayBeOlder && !proven
	for i, p := range m.listed {
		needsTarget := target < 0 || m.plan.disks[target].restored() && !m.plan.disks[target].metadata
		if m.plan.unprovenMetadata && needsTarget && p.labelled() && !p.rejected {
			target = i
		}
	}
	if target < 0 { // only rejected or unlisted disks have the proof
		target = slices.IndexFunc(m.listed, func(p probe) bool { return p.rejected && p.labelled() })
	}
	if target >= 0 {
		m.plan.acceptMetadataOn, accepted = m.listed[target].path, accepted || m.listed[target].accepted
	}
	m.plan.restoredMetadata = proven || mayBeOlder
	m.plan.olderMetadata = m.plan.restoredMetadata && !accepted
}

// soleLogs returns the logs of this broker that may have committed records which no other replica has.
func (set *diskSet) soleLogs(image *meta.Image) (sole []engine.LogID) {
	other := func(broker int32) bool { return broker != set.config.nodeID }
	for _, p := range image.Partitions() {
		if log, hosted := p.Log(set.config.nodeID); hosted && !slices.ContainsFunc(p.ISR, other) && !slices.ContainsFunc(p.ELR, other) {
			sole = append(sole, engine.LogID(log.ID))
		}
	}
	return sole
}

// checkOlderMetadata lets a node use an older copy of its metadata disk only if other nodes have everything that it lacks.
func (set *diskSet) checkOlderMetadata(image *meta.Image) error {
	if !set.olderMetadata {
		return nil
	}
	if !set.hasOtherVoter(image) {
		return set.olderMetadataError()
	}
	index := slices.IndexFunc(set.disks, func(d plannedDisk) bool { return d.metadata })
	if index >= 0 && slices.ContainsFunc(set.soleLogs(image), func(id engine.LogID) bool { return set.mayBelongOn(id, index) }) {
		return set.olderMetadataError()
	}
	set.olderMetadata = false
	if err := set.recordDisks(); !datadir.IsFull(err) {
		return err
	}
	return nil
}

func (set *diskSet) olderMetadataError() error {
	cause, evidence := errRejected, ", because the other disks were used with newer metadata"
	if set.unprovenMetadata {
		cause, evidence = errMayBeOlder, ""
	}
	remedy := needsAccept(cause, set.acceptMetadataOn)
	if set.acceptMetadataOn == "" {
		remedy = fmt.Errorf("%w; mount the right disk, or list the others in log.dirs", cause)
	}
	if path := set.possibleOriginal; path != "" && set.unprovenMetadata {
		remedy = fmt.Errorf("%w. If the whole node was restored, mount %s too or, if it is lost, run %s", remedy, path, adminwire.Run("disk", "replace", path))
	}
	if set.olderRelease {
		remedy = fmt.Errorf("%w. If nothing was restored, the previous release could not write to that directory, and accepting loses nothing", remedy)
	}
	return fmt.Errorf("server: cannot use %s%s: %w", absolute(set.config.DataDir), evidence, remedy)
}

// findProvisionalDisks marks those disks and withholds the soleLogs that they lack.
func (set *diskSet) findProvisionalDisks(image *meta.Image) {
	for i, status := range set.engine.Disks() {
		d := &set.disks[i]
		if !d.restored() || d.accepted {
			continue
		}
		for _, id := range set.soleLogs(image) {
			if !set.mayBelongOn(id, i) {
				continue
			}
			d.provisional = true
			if _, found := set.engine.DiskOf(id); !found && status.Err == nil { // settleLocations withholds the others
				set.withhold(id, i, true)
			}
		}
		if d.provisional {
			set.engine.CordonUntilClose(i)
		}
	}
}

// mayBelongOn reports whether a log is on the disk with that index, or may have been there in the last run.
func (set *diskSet) mayBelongOn(id engine.LogID, index int) bool {
	at, found := set.engine.DiskOf(id)
	last, recorded := set.locations.all[id]
	return found && at == index || last.disk == set.disks[index].id || !found && !recorded
}

func (set *diskSet) hasProvisionalDisk() bool {
	for i := range set.disks { // by index, because a returning disk changes other fields
		if set.disks[i].provisional {
			return true
		}
	}
	return false
}

// withholdReason is the error text for a log that is withheld on the disk.
func (d *plannedDisk) withholdReason() string {
	cause := "a disk that is missing may have a newer copy"
	if d.provisional && d.copy == copyUnproven {
		cause = "that directory is a copy that may be older than the disk"
	} else if d.provisional {
		cause = "that directory is an older copy of the disk"
	}
	return fmt.Sprintf("the log in %s may be outdated: %s; run ringlog cluster status", d.path, cause)
}

// markRestoredMetadata keeps the evidence of an older metadata disk, which new labels erase.
func (set *diskSet) markRestoredMetadata() error {
	if !set.restoredMetadata {
		return nil
	}
	err := set.metadata.Replace(nodedir.Restored, "")
	if err != nil {
		return fmt.Errorf("server: cannot record that the metadata disk is an older copy; free space on it if it is full: %w", err)
	}
	return nil
}
