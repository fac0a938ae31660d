package server

import (
	"errors"
	"fmt"
	"os"

	"ringlog/engine"
	"ringlog/internal/base/features"
)

// rejectedName is an empty file on a disk that returned without records that it had. It lets startup keep that copy
// offline without opening its logs. The mark is on the older copy, so the right disk needs no command.
const rejectedName = "ringlog.rejected"

var (
	errOlderLabel = errors.New("it was restored from an older copy")
	errRejected   = errors.New("it was rejected as an older copy")
)

// isOlderCopy reports whether err says that using a disk may lose acknowledged records.
func isOlderCopy(err error) bool {
	return errors.Is(err, errOlderLabel) || errors.Is(err, errRejected) || errors.Is(err, engine.ErrDiskOutdated)
}

// needsAccept adds the remedy to the reason why the disk at path is an older copy.
func needsAccept(cause error, path string) error {
	return fmt.Errorf("%w; mount the right disk or, to lose the newer records that no other replica has, run %s and %w",
		cause, features.Run("disk", "accept", path), errNeedsRestart)
}

// canReject is false for the metadata directory, which cannot be swapped while the broker runs or be offline at startup.
func (s *Server) canReject(index int) bool { return s.disks != nil && !s.disks.disks[index].metadata }

// reject makes the verdict on an older copy last beyond a restart, and returns cause with any failure to do so.
func (k *diskKeeper) reject(cause error) error {
	err := k.saveEnds()
	if markErr := markRejected(k.server.disks.disks[k.index].path, k.server.diskLock(k.index)); err != nil && markErr != nil {
		return fmt.Errorf("%w (a restart may accept this copy, because that cannot be recorded: %w)", cause, err)
	}
	return cause
}

// markRejected writes only to the directory that has lock, whatever is mounted at path meanwhile.
func markRejected(path string, lock *directoryLock) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	if lock == nil || !lock.stands() {
		return errNotMounted
	}
	if err := root.WriteFile(rejectedName, nil, 0o600); err != nil {
		return err
	}
	return syncDirectory(path)
}

// checkLateLogs takes the disk offline if a log that could not be compared when it returned has turned out to be older.
func (k *diskKeeper) checkLateLogs() {
	s := k.server
	err := s.engine.OutdatedLog(k.index)
	if err == nil {
		k.trimEnds()
		return
	}
	if s.canReject(k.index) {
		err = k.reject(needsAccept(err, s.disks.disks[k.index].path))
	}
	k.noteOlderCopy(err)
	s.engine.SuspendDisk(k.index, err)
}

// noteOlderCopy records whether err, the reason why the disk is offline, is that it is an older copy.
func (k *diskKeeper) noteOlderCopy(err error) {
	if isOlderCopy(err) {
		k.server.olderCopies.Or(1 << k.index)
	} else {
		k.server.olderCopies.And(^(uint64(1) << k.index))
	}
}

func (s *Server) holdsOlderCopy(index int) bool { return s.olderCopies.Load()&(1<<index) != 0 }
