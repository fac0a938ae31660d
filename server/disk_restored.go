package server

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/meta"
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
	return slices.ContainsFunc(m.plan.disks, func(d plannedDisk) bool { return d.metadata && d.ahead }) || m.read([]string{m.metadataDir})[0].unfinished
}

// findOlderMetadata sets diskPlan.olderMetadata and acceptMetadataOn.
func (m *diskMatch) findOlderMetadata(mayBeOlder bool) {
	proven, accepted, target := m.unlistedProof, false, -1
	for i, p := range m.listed {
		d := &m.plan.disks[i]
		// The mark would also accept another disk that is an older copy itself.
		if p.labelled() && (d.metadata || target < 0 && d.lead >= provingLead && !p.rejected) {
			target = i
		}
		if !d.metadata && m.provesOlderList(p, d.run-d.lead) {
			proven, accepted = true, accepted || p.accepted
			m.plan.olderRelease = p.label.variables == variablesUnknown
		}
	}
	m.plan.unprovenMetadata = mayBeOlder && !proven
	for i, p := range m.listed {
		if m.plan.unprovenMetadata && p.labelled() && !p.rejected && (target < 0 || m.plan.disks[target].restored && !m.plan.disks[target].metadata) {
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
func (s *Server) soleLogs(image *meta.Image) (sole []engine.LogID) {
	other := func(broker int32) bool { return broker != s.config.nodeID }
	for _, p := range image.Partitions() {
		if log, hosted := p.Log(s.config.nodeID); hosted && !slices.ContainsFunc(p.ISR, other) && !slices.ContainsFunc(p.ELR, other) {
			sole = append(sole, engine.LogID(log.ID))
		}
	}
	return sole
}

// checkOlderMetadata lets a node use an older copy of its metadata disk only if other nodes have everything that it lacks.
func (s *Server) checkOlderMetadata(image *meta.Image) error {
	if !s.disks.olderMetadata {
		return nil
	}
	if !s.hasOtherVoter(image) {
		return s.olderMetadataError()
	}
	index := slices.IndexFunc(s.disks.disks, func(d plannedDisk) bool { return d.metadata })
	if index >= 0 && slices.ContainsFunc(s.soleLogs(image), func(id engine.LogID) bool { return s.mayBelongOn(id, index) }) {
		return s.olderMetadataError()
	}
	s.disks.olderMetadata = false
	if err := s.recordDisks(); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

func (s *Server) olderMetadataError() error {
	cause, evidence := errRejected, ", because the other disks were used with newer metadata"
	if s.disks.unprovenMetadata {
		cause, evidence = errMayBeOlder, ""
	}
	remedy := needsAccept(cause, s.disks.acceptMetadataOn)
	if s.disks.acceptMetadataOn == "" {
		remedy = fmt.Errorf("%w; mount the right disk, or list the others in log.dirs", cause)
	}
	if path := s.disks.possibleOriginal; path != "" && s.disks.unprovenMetadata {
		remedy = fmt.Errorf("%w. If the whole node was restored, mount %s too or, if it is lost, run %s", remedy, path, features.Run("disk", "replace", path))
	}
	if s.disks.olderRelease {
		remedy = fmt.Errorf("%w. If nothing was restored, the previous release could not write to that directory, and accepting loses nothing", remedy)
	}
	return fmt.Errorf("server: cannot use %s%s: %w", absolute(s.config.DataDir), evidence, remedy)
}

// findProvisionalDisks marks those disks and withholds the soleLogs that they lack.
func (s *Server) findProvisionalDisks(image *meta.Image) {
	for i, status := range s.engine.Disks() {
		d := &s.disks.disks[i]
		if !d.restored || d.accepted {
			continue
		}
		for _, id := range s.soleLogs(image) {
			if !s.mayBelongOn(id, i) {
				continue
			}
			d.provisional = true
			if _, found := s.engine.DiskOf(id); !found && status.Err == nil { // settleLocations withholds the others
				s.withhold(id, i, true)
			}
		}
		if d.provisional {
			s.engine.CordonUntilClose(i)
		}
	}
}

// mayBelongOn reports whether a log is on the disk with that index, or may have been there in the last run.
func (s *Server) mayBelongOn(id engine.LogID, index int) bool {
	at, found := s.engine.DiskOf(id)
	last, recorded := s.disks.locations.all[id]
	return found && at == index || last.disk == s.disks.disks[index].id || !found && !recorded
}

func (s *Server) hasProvisionalDisk() bool {
	if s.disks == nil {
		return false
	}
	for i := range s.disks.disks { // by index, because a returning disk changes other fields
		if s.disks.disks[i].provisional {
			return true
		}
	}
	return false
}

// withholdReason is the error text for a log that is withheld on the disk.
func (d *plannedDisk) withholdReason() string {
	cause := "a disk that is missing may have a newer copy"
	if d.provisional && d.unproven {
		cause = "that directory is a copy that may be older than the disk"
	} else if d.provisional {
		cause = "that directory is an older copy of the disk"
	}
	return fmt.Sprintf("the log in %s may be outdated: %s; run ringlog cluster status", d.path, cause)
}
