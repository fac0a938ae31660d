package store

import (
	"errors"
	"fmt"
	"syscall"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/internal/base/datadir"
)

var (
	// ErrClosed means that the store is closed, or the log deleted.
	ErrClosed = errors.New("store: closed")
	// ErrLocked means that the directory is in use, or belongs to a broker.
	ErrLocked = errors.New("store: directory is in use")
	// ErrNotFound means that no log has the name.
	ErrNotFound = errors.New("store: no such log")
	// ErrOutOfRange means that an offset is outside the log, or that records were removed under a reader.
	ErrOutOfRange = errors.New("store: offset out of range")
	// ErrConflict means that [Log.AppendAt] has appended nothing, because the log ends at another offset.
	ErrConflict = errors.New("store: offset conflict")
	// ErrCorrupt means that stored data is lost or damaged.
	ErrCorrupt = errors.New("store: data is lost or corrupt")
	// ErrNoSpace means that the disk is full and nothing was changed. The call can be repeated once there is space.
	ErrNoSpace = errors.New("store: disk is full")
	// ErrTooLarge means that an append exceeds its limit, by default 2 MiB: see [Options.MemoryBytes].
	ErrTooLarge = errors.New("store: append is too large")
	// ErrInvalid means that an argument is not allowed, such as a bad name, an empty record or an append without records.
	ErrInvalid = errors.New("store: invalid argument")
)

// diskFailed names the remedy for a failed write or fsync, after which the page cache may show data that the disk lacks.
func diskFailed(err error) error {
	return fmt.Errorf("store: a write or fsync has failed; close the store, and remount the file system or reboot before you open it again: %w", err)
}

func lacksDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// translateAppend is translate for the response to an append. The engine closes under one only if it is interrupted, and
// ErrClosed would promise that nothing was appended.
func translateAppend(err error) error {
	if errors.Is(err, engine.ErrClosed) {
		return fmt.Errorf("store: closed during an append, whose records may be appended all the same: %w", err)
	}
	return translate(err)
}

// translate adds this package's error to one of the engine or the file system.
func translate(err error) error {
	var kind error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, engine.ErrCorrupt), errors.Is(err, engine.ErrUnknownLog), errors.Is(err, engine.ErrDiskOffline): // see watchDirectory
		kind = ErrCorrupt
	case errors.Is(err, engine.ErrJournalChanged):
		return fmt.Errorf("store: the write-ahead log was removed or changed; close the store and open it again: %w", err)
	case errors.Is(err, engine.ErrPoisoned) && lacksDescriptor(err):
		return fmt.Errorf("store: no file descriptor was free; close the store and open it again: %w", err)
	case errors.Is(err, engine.ErrPoisoned): // also after ENOSPC, a failed write leaves its outcome unknown
		return diskFailed(err)
	case lacksDescriptor(err): // the engine reports them as a lack of space
		return fmt.Errorf("store: no file descriptor is free: %w", err)
	case errors.Is(err, engine.ErrOffsetOutOfRange):
		kind = ErrOutOfRange
	case errors.Is(err, engine.ErrNoSpace), errors.Is(err, engine.ErrNoJournalSpace), datadir.IsFull(err):
		kind = ErrNoSpace
	case errors.Is(err, buffer.ErrTooLarge):
		return fmt.Errorf("%w for this Options.MemoryBytes: %w", ErrTooLarge, err)
	case errors.Is(err, engine.ErrClosed):
		kind = ErrClosed
	default:
		return fmt.Errorf("store: %w", err)
	}
	return fmt.Errorf("%w: %w", kind, err)
}
