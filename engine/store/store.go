package store

// The engine knows logs by id, and the catalog gives them names. A log is created in the engine first and deleted in the
// catalog first, so every listed log must have its files. Open cleans up after a crash in between.
//
// Locks are taken in this order: Store.names, Store.admin, Log.gate, Store.queue or Store.changes, and then the mutexes.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/readcache"
	"ringlog/engine/storedir"
)

const (
	logsMax = 100_000
	// adminMax bounds the creations and deletions at a time, each of which opens files.
	adminMax = 64
)

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

// A Store is an open directory of up to 100,000 logs.
type Store struct {
	options  Options
	messages *messageQueue
	lock     *os.File
	engine   *engine.Engine
	pools    []*buffer.Pool
	spareRAM *readcache.Cache // may be nil
	catalog  catalog
	queue    *semaphore.Weighted // the bytes of appends that are not yet durable
	names    nameLocks           // serializes the creations and deletions of each name
	admin    *semaphore.Weighted // each creation and deletion holds a weight of 1, and Close all of it
	changes  *semaphore.Weighted // the trims and truncations in progress

	positions positionCache

	watcher      sync.WaitGroup // of watchDirectory
	closeOnce    sync.Once
	closing      context.Context // ends when Close is called
	beginClosing context.CancelFunc

	mutex    sync.Mutex
	logs     map[string]*Log // nil after Close
	creating int             // logs that count toward logsMax and are not yet in logs
}

// CreateLog returns the log with the name, and durably creates it if there is none. It never replaces a log: for an
// existing one it is [Store.OpenLog]. A name has 1 to 249 ASCII letters, digits, '.', '_' or '-', and is not "." or "..".
func (s *Store) CreateLog(ctx context.Context, name string) (*Log, error) {
	if err := s.beginAdmin(ctx, name); err != nil {
		return nil, err
	}
	defer s.endAdmin(name)
	if l, err := s.OpenLog(name); !errors.Is(err, ErrNotFound) {
		return l, err
	}
	if err := s.countCreation(); err != nil {
		return nil, err
	}
	l, err := s.create(name)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.creating--
	if err != nil {
		return nil, err
	}
	s.logs[name] = l
	return l, nil
}

// beginAdmin waits until the log with the name may be created or deleted.
func (s *Store) beginAdmin(ctx context.Context, name string) error {
	if err := s.names.lock(ctx, name); err != nil {
		return err
	}
	err := s.admin.Acquire(ctx, 1)
	if err != nil {
		s.names.unlock(name)
	}
	return err
}

func (s *Store) endAdmin(name string) {
	s.admin.Release(1)
	s.names.unlock(name)
}

func (s *Store) countCreation() error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if len(s.logs)+s.creating >= logsMax {
		return fmt.Errorf("%w: a store holds at most %d logs", ErrInvalid, logsMax)
	}
	s.creating++
	return nil
}

// create adds a log to the engine and the catalog.
func (s *Store) create(name string) (*Log, error) {
	if old := s.catalog.entry(name); old.Deleted {
		if err := s.removeFiles(name, old); err != nil {
			return nil, err
		}
	}
	var entry storedir.Entry
	rand.Read(entry.ID[:])
	l := s.newLog(name, entry)
	err := l.open(s.engine.Create, entry)
	if err == nil {
		err = s.catalog.put(name, entry)
	}
	if err != nil {
		if !errors.Is(err, storedir.ErrUnsynced) {
			_ = s.deleteFromEngine(l.id) // otherwise the next Open does
		}
		return nil, err
	}
	return l, nil
}

// OpenLog returns an existing log, or [ErrNotFound]. All calls return the same *Log, which needs no closing.
// It returns [ErrCorrupt] if recovery could not prove the log complete. Such a log stays listed for
// [Store.Repair] and [Store.DeleteLog].
func (s *Store) OpenLog(name string) (*Log, error) {
	l, err := s.find(name)
	if err != nil {
		return nil, err
	}
	if l.openErr != nil {
		return nil, l.openErr
	}
	return l, nil
}

func (s *Store) find(name string) (*Log, error) {
	if !validName.MatchString(name) || name == "." || name == ".." {
		return nil, fmt.Errorf(`%w: log name %.300q must have 1 to 249 ASCII letters, digits, '.', '_' or '-', and not be "." or ".."`, ErrInvalid, name)
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	switch l := s.logs[name]; {
	case s.logs == nil:
		return nil, ErrClosed
	case l == nil:
		return nil, fmt.Errorf("%w: %s", ErrNotFound, name)
	default:
		return l, nil
	}
}

// ListLogs returns the names of all logs, sorted.
func (s *Store) ListLogs() ([]string, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.logs == nil {
		return nil, ErrClosed
	}
	return slices.Sorted(maps.Keys(s.logs)), nil
}

// DeleteLog durably deletes a log, or returns [ErrNotFound]. Appends in progress complete first. Afterwards the log's
// methods and iterators return [ErrClosed], and its name can be used again. Disk space is freed in the background.
func (s *Store) DeleteLog(ctx context.Context, name string) error {
	if err := s.beginAdmin(ctx, name); err != nil {
		return err
	}
	defer s.endAdmin(name)
	l, err := s.find(name)
	if err != nil {
		return err
	}
	if err := l.gate.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	entry := storedir.Entry{ID: storedir.ID(l.id), Deleted: true}
	if err := l.save(entry); err != nil {
		return err
	}
	l.stop(fmt.Errorf("%w: log %s was deleted", ErrClosed, name))
	s.mutex.Lock()
	delete(s.logs, name)
	s.mutex.Unlock()
	if err := s.removeFiles(name, entry); err != nil { // the next Open tries again
		s.options.Logger.Warn("cannot remove the files of a deleted log", "log", name, "error", err)
	}
	return nil
}

// removeFiles completes the deletion of a log that the catalog marks as deleted.
func (s *Store) removeFiles(name string, entry storedir.Entry) error {
	if err := s.deleteFromEngine(engine.LogID(entry.ID)); err != nil {
		return err
	}
	s.catalog.forget(name)
	return nil
}

// deleteFromEngine removes a log, which may be open, closed or missing.
func (s *Store) deleteFromEngine(id engine.LogID) error {
	err := s.engine.Delete(context.Background(), id)
	if errors.Is(err, engine.ErrUnknownLog) {
		err = s.engine.Remove(context.Background(), id)
	}
	if errors.Is(err, engine.ErrUnknownLog) {
		return nil
	}
	return translate(err)
}
