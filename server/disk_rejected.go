package server

import (
	"errors"
	"fmt"
	"os"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/server/internal/nodedir"
)

var (
	errOlderLabel = errors.New("it was restored from an older copy")
	errRejected   = errors.New("it was rejected as an older copy")
)

// isOlderCopy reports whether err says that using a disk may lose acknowledged records.
func isOlderCopy(err error) bool {
	return errors.Is(err, errOlderLabel) || errors.Is(err, errRejected) || errors.Is(err, errMayBeOlder) || errors.Is(err, engine.ErrDiskOutdated)
}

// olderCopyError is the reason why the disk at path is an older copy, with the remedy.
type olderCopyError struct {
	cause error
	path  string
	// diverged says that an older copy was online, so that every copy may lack records.
	diverged bool
}

func (e olderCopyError) Unwrap() []error { return []error{e.cause, errNeedsRestart} }

// mountAdvice is the part of a remedy that precedes the advice to accept an older copy.
func mountAdvice(diverged bool) string {
	if diverged {
		return "two copies of the disk were in use, so mount the one to keep and"
	}
	return "mount the right disk or"
}

func (e olderCopyError) Error() string {
	return fmt.Sprintf("%v; %s, to lose the newer records that no other replica has, run %s and %v", e.cause, mountAdvice(e.diverged), features.Run("disk", "accept", e.path), errNeedsRestart)
}

func needsAccept(cause error, path string) error { return olderCopyError{cause: cause, path: path} }

// withDivergence corrects the remedy of a result of needsAccept, and returns other errors as they are.
func withDivergence(err error, diverged bool) error {
	if older, ok := err.(olderCopyError); ok && diverged {
		older.diverged = true
		return older
	}
	return err
}

func isDiverged(err error) bool {
	var older olderCopyError
	return errors.As(err, &older) && older.diverged
}

// canReject is false for the metadata directory, which cannot be swapped while the broker runs or be offline at startup.
func (s *Server) canReject(index int) bool { return s.disks != nil && !s.disks.disks[index].metadata }

// reject makes the verdict on an older copy last beyond a restart, and returns cause with any failure to do so.
func (k *diskKeeper) reject(cause error) error {
	cause = withDivergence(cause, k.diverged)
	err := k.saveEnds()
	if markErr := markRejected(k.server.disks.disks[k.index].path, k.server.diskLock(k.index)); err != nil && markErr != nil {
		return fmt.Errorf("%w (a restart may accept this copy, because that cannot be recorded: %w)", cause, err)
	}
	return cause
}

// markRejected writes only to the directory that has lock, whatever is mounted at path meanwhile.
func markRejected(path string, lock *nodedir.Dir) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	if !lock.Mounted() {
		return errNotMounted
	}
	if err := root.WriteFile(nodedir.Rejected, nil, 0o600); err != nil {
		return err
	}
	return nodedir.Sync(path)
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
		k.diverged = true
		err = k.reject(needsAccept(err, s.disks.disks[k.index].path))
	}
	k.noteReason(err)
	s.engine.SuspendDisk(k.index, err)
}

// noteReason records why the disk is offline, or nil.
func (k *diskKeeper) noteReason(err error) { k.server.offlineReasons.Store(k.index, err) }

func (s *Server) offlineReason(index int) error {
	stored, _ := s.offlineReasons.Load(index)
	err, _ := stored.(error)
	return err
}
