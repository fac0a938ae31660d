package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"ringlog/server/internal/nodedir"
)

// A disk's run rises first in its label and then in the list in ringlog.properties, and not again before the list is durable.
// So after any crash a label is equal to the list or one ahead. A lower one is an older copy of the disk, and a higher one
// shows that the list is an older copy.

const (
	// provingLead is the lowest lead of a label that no crash leaves. Startup and shutdown advance the runs by that much.
	provingLead = 2
	// runInterval is how often the run of an online disk rises.
	runInterval = time.Minute
)

var errLabelBusy = errors.New("server: another write of the disk's label is pending or has overtaken this one")

// labelWriter keeps a write that was delayed by a hung disk from replacing a newer label.
type labelWriter struct {
	mu  sync.Mutex
	run uint64
}

func (w *labelWriter) write(dir string, lock *nodedir.Dir, label diskLabel) (seen int64, err error) {
	if !w.mu.TryLock() {
		return 0, errLabelBusy
	}
	defer w.mu.Unlock()
	if label.run < w.run {
		return 0, errLabelBusy
	}
	w.run = label.run
	// First, so that they cannot outlive a crash and apply to a later mount.
	for _, mark := range []string{nodedir.Replace, nodedir.Rejected} {
		if !lock.Mounted() {
			return 0, errNotMounted
		}
		if err := os.Remove(filepath.Join(dir, mark)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, fmt.Errorf("server: %w", err)
		}
	}
	if err := nodedir.ReplaceFile(dir, nodedir.Label, label.text()); err != nil {
		return 0, err
	}
	return modifiedAt(filepath.Join(dir, nodedir.Label))
}

// advanceRun writes the label of the disk with that index, with the run after the list's.
func (s *Server) advanceRun(index int, d *plannedDisk) error {
	if d.lead >= provingLead { // rewriting an older release's label would turn its lead into evidence
		return nil
	}
	path, lock := d.path, s.diskLock(index)
	if d.metadata {
		lock = s.lock
	}
	label := diskLabel{id: d.id, owner: s.identity.directoryID, run: d.run - d.lead + 1, replacement: s.identity.replacement, move: s.identity.move,
		variables: variableUseOf(s.identity.readsEnvironment), clusterID: s.identity.clusterID, nodeID: s.identity.nodeID, metadataDir: absolute(s.config.DataDir)}
	seen, err := within(probeTimeout, func() (int64, error) { return s.disks.labels[index].write(path, lock, label) })
	if err == nil {
		d.run, d.lead, d.seen = label.run, 1, seen
	}
	return err
}

// recordDisks writes the list of disks. Those given up or removed stay in it until acceptDiskLosses.
func (s *Server) recordDisks() error {
	var records []diskRecord
	for _, d := range s.disks.disks {
		if s.disks.olderMetadata { // the evidence stays until checkOlderMetadata
			d.run -= d.lead
		}
		records = append(records, d.diskRecord)
	}
	s.identity.disks = formatDiskRecords(slices.Concat(records, s.disks.givenUp, s.disks.drained))
	current := s.identity
	current.level = max(current.level, s.recordedLevel)
	if err := s.lock.Write(current.write); err != nil || s.disks.olderMetadata {
		return err
	}
	for i := range s.disks.disks {
		s.disks.disks[i].lead = 0
	}
	return nil
}

// labelDisks advances the runs at startup.
func (s *Server) labelDisks() error {
	// After a kill, the list may be in memory only.
	if err := nodedir.Sync(s.config.DataDir); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	for range provingLead {
		if err := s.eachDisk(s.labelDisk); err != nil {
			return err
		}
		s.discountUnsyncedLabels()
		err := s.recordDisks()
		// A full disk must not prevent the startup that lets retention make room.
		if errors.Is(err, syscall.ENOSPC) && !slices.ContainsFunc(s.disks.disks, func(d plannedDisk) bool { return d.isNew || d.unknown }) {
			return nil
		}
		if err != nil || s.disks.olderMetadata {
			return err
		}
	}
	return nil
}

func (s *Server) labelDisk(i int) error {
	d := &s.disks.disks[i]
	if d.restored { // it keeps its label until acceptDiskLosses
		return nil
	}
	if d.ends != nil || s.disks.olderMetadata && !d.isNew { // a new label would make the right disk look older
		return nil
	}
	err := s.advanceRun(i, d)
	if errors.Is(err, syscall.ENOSPC) && !d.isNew { // a full disk keeps its old label
		return nil
	}
	return d.settle(err)
}

// discountUnsyncedLabels keeps a run off the record that may be only in the cache of a failed disk. Otherwise that disk
// would look restored after its repair.
func (s *Server) discountUnsyncedLabels() {
	for i := range s.disks.disks {
		if d := &s.disks.disks[i]; d.lead > 0 && d.err != nil {
			s.disks.attempted[i] = d.run
			d.run, d.lead = d.run-1, d.lead-1
		}
	}
}

// labelDisksInUse ignores errors, which only let a snapshot of this run pass. REQUIRES: diskSet.recording.
func (s *Server) labelDisksInUse() {
	for range provingLead {
		for i, status := range s.engine.Disks() {
			if d := &s.disks.disks[i]; status.Err == nil && !d.provisional {
				_ = s.advanceRun(i, d)
			}
		}
		if s.lock.Mounted() {
			_ = s.recordDisks()
		}
	}
}

// advanceAndRecord advances one disk's run after startup. Only its keeper calls it.
func (s *Server) advanceAndRecord(index int) error {
	d, set := s.disks.disk(index), s.disks
	set.attempted[index] = d.run + 1
	if err := s.advanceRun(index, &d); err != nil {
		return err
	}
	set.recording.Lock()
	defer set.recording.Unlock()
	at := &set.disks[index]
	if at.run, at.lead, at.seen = d.run, d.lead, d.seen; ended(s.stopping) || !s.lock.Mounted() {
		return nil
	}
	return s.recordDisks()
}

// renewLabel advances the run of a working disk, so that a snapshot of it is recognized after a crash too.
func (k *diskKeeper) renewLabel() {
	s := k.server
	if s.disks == nil || k.now()-k.labelledAt < runInterval {
		return
	}
	mayBeOlder := s.disks.disks[k.index].provisional || k.savedEnds != ""
	if status := k.status(); mayBeOlder || status.Err != nil || status.Stalled || status.WriteFailed {
		return
	}
	if err := s.advanceAndRecord(k.index); err != nil && !errors.Is(err, syscall.ENOSPC) {
		s.config.Logger.Warn("cannot renew the label of a disk", "directory", s.disks.disks[k.index].path, "error", err)
	}
	k.labelledAt = k.now()
}
