package server

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"ringlog/engine"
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
func (s *Server) diskLock(index int) *nodedir.Dir {
	if s.disks == nil {
		return nil
	}
	return s.disks.locks[index].Load()
}

// disk returns a copy of a disk's record, which changes when the disk returns.
func (set *diskSet) disk(index int) plannedDisk {
	set.recording.Lock()
	defer set.recording.Unlock()
	return set.disks[index]
}

// identifyReturnedDisk returns nil if the directory holds the disk as this broker has left it.
func (s *Server) identifyReturnedDisk(index int) error {
	if s.disks == nil || s.disks.disks[index].metadata {
		if !s.lock.Mounted() {
			return ErrDirectoryGone
		}
		return nil
	}
	d := s.disks.disk(index)
	p, err := probeDirectory(d.path)
	if err != nil {
		return err
	}
	if p.label != nil && p.label.owner == s.identity.directoryID {
		if err := s.checkReturnedSecurity(d.path); err != nil {
			return err
		}
	}
	return d.recognize(p, diskLabel{owner: s.identity.directoryID, replacement: s.identity.replacement, move: s.identity.move, run: s.disks.attempted[index]})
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
	case p.label.run < d.run:
		return needsAccept(errOlderLabel, d.path)
	case p.rejected && d.err != nil: // otherwise the engine knows where its logs ended, and checks them again
		return needsAccept(errRejected, d.path)
	case p.medium.copiedInUse() && d.err != nil:
		return needsAccept(errMayBeOlder, d.path)
	case d.restored:
		problem = "startup found that it was restored"
	case p.label.run > max(d.run, own.run) || p.label.replacement != own.replacement || p.label.move.contradicts(own.move, p.label.run > d.run):
		problem = "it was last used with other metadata"
	case p.accepted:
		problem = "it is marked by ringlog disk accept"
	default:
		return nil
	}
	return fmt.Errorf("%s; %w", problem, errNeedsRestart)
}

// lockReturnedDisk identifies the disk again under its lock, because a mount may have changed meanwhile.
func (s *Server) lockReturnedDisk(index int) error {
	if s.disks == nil || s.disks.disks[index].metadata {
		return nil
	}
	path := s.disks.disks[index].path
	lock, err := lockDirectory(path)
	if err != nil {
		return err
	}
	if err := s.identifyReturnedDisk(index); err != nil { // first: a stored lock lets keepSecurityFile write
		_ = lock.Release()
		return err
	}
	if s.disks.locks[index].Store(lock); ended(s.stopping) {
		if lock := s.disks.locks[index].Swap(nil); lock != nil { // closeDisks may not have waited
			_ = lock.Release()
		}
		return engine.ErrClosed
	}
	return s.checkReturnedHistory(index)
}

// checkReturnedHistory makes sure that no recorded deletion is foreign to the logs of a disk that startup could not read.
func (s *Server) checkReturnedHistory(index int) error {
	if s.cluster == nil || !s.disks.locations.isUnread(index) {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(s.disks.disks[index].path, nodedir.History))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	unknown := func(id meta.LogID) bool { return !s.foreign.contains(id) }
	if slices.ContainsFunc(deletionsForeignTo(string(text), s.config.nodeID, s.controller.Image()), unknown) {
		return fmt.Errorf("its logs were written under another metadata history; %w", errNeedsRestart)
	}
	return nil
}

// labelReturnedDisk advances the disk's run, so that a copy from before its return is recognized as older.
func (s *Server) labelReturnedDisk(index int) error {
	lock := s.diskLock(index)
	if lock == nil {
		return nil
	}
	if !lock.Mounted() {
		return errNotMounted
	}
	d := s.disks.disk(index)
	if s.cluster != nil {
		if err := writeHistory(lock, historyText(s.config.nodeID, s.controller.Image(), s.foreign.contains)); err != nil {
			s.config.Logger.Warn("cannot record the metadata history of a disk", "directory", d.path, "error", err)
		}
	}
	s.changeMedium(d.path, lock, setMedium(mediumServing))
	err := s.advanceAndRecord(index)
	if errors.Is(err, syscall.ENOSPC) { // as at startup, a full disk keeps its old label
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
func (s *Server) settleReturnedDisk(index int) error {
	if s.disks == nil || s.disks.disks[index].metadata {
		return nil // recordDisk writes to the metadata directory in any case
	}
	t, dir := &s.disks.locations, s.disks.disks[index].path
	stored, err := os.ReadFile(filepath.Join(dir, nodedir.Locations))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	own, err := os.ReadFile(filepath.Join(s.config.DataDir, nodedir.Locations))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dirs, witnessed := []string{dir}, witnessedIndex(string(own))
	if t.isUnread(index) {
		if len(t.unverified) > 0 {
			return fmt.Errorf("another disk may be an empty mount point; %w", errNeedsRestart)
		}
		if err := s.settleLateDisk(index, string(stored)); err != nil {
			return err
		}
		dirs, witnessed = append(dirs, s.witnesses()...), max(witnessed, witnessedIndex(string(stored)))
	}
	text := t.fileText(witnessed)
	for i, dir := range dirs {
		err := s.writeIfMounted(dir, func() error { return nodedir.ReplaceFile(dir, nodedir.Locations, text) })
		if err != nil && i == 0 && !errors.Is(err, syscall.ENOSPC) {
			return err
		} else if err != nil {
			s.config.Logger.Warn("cannot record the locations of logs", "directory", dir, "error", err)
		}
	}
	t.setReturning(index, true)
	return nil
}

// settleLateDisk judges the logs of a disk that was offline at startup and, if it was the last one, the logs that were
// withheld for lack of it. stored is its ringlog.locations. REQUIRES: locationTable.mu.
func (s *Server) settleLateDisk(index int, stored string) error {
	t, replicas := &s.disks.locations, s.replicaCounts(s.controller.Image())
	var ids []engine.DiskID
	for _, status := range s.engine.Disks() {
		ids = append(ids, status.ID)
	}
	t.verdicts.Lock()
	defer t.verdicts.Unlock()
	all := maps.Clone(t.all)
	all.merge(stored)
	for id, now := range all {
		_, withheld := t.withheld[id]
		if at, found := s.engine.DiskOf(id); found && at != index && !withheld && now != t.all[id] && (now.disk != ids[at] || now.doubted) {
			return fmt.Errorf("by its record, the log %s in %s may be outdated; %w", id, s.disks.disks[at].path, errNeedsRestart)
		}
	}
	t.all = all
	delete(t.unread, index)
	missing, judged := len(t.unread) > 0, make(map[engine.LogID]int)
	if !missing {
		maps.Copy(judged, t.withheld)
		clear(t.doubted)
	}
	for _, id := range s.engine.LogsOn(index) {
		if at, found := s.engine.DiskOf(id); found && at == index {
			judged[id] = index
		}
	}
	for id, at := range judged {
		found := foundLog{disk: ids[at], replicated: replicas[id] > 1, unlisted: replicas[id] == 0, unwitnessed: t.unwitnessed, provisional: s.disks.disks[at].provisional}
		now, withhold := found.settle(t.all[id], ids, missing)
		if now != t.all[id] {
			t.all[id] = now
		}
		if withhold {
			s.withhold(id, at, replicas[id] > 0)
		} else {
			delete(t.withheld, id)
			s.engine.Release(id)
		}
	}
	return nil
}
