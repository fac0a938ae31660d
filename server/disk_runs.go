package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/meta"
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
func (set *diskSet) advanceRun(index int, d *plannedDisk) error {
	if d.lead >= provingLead { // rewriting an older release's label would turn its lead into evidence
		return nil
	}
	path, lock := d.path, set.diskLock(index)
	if d.metadata {
		lock = set.metadata
	}
	label := diskLabel{id: d.id, owner: set.identity.directoryID, run: d.run - d.lead + 1, replacement: set.identity.replacement, move: set.identity.move,
		variables: variableUseOf(set.identity.readsEnvironment), clusterID: set.identity.clusterID, nodeID: set.identity.nodeID, metadataDir: absolute(set.config.DataDir)}
	seen, err := within(probeTimeout, func() (int64, error) { return set.labels[index].write(path, lock, label) })
	if err == nil {
		d.run, d.lead, d.seen = label.run, 1, seen
	}
	return err
}

// recordDisks writes the list of disks. Those given up or removed stay in it until acceptDiskLosses.
func (set *diskSet) recordDisks() error {
	var records []diskRecord
	for _, d := range set.disks {
		if set.olderMetadata { // the evidence stays until checkOlderMetadata
			d.run -= d.lead
		}
		records = append(records, d.diskRecord)
	}
	set.identity.disks = formatDiskRecords(slices.Concat(records, set.givenUp, set.drained))
	current := *set.identity
	current.level = max(current.level, set.recordedLevel)
	if err := set.metadata.Write(current.write); err != nil || set.olderMetadata {
		return err
	}
	for i := range set.disks {
		set.disks[i].lead = 0
	}
	return nil
}

// labelDisks advances the runs at startup.
func (set *diskSet) labelDisks() error {
	// After a kill, the list may be in memory only.
	if err := nodedir.Sync(set.config.DataDir); err != nil && !datadir.IsFull(err) {
		return err
	}
	for range provingLead {
		if err := set.eachDisk(set.labelDisk); err != nil {
			return err
		}
		set.discountUnsyncedLabels()
		err := set.recordDisks()
		// A full disk must not prevent the startup that lets retention make room.
		if datadir.IsFull(err) && !slices.ContainsFunc(set.disks, func(d plannedDisk) bool { return d.label == labelNew || d.label == labelUnrecorded }) {
			return nil
		}
		if err != nil || set.olderMetadata {
			return err
		}
	}
	return nil
}

func (set *diskSet) labelDisk(i int) error {
	d := &set.disks[i]
	if d.restored() { // it keeps its label until acceptDiskLosses
		return nil
	}
	if d.ends != nil || set.olderMetadata && d.label != labelNew { // a new label would make the right disk look older
		return nil
	}
	err := set.advanceRun(i, d)
	if datadir.IsFull(err) && d.label != labelNew { // a full disk keeps its old label
		return nil
	}
	return d.settle(err)
}

// discountUnsyncedLabels keeps a run off the record that may be only in the cache of a failed disk. Otherwise that disk
// would look restored after its repair.
func (set *diskSet) discountUnsyncedLabels() {
	for i := range set.disks {
		if d := &set.disks[i]; d.lead > 0 && d.err != nil {
			set.attempted[i] = d.run
			d.run, d.lead = d.run-1, d.lead-1
		}
	}
}

// labelDisksInUse ignores errors, which only let a snapshot of this run pass. REQUIRES: diskSet.recording.
func (set *diskSet) labelDisksInUse() {
	for range provingLead {
		for i, status := range set.engine.Disks() {
			if d := &set.disks[i]; status.Err == nil && !d.provisional {
				_ = set.advanceRun(i, d)
			}
		}
		if set.metadata.Mounted() {
			_ = set.recordDisks()
		}
	}
}

// advanceAndRecord advances one disk's run after startup. Only its keeper calls it.
func (set *diskSet) advanceAndRecord(index int) error {
	d := set.disk(index)
	set.attempted[index] = d.run + 1
	if err := set.advanceRun(index, &d); err != nil {
		return err
	}
	set.recording.Lock()
	defer set.recording.Unlock()
	at := &set.disks[index]
	if at.run, at.lead, at.seen = d.run, d.lead, d.seen; ended(set.life.stopping) || !set.metadata.Mounted() {
		return nil
	}
	return set.recordDisks()
}

// renewLabel advances the run of a working disk, so that a snapshot of it is recognized after a crash too.
func (k *diskKeeper) renewLabel() {
	set := k.set
	if !set.labelled || k.now()-k.labelledAt < runInterval {
		return
	}
	mayBeOlder := set.disks[k.index].provisional || k.savedEnds != ""
	if status := k.status(); mayBeOlder || status.Err != nil || status.Stalled || status.WriteFailed {
		return
	}
	if err := set.advanceAndRecord(k.index); err != nil && !datadir.IsFull(err) {
		set.config.Logger.Warn("cannot renew the label of a disk", "directory", set.disks[k.index].path, "error", err)
	}
	k.labelledAt = k.now()
}

// raiseFormat writes the feature level into ringlog.properties.
func (set *diskSet) raiseFormat(image *meta.Image) error {
	set.recording.Lock()
	defer set.recording.Unlock()
	raised := *set.identity
	raised.level = image.Level()
	if err := set.metadata.Write(raised.write); err != nil {
		return err
	}
	set.recordedLevel = raised.level
	if !set.found.empty || set.life.started.Load() {
		set.config.Logger.Info("feature level raised; older releases can no longer open this data directory", "level", raised.level)
	}
	return nil
}
