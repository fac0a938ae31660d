package server

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// The checks of a startup, for a disk that returns while the broker runs. The other disks have logs in use, so whatever
// would change the verdict on those, or needs the operator's consent, is left to the next startup.

var (
	errNotMounted    = errors.New("the directory is empty or missing: mount the disk")
	errOtherContents = errors.New("the directory holds something else")
)

// diskLock returns nil for the metadata directory and for a disk that is closed.
func (set *diskSet) diskLock(index int) *nodedir.Dir {
	return set.locks[index].Load()
}

// disk returns a copy of a disk's record, which changes when the disk returns.
func (set *diskSet) disk(index int) plannedDisk {
	set.recording.Lock()
	defer set.recording.Unlock()
	return set.disks[index]
}

// identifyReturnedDisk returns nil if the directory holds the disk as this broker has left it.
func (set *diskSet) identifyReturnedDisk(index int) error {
	if set.disks[index].metadata {
		if !set.metadata.Mounted() {
			return errDirectoryGone
		}
		return nil
	}
	d := set.disk(index)
	p, err := probeDirectory(d.path)
	if err != nil {
		return err
	}
	if p.label != nil && p.label.owner == set.identity.directoryID {
		if err := set.checkReturnedSecurity(d.path); err != nil {
			return err
		}
	}
	return d.recognize(p, diskLabel{owner: set.identity.directoryID, replacement: set.identity.replacement, move: set.identity.move, run: set.attempted[index]})
}

// recognize compares a directory with the disk on record. own has what the node writes into labels, with the last run that
// it has tried to write to this one.
func (d plannedDisk) recognize(p probe, own diskLabel) error {
	var problem string
	switch {
	case p.empty() && p.replace:
		problem = "the directory is marked as a replacement"
	case p.empty():
		return errNotMounted
	case p.identity || p.label == nil || p.label.id != d.id || p.label.owner != own.owner:
		return fmt.Errorf("%w than the disk %s: mount that disk", errOtherContents, d.id)
	case !p.logsDir:
		return fmt.Errorf("its directory %s is missing", nodedir.Logs)
	case p.label.compare(d.diskRecord) == labelOlder:
		return needsAccept(errOlderLabel, d.path)
	case p.rejected && d.err != nil: // otherwise the engine knows where its logs ended, and checks them again
		return needsAccept(errRejected, d.path)
	case p.medium.copiedInUse() && d.err != nil:
		return needsAccept(errMayBeOlder, d.path)
	case d.restored():
		problem = "startup found that it was restored"
	case p.label.usedWithOtherMetadata(own.replacement, own.move, p.label.compare(d.diskRecord)),
		p.label.run > max(d.run, own.run), p.label.replacement != own.replacement: // stricter than a startup
		problem = "it was last used with other metadata"
	case p.accepted:
		problem = "it is marked by ringlog disk accept"
	default:
		return nil
	}
	return fmt.Errorf("%s; %w", problem, errNeedsRestart)
}

// lockReturnedDisk identifies the disk again under its lock, because a mount may have changed meanwhile.
func (set *diskSet) lockReturnedDisk(index int) error {
	if set.disks[index].metadata {
		return nil
	}
	path := set.disks[index].path
	lock, err := lockDirectory(path)
	if err != nil {
		return err
	}
	if err := set.identifyReturnedDisk(index); err != nil { // first: a stored lock lets keepSecurityFile write
		_ = lock.Release()
		return err
	}
	if set.locks[index].Store(lock); ended(set.life.stopping) {
		if lock := set.locks[index].Swap(nil); lock != nil { // closeDisks may not have waited
			_ = lock.Release()
		}
		return engine.ErrClosed
	}
	return set.checkReturnedHistory(index)
}

// checkReturnedHistory makes sure that no recorded deletion is foreign to the logs of a disk that startup could not read.
func (set *diskSet) checkReturnedHistory(index int) error {
	if set.config.peering == nil || !set.locations.isUnread(index) {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(set.disks[index].path, nodedir.History))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	unknown := func(id meta.LogID) bool { return !set.isForeign(id) }
	if slices.ContainsFunc(deletionsForeignTo(string(text), set.config.nodeID, set.quorum.Image()), unknown) {
		return fmt.Errorf("its logs were written under another metadata history; %w", errNeedsRestart)
	}
	return nil
}

// labelReturnedDisk advances the disk's run, so that a copy from before its return is recognized as older.
func (set *diskSet) labelReturnedDisk(index int) error {
	lock := set.diskLock(index)
	if lock == nil {
		return nil
	}
	if !lock.Mounted() {
		return errNotMounted
	}
	d := set.disk(index)
	if set.config.peering != nil {
		if err := writeHistory(lock, historyText(set.config.nodeID, set.quorum.Image(), set.isForeign)); err != nil {
			set.config.Logger.Warn("cannot record the metadata history of a disk", "directory", d.path, "error", err)
		}
	}
	set.changeMedium(d.path, lock, setMedium(mediumServing))
	err := set.advanceAndRecord(index)
	if datadir.IsFull(err) { // as at startup, a full disk keeps its old label
		return nil
	}
	return err
}

func (t *locationTable) isUnread(index int) bool {
	t.verdicts.RLock()
	defer t.verdicts.RUnlock()
	return t.unread[index]
}

// setReturning makes a disk record moves although the engine still calls it offline, or ends that.
func (t *locationTable) setReturning(index int, returning bool) {
	t.verdicts.Lock()
	defer t.verdicts.Unlock()
	t.returning[index] = returning
}

func (t *locationTable) isReturning(index int) bool {
	t.verdicts.RLock()
	defer t.verdicts.RUnlock()
	return t.returning[index]
}

// settleReturnedDisk is withholdOutdatedLogs for a disk that the engine has reopened, before any of its logs is open. The
// disk also learns of the moves that it has missed.
func (set *diskSet) settleReturnedDisk(index int) error {
	if set.disks[index].metadata {
		return nil // recordDisk writes to the metadata directory in any case
	}
	t, dir := &set.locations, set.disks[index].path
	stored, err := os.ReadFile(filepath.Join(dir, nodedir.Locations))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	own, err := os.ReadFile(filepath.Join(set.config.DataDir, nodedir.Locations))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dirs, witnessed := []string{dir}, witnessedIndex(string(own))
	if t.isUnread(index) {
		if len(t.unverified) > 0 {
			return fmt.Errorf("another disk may be an empty mount point; %w", errNeedsRestart)
		}
		if err := set.settleLateDisk(index, string(stored)); err != nil {
			return err
		}
		dirs, witnessed = append(dirs, set.witnesses()...), max(witnessed, witnessedIndex(string(stored)))
	}
	text := t.fileText(witnessed)
	for i, dir := range dirs {
		err := set.writeIfMounted(dir, func() error { return nodedir.ReplaceFile(dir, nodedir.Locations, text) })
		if err != nil && i == 0 && !datadir.IsFull(err) {
			return err
		} else if err != nil {
			set.config.Logger.Warn("cannot record the locations of logs", "directory", dir, "error", err)
		}
	}
	t.setReturning(index, true)
	return nil
}

// settleLateDisk judges the logs of a disk that was offline at startup and, if it was the last one, the logs that were
// withheld for lack of it. stored is its ringlog.locations. REQUIRES: locationTable.mu.
func (set *diskSet) settleLateDisk(index int, stored string) error {
	t, replicas := &set.locations, set.replicaCounts(set.quorum.Image())
	var ids []engine.DiskID
	for _, status := range set.engine.Disks() {
		ids = append(ids, status.ID)
	}
	t.verdicts.Lock()
	defer t.verdicts.Unlock()
	all := maps.Clone(t.all)
	all.merge(stored)
	for id, now := range all {
		_, withheld := t.withheld[id]
		at, found := set.engine.DiskOf(id)
		servedElsewhere := found && at != index && !withheld
		if servedElsewhere && now != t.all[id] && (now.disk != ids[at] || now.doubted) {
			return fmt.Errorf("by its record, the log %s in %s may be outdated; %w", id, set.disks[at].path, errNeedsRestart)
		}
	}
	t.all = all
	delete(t.unread, index)
	missing, judged := len(t.unread) > 0, make(map[engine.LogID]int)
	if !missing {
		maps.Copy(judged, t.withheld)
		clear(t.doubted)
	}
	for _, id := range set.engine.LogsOn(index) {
		if at, found := set.engine.DiskOf(id); found && at == index {
			judged[id] = index
		}
	}
	for id, at := range judged {
		found := foundLog{disk: ids[at], replicated: replicas[id] > 1, unlisted: replicas[id] == 0, unwitnessed: t.unwitnessed, provisional: set.disks[at].provisional}
		now, withhold := found.settle(t.all[id], ids, missing)
		if now != t.all[id] {
			t.all[id] = now
		}
		if withhold {
			set.withhold(id, at, replicas[id] > 0)
		} else {
			delete(t.withheld, id)
			set.engine.Release(id)
		}
	}
	return nil
}
