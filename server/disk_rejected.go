package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/engine"
	"ringlog/internal/base/features"
)

// rejectedName is an empty file on a disk that returned without records that it had. Only the running broker knows where the
// logs ended, so this keeps a restart from accepting the loss. The mark is on the older copy, so the right disk needs no command.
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

// reject marks the disk as an older copy, and returns cause with any failure to do so.
func (k *diskKeeper) reject(cause error) error {
	dir := filepath.Dir(k.logs)
	path := filepath.Join(dir, rejectedName)
	if _, err := os.Stat(path); err == nil {
		return cause
	}
	if err := errors.Join(writeFile(path, ""), syncDirectory(dir)); err != nil {
		return fmt.Errorf("%w (any restart may accept this copy, because it cannot be marked: %w)", cause, err)
	}
	return cause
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
