package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"ringlog/internal/base/datadir"
	"ringlog/internal/base/iolock"
	"ringlog/server/internal/nodedir"
)

// Owner says whose data a data directory holds.
type Owner struct {
	ClusterID   string
	NodeID      int32
	DirectoryID [16]byte
	// Formatted: the metadata store has been there; else the first start was not finished.
	Formatted bool
}

// ReadOwner reads whose data a directory holds, changing nothing. The error is os.ErrNotExist when
// there is no ringlog.properties, errBadProperties, meta.ErrNewerFormat, or the system's.
func ReadOwner(dir string) (Owner, error) {
	id, err := readIdentity(dir)
	if err != nil {
		return Owner{}, err
	}
	return Owner{ClusterID: id.clusterID, NodeID: id.nodeID, DirectoryID: id.directoryID, Formatted: id.formatted}, nil
}

func readIdentity(dir string) (identity, error) {
	path := filepath.Join(dir, nodedir.Properties)
	text, err := nodedir.ReadSmall(path)
	if err != nil {
		return identity{}, err
	}
	id, err := parseIdentity(text)
	if err != nil {
		return identity{}, fmt.Errorf("%s: %w", path, err)
	}
	return id, id.checkNotMoved(dir)
}

// HasData says whether a directory holds what a broker would not take for its own to format.
func HasData(dir string) (bool, error) {
	entries, err := datadir.Read(dir)
	if err != nil {
		return false, fmt.Errorf("server: %w", err)
	}
	for _, entry := range entries {
		if nodedir.IsData(entry.Name()) {
			return true, nil
		}
	}
	return false, nil
}

// LockedError says which process uses a data directory. It unwraps to ErrLocked.
type LockedError struct {
	Directory string
	Holder    string // a process id, as the lock file has it; "unknown" if it has none, as on a full disk, or Read
	Read      bool   // it is only read, by HoldDirectory: no broker uses it
}

// Error names both.
func (e *LockedError) Error() string {
	if e.Read {
		return fmt.Sprintf("%v: a tool such as ringlog dump is reading %s; retry when it has finished", ErrLocked, e.Directory)
	}
	return fmt.Sprintf("%v: %s is locked by process %s; two brokers cannot share one", ErrLocked, e.Directory, e.Holder)
}

// Unwrap returns ErrLocked.
func (e *LockedError) Unwrap() error { return ErrLocked }

// HoldDirectory keeps brokers out of a data directory while somebody reads it, and changes nothing
// in it. It returns a *LockedError when a broker uses it; else release gives it back.
func HoldDirectory(dir string) (release func() error, err error) {
	lock, err := nodedir.Share(dir)
	switch {
	case err != nil:
		return nil, exportHeld(err)
	case lock == nil:
		return func() error { return nil }, nil // no broker was ever there
	}
	return lock.Release, nil
}

// pendingIOTimeout is below probeTimeout, so that an offline disk shows the cause.
const pendingIOTimeout = 20 * time.Second

// lockDirectory takes the lock of dir, or returns a *LockedError. It then waits for the disk operations that a killed
// broker has left, or returns iolock.ErrPending.
func lockDirectory(dir string) (*nodedir.Dir, error) {
	if err := rejectStore(dir); err != nil {
		return nil, err
	}
	locked, err := nodedir.Lock(dir)
	if err != nil {
		return nil, exportHeld(err)
	}
	if err := iolock.Await(LogsDirectory(dir), pendingIOTimeout); err != nil {
		_ = locked.Release()
		return nil, fmt.Errorf("server: %w", err)
	}
	return locked, nil
}

// awaitDirectory is lockDirectory for the directory that startup cannot do without.
func awaitDirectory(ctx context.Context, dir string, log *slog.Logger) (*nodedir.Dir, error) {
	for {
		locked, err := lockDirectory(dir)
		if !errors.Is(err, iolock.ErrPending) {
			return locked, err
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		log.Warn("waiting for the disk operations of an earlier process: check the device", "directory", dir, "error", err)
	}
}

func exportHeld(err error) error {
	if held, ok := errors.AsType[*nodedir.HeldError](err); ok {
		return (*LockedError)(held)
	}
	return err
}
