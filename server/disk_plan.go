package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

// planDisks matches the configured directories with the disks on record. It only decides: the directories were read before
// (disk_probe.go), and are written afterwards (disks.go). Tools use the same plan to say what a startup would do.
//
//  1. byLabel identifies each directory that has a label, whatever its path.
//  2. expect takes a directory at the last path of a missing disk for that disk, which is offline unless the operator has
//     marked a replacement.
//  3. unlisted looks for the other missing disks at their last paths.
//  4. What remains is new, and must be empty.
//  5. findCopies (disk_medium.go) and findOlderMetadata (disk_restored.go) look for restores that no single label shows.
//
// docs/internals/format/disks.md has the results as a table.

// labelState is what a disk's label shows, compared with the list of disks in the metadata directory.
type labelState uint8

const (
	labelCurrent    labelState = iota // it has the list's run, or cannot be read
	labelNew                          // the directory is empty, and gets its id when it is formatted
	labelOlder                        // it has a lower run: the disk was restored
	labelAhead                        // it has a higher run: the list was restored, or its last write was interrupted
	labelUnrecorded                   // the disk is this node's, but not in the list
)

// copyState is the conclusion on whether a disk has everything that was written to it:
//
//	            an older label, or ringlog.accept on a rejected copy
//	complete ───────────────────────────────────────────────────────▶ older
//	    │       a copy of a disk that was not shut down cleanly
//	    └───────────────────────────────────────────────────────────▶ unproven
//
// A disk that was rejected while the broker ran, and is not accepted, is offline instead of either.
type copyState uint8

const (
	copyComplete copyState = iota
	copyUnproven
	copyOlder
)

// plannedDisk is what startup makes of one disk. It is offline if err is set, and otherwise online or provisional.
type plannedDisk struct {
	diskRecord
	metadata bool // it is also the metadata directory
	label    labelState
	copy     copyState
	// err is why the disk is offline at startup. After that the engine knows.
	err error
	// provisional says that it is restored, and must stay replaceable by the right disk. See findProvisionalDisks.
	provisional bool

	// accepted says that it has the operator's ringlog.accept. acceptedAt is when the last one was written, in Unix
	// nanoseconds, or 0.
	accepted   bool
	acceptedAt int64
	// lead is how far run is above that in the stored list.
	lead uint64
	// staleMedium is probe.lastUsedByOlderRelease.
	staleMedium bool
	// ends is what its logs must have, if an older copy of it has appeared. diverged says that such a copy was online.
	ends     *diskEnds
	diverged bool
}

// restored reports whether the disk may lack what was written to it.
func (d *plannedDisk) restored() bool { return d.copy != copyComplete }

// compare is how both a startup and a returning disk read a label's run.
func (l *diskLabel) compare(recorded diskRecord) labelState {
	switch {
	case l.run < recorded.run:
		return labelOlder
	case l.run > recorded.run:
		return labelAhead
	}
	return labelCurrent
}

// usedWithOtherMetadata reports whether the disk last ran with another metadata directory than the one that has this
// replacement and move. Only a replaced or moved directory and its original share a disk, and either may be the one below
// a mount point.
func (l *diskLabel) usedWithOtherMetadata(replacement string, move moveID, state labelState) bool {
	ahead := state == labelAhead
	return ahead && l.replacement != replacement || l.move.contradicts(move, ahead)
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
	// unprovenMetadata is copyUnproven for the metadata directory.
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
		m.plan.disks[i].label = labelNew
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
			if d.label = labelNew; !m.owner.formatted && m.owner.disks != "" { // it replaces the disk that had this id
				d.id = engine.DiskID{}
			}
			return nil
		}
	}
	formattedAgain := !m.owner.formatted && m.owner.resetFrom == 0
	switch {
	case p.identity && !metadata:
		for j, other := range m.listed {
			sameLabel := p.labelled() && other.labelled() && other.label.id == p.label.id
			if j != i && other.identity && sameLabel {
				return fmt.Errorf("%w, or is a backup that was restored to the wrong disk: %w", ErrWrongNode, sameDisk(other, p))
			}
		}
		return fmt.Errorf("%w: %s has a %s of its own, and may hold that node's records; mount the right disk, or remove it from log.dirs, which gives up any disk that belongs at that path", ErrWrongNode, p.path, nodedir.Properties)
	case p.label == nil:
		m.open[i] = true
		return nil
	case p.label.owner != m.owner.directoryID && p.label.nodeID == m.owner.nodeID && formattedAgain:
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
		d.label = labelUnrecorded
		// Metadata that has never listed a disk cannot have given this one up.
		if m.owner.formatted && m.owner.disks == "" {
			d.lead = d.run
		}
	} else {
		r := m.take(at)
		d.run, d.seen, d.label = max(r.run, d.run), r.seen, p.label.compare(r)
		d.lead = d.run - r.run
	}
	if p.label.usedWithOtherMetadata(m.owner.replacement, m.owner.move, d.label) && !p.accepted {
		return fmt.Errorf("%w: %s was last used with other metadata, in %s, because that directory was replaced or restored; mount the one that was last in use, "+
			"or, to do without it and its logs, run ringlog disk accept %[2]s", ErrWrongNode, p.path, p.label.metadataDir)
	}
	switch rejected := p.rejected && !metadata; {
	case rejected && !p.accepted:
		d.err = needsAccept(errRejected, p.path)
	case rejected, d.label == labelOlder:
		d.copy = copyOlder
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
