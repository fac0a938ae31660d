package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

// plannedDisk is what startup makes of one disk.
type plannedDisk struct {
	diskRecord
	err      error // why it is offline
	metadata bool  // it is also the metadata directory
	isNew    bool  // it is empty and gets its id when it is formatted
	restored bool  // it is older than the metadata says
	ahead    bool  // it is newer than the metadata says
	unknown  bool  // it is this node's, but not on record
	accepted bool  // it has the operator's ringlog.accept
	// acceptedAt is when the last ringlog.accept was written, in Unix nanoseconds, or 0.
	acceptedAt int64
	// lead is how far run is above that in the stored list.
	lead uint64
	// provisional says that it is restored and must stay replaceable by the right disk. See findProvisionalDisks.
	provisional bool
	// unproven says that it counts as restored only because it is a copy. See findCopies.
	unproven bool
	// staleMedium is probe.lastUsedByOlderRelease.
	staleMedium bool
	// ends is what its logs must have, if an older copy of it has appeared.
	ends *diskEnds
	// diverged says that such a copy was online.
	diverged bool
}

// diskPlan matches the configured directories with the disks on record.
type diskPlan struct {
	// disks are the configured directories in order, followed by offline disks that are not configured.
	disks []plannedDisk
	// givenUp are the disks that were removed or replaced and may have held logs. drained were removed empty.
	givenUp, drained []diskRecord
	// olderMetadata says that the disk with the metadata is an older copy, which the operator has not accepted.
	olderMetadata bool
	// restoredMetadata is olderMetadata, whether accepted or not.
	restoredMetadata bool
	// acceptMetadataOn is the disk on which to accept it: its own, or another if it has no label. It may be empty.
	acceptMetadataOn string
	// olderRelease says that an older release has written the label that shows it.
	olderRelease bool
	// unprovenMetadata is plannedDisk.unproven for the metadata directory.
	unprovenMetadata bool
	// possibleOriginal is a missing disk without which startup cannot tell whether the whole node was restored.
	possibleOriginal string
}

// planDisks decides from what the directories hold. listed are the configured ones; former reads those that are only on
// record. An empty directory is a new disk only if no disk on record can be missing from it.
func planDisks(id identity, metadataDir string, listed []probe, former func(paths []string) []probe) (diskPlan, error) {
	m := diskMatch{owner: id, metadataDir: absolute(metadataDir), missing: id.diskRecords(metadataDir), listed: listed, open: make([]bool, len(listed)), read: former}
	m.plan.disks = make([]plannedDisk, len(listed))
	metadata := realPath(metadataDir)
	for i := range listed {
		if err := m.byLabel(i, listed[i].real == metadata); err != nil {
			return diskPlan{}, err
		}
	}
	for i := range listed {
		if at := slices.IndexFunc(m.missing, func(r diskRecord) bool { return r.path == listed[i].path }); m.open[i] && at >= 0 {
			m.expect(i, m.take(at))
		}
	}
	paths := make([]string, len(m.missing))
	for i, r := range m.missing {
		paths[i] = r.path
	}
	for i, p := range former(paths) {
		m.unlisted(m.missing[i], p)
	}
	for i := range listed {
		if m.open[i] && !listed[i].empty() {
			return diskPlan{}, listed[i].notNew()
		}
		if !m.open[i] {
			continue
		}
		if at := slices.IndexFunc(m.plan.disks, func(d plannedDisk) bool { return errors.Is(d.err, errUnlisted) }); at >= 0 { // probably a typing error
			return diskPlan{}, fmt.Errorf("server: cannot add the disk %s while %s is offline: %w", listed[i].path, m.plan.disks[at].path, errUnlisted)
		}
		m.plan.disks[i].isNew = true
	}
	m.findOlderMetadata(m.findCopies())
	return m.plan, nil
}

type diskMatch struct {
	owner       identity
	metadataDir string
	listed      []probe
	read        func(paths []string) []probe
	open        []bool       // listed directories that are not identified yet
	missing     []diskRecord // disks on record that are not found yet
	plan        diskPlan
	// unlistedProof says that a disk that is not listed was used with newer metadata.
	unlistedProof bool
	// unlistedOriginal says that such a disk is known not to be a copy.
	unlistedOriginal bool
}

func (m *diskMatch) take(at int) diskRecord {
	r := m.missing[at]
	m.missing = slices.Delete(m.missing, at, at+1)
	return r
}

func (m *diskMatch) find(id engine.DiskID) int {
	return slices.IndexFunc(m.missing, func(r diskRecord) bool { return r.id == id })
}

// byLabel identifies a listed directory by its contents.
func (m *diskMatch) byLabel(i int, metadata bool) error {
	p, d := m.listed[i], &m.plan.disks[i]
	d.path, d.metadata, d.accepted, d.acceptedAt = p.path, metadata, p.accepted, p.acceptedAt
	if metadata && p.label == nil && p.err == nil { // its ringlog.properties identifies it
		d.id = m.owner.directoryID
		if m.owner.move.count > 0 { // that id has stayed with the first disk
			d.id = engine.DiskID{}
			if at := slices.IndexFunc(m.missing, func(r diskRecord) bool { return r.path == p.path }); at >= 0 && p.logs {
				d.id = m.missing[at].id
			}
		}
		if at := m.find(d.id); at >= 0 {
			p.label = &diskLabel{id: d.id, owner: m.owner.directoryID, run: m.missing[at].run, move: m.owner.move}
		} else {
			if d.isNew = true; !m.owner.formatted && m.owner.disks != "" { // it replaces the disk that had this id
				d.id = engine.DiskID{}
			}
			return nil
		}
	}
	switch {
	case p.identity && !metadata:
		for j, other := range m.listed {
			if j != i && other.identity && p.labelled() && other.labelled() && other.label.id == p.label.id {
				return fmt.Errorf("%w, or is a backup that was restored to the wrong disk: %w", ErrWrongNode, sameDisk(other, p))
			}
		}
		return fmt.Errorf("%w: %s has a %s of its own, and may hold that node's records; mount the right disk, or remove it from log.dirs, which gives up any disk that belongs at that path", ErrWrongNode, p.path, nodedir.Properties)
	case p.label == nil:
		m.open[i] = true
		return nil
	case p.label.owner != m.owner.directoryID && p.label.nodeID == m.owner.nodeID && !m.owner.formatted && m.owner.resetFrom == 0:
		return fmt.Errorf("%w: %s is a disk of node %d, whose metadata was in %s; the %s there now is from a startup without its disks: "+
			"mount the real directory, or, if it is lost, %s", ErrWrongNode, p.path, p.label.nodeID, p.label.metadataDir, nodedir.Properties, replaceInPlace(m.metadataDir))
	case p.label.owner != m.owner.directoryID:
		return fmt.Errorf("%w: %s is a disk of node %d of cluster %s, with directory.id %x, and may hold its records; mount the right disk, or remove it from log.dirs, which gives up any disk that belongs at that path, or, to do without its logs, %s",
			ErrWrongNode, p.path, p.label.nodeID, p.label.clusterID, p.label.owner, replaceInPlace(p.path))
	}
	for j, other := range m.plan.disks[:i] {
		if other.id == p.label.id {
			return sameDisk(m.listed[j], p)
		}
	}
	d.id, d.run = p.label.id, p.label.run
	if at := m.find(d.id); at < 0 {
		d.unknown = true
		// Metadata that has never listed a disk cannot have given this one up.
		if m.owner.formatted && m.owner.disks == "" {
			d.lead = d.run
		}
	} else {
		r := m.take(at)
		d.run, d.seen, d.restored, d.ahead = max(r.run, d.run), r.seen, r.run > d.run, r.run < d.run
		d.lead = d.run - r.run
	}
	// Only a replaced or moved metadata directory and its original share a disk. Either may be the one below a mount point.
	if (d.ahead && p.label.replacement != m.owner.replacement || p.label.move.contradicts(m.owner.move, d.ahead)) && !p.accepted {
		return fmt.Errorf("%w: %s was last used with other metadata, in %s, because that directory was replaced or restored; mount the one that was last in use, "+
			"or, to do without it and its logs, run ringlog disk accept %[2]s", ErrWrongNode, p.path, p.label.metadataDir)
	}
	if p.rejected && !metadata {
		if d.restored = p.accepted; !p.accepted {
			d.err = needsAccept(errRejected, p.path)
		}
	}
	if !p.logsDir {
		d.err = fmt.Errorf("its directory %s is missing", nodedir.Logs)
	}
	return nil
}

// replaceInPlace is the remedy for a listed directory whose contents cannot be used.
func replaceInPlace(path string) string {
	return fmt.Sprintf("move the contents of %s aside and run ringlog disk replace %[1]s", path)
}

// sameDisk offers a replacement only for a copy that is provably the older one: two paths may also lead to the same files.
func sameDisk(a, b probe) error {
	remedy := "list only one of them in log.dirs"
	if a.labelled() && b.labelled() && a.label.run != b.label.run {
		older := slices.MinFunc([]probe{a, b}, func(x, y probe) int { return cmp.Compare(x.label.run, y.label.run) })
		if !older.identity || a.identity && b.identity { // the node must keep its metadata
			remedy += ", or mount the right disk in the place of the older copy, or, if that disk is lost, " + replaceInPlace(older.path)
		}
	}
	return fmt.Errorf("server: %s and %s are the same disk, or copies of it; %s", a.path, b.path, remedy)
}

// expect handles a listed directory that should be the disk r and is not.
func (m *diskMatch) expect(i int, r diskRecord) {
	p, d := &m.listed[i], &m.plan.disks[i]
	if p.replaces(r) {
		m.plan.givenUp = append(m.plan.givenUp, r)
		return
	}
	m.open[i], d.id, d.run, d.seen = false, r.id, r.run, r.seen
	switch {
	case p.err != nil:
		d.err = p.err
	case p.empty() && p.replace:
		d.err = fmt.Errorf("the directory is empty, and its %s is older than the disk's last use: mount the disk, or run ringlog disk replace again", nodedir.Replace)
	case p.empty():
		d.err = errors.New("the directory is empty or missing: mount the disk, or, if a new disk replaces it, run ringlog disk replace")
	default:
		d.err = fmt.Errorf("the directory has %s but no %s: mount the disk", p.other, nodedir.Label)
	}
}

var errUnlisted = errors.New("it holds logs but is not in log.dirs: list it again, or unmount it or move it aside to do without its logs")

// unlisted handles a disk on record that is in no listed directory. p is what its last path holds.
func (m *diskMatch) unlisted(r diskRecord, p probe) {
	// A first directory without a label is identified by its ringlog.properties.
	there := p.label != nil && p.label.id == r.id || p.label == nil && p.identity && r.id == m.owner.directoryID
	offline := plannedDisk{diskRecord: r, err: errUnlisted}
	m.unlistedOriginal = m.unlistedOriginal || there && p.medium.original
	if there && m.provesOlderList(p, r.run) {
		m.unlistedProof, offline.run, offline.lead = true, p.label.run, p.label.run-r.run
	}
	switch {
	case there && p.logs:
		m.plan.disks = append(m.plan.disks, offline)
		return
	case there && p.logsDir:
		m.plan.drained = append(m.plan.drained, r)
		return
	}
	for i := range m.listed {
		if m.open[i] && !m.listed[i].replaces(r) { // its mount point may have changed
			m.expect(i, r)
			return
		}
	}
	m.plan.givenUp = append(m.plan.givenUp, r)
}
