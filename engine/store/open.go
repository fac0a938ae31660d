package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/engine/storedir"
	"ringlog/internal/base/datadir"
	"ringlog/internal/base/iolock"
)

const (
	// pendingIOTimeout bounds the wait for the writes of a killed process, and pendingIOPoll how late it notices ctx.
	pendingIOTimeout = 20 * time.Second
	pendingIOPoll    = 100 * time.Millisecond
	// changesMax bounds the recoveries, trims and truncations at a time, each of which opens files.
	changesMax = 16
)

// Open opens the store in dir and recovers its logs. It creates the directory and the store if necessary, and ignores
// unrelated files there and in its subdirectory "logs". The context applies only to this call.
//
// It returns [ErrLocked] if another Store, in any process, has the directory open, or if it is a broker's. It returns
// [ErrCorrupt] if the list of logs is lost or damaged. A single damaged log does not fail it: see [Store.OpenLog].
func Open(ctx context.Context, dir string, options Options) (*Store, error) {
	options, err := options.withDefaults()
	if err != nil {
		return nil, err
	}
	if dir == "" {
		return nil, fmt.Errorf("%w: the directory name is empty", ErrInvalid)
	}
	if dir, err = filepath.Abs(dir); err != nil { // the program may change its working directory
		return nil, translate(err)
	}
	messages := newMessageQueue(options.Logger)
	defer messages.flush()
	options.Logger = messages.logger()
	s := &Store{options: options, messages: messages, queue: semaphore.NewWeighted(options.queueBytes()), admin: semaphore.NewWeighted(adminMax),
		changes: semaphore.NewWeighted(changesMax), logs: map[string]*Log{}}
	s.closing, s.beginClosing = context.WithCancel(context.Background())
	if s.lock, err = lockDirectory(ctx, dir); err != nil {
		return nil, err
	}
	if err := s.start(ctx, dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.watcher.Go(s.watchDirectory)
	return s, nil
}

// lockDirectory also waits until no write of an earlier process can follow.
func lockDirectory(ctx context.Context, dir string) (*os.File, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := datadir.Make(dir); err != nil {
		return nil, translate(err)
	}
	if err := rejectBroker(dir); err != nil { // before the lock file is changed
		return nil, err
	}
	lock, err := datadir.Lock(dir)
	if _, held := errors.AsType[*datadir.HeldError](err); held {
		return nil, fmt.Errorf("%w: %w", ErrLocked, err)
	} else if err != nil {
		return nil, translate(err)
	}
	for began := time.Now(); ; {
		switch err := iolock.Await(filepath.Join(dir, storedir.LogsName), pendingIOPoll); {
		case err == nil:
			return lock, nil
		case !errors.Is(err, iolock.ErrPending):
			return nil, errors.Join(translate(err), datadir.Unlock(lock))
		case ctx.Err() != nil || time.Since(began) > pendingIOTimeout:
			return nil, errors.Join(fmt.Errorf("%w: %w", ErrLocked, err), ctx.Err(), datadir.Unlock(lock))
		}
	}
}

func rejectBroker(dir string) error {
	name, err := storedir.BrokerEntry(dir)
	if name != "" {
		return fmt.Errorf("%w: %s belongs to a Ringlog broker (it has %s); choose another directory", ErrLocked, dir, name)
	}
	return translate(err)
}

func (s *Store) start(ctx context.Context, dir string) error {
	entries, err := loadCatalog(dir)
	if err != nil {
		return err
	}
	if err := s.catalog.open(dir); err != nil {
		return err
	}
	options := s.options.engineOptions(filepath.Join(dir, storedir.LogsName))
	s.pools, s.spareRAM = []*buffer.Pool{options.Tail, options.Cold}, options.Cache
	if s.engine, err = engine.New(options); err != nil {
		return translate(err)
	}
	s.engine.EnableEpochCheckpoints()

	var workers errgroup.Group
	workers.SetLimit(changesMax)
	for name, entry := range entries {
		if entry.Deleted {
			continue
		}
		l := s.newLog(name, entry)
		s.logs[name] = l
		workers.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			if l.openErr = l.open(s.engine.Open, entry); errors.Is(l.openErr, ErrNoSpace) { // repeating the call would not help
				l.openErr = fmt.Errorf("store: cannot recover log %s; free space, close the store and open it again: %v", name, l.openErr)
			} else if errors.Is(l.openErr, ErrCorrupt) && len(s.engine.UnprovenDisks()) > 0 {
				l.openErr = fmt.Errorf("%w; %s", l.openErr, acceptRemedy(options.Directory))
			} else if errors.Is(l.openErr, ErrCorrupt) {
				l.openErr = fmt.Errorf("%w; restore the directory, or call Store.Repair to go on with what is left", l.openErr)
			} else if lacksDescriptor(l.openErr) { // the log is intact, and would stay out of reach
				return l.openErr
			}
			return nil
		})
	}
	if err := workers.Wait(); err != nil {
		return err
	}
	return s.removeLeftovers(entries)
}

// loadCatalog reads or creates the catalog, and creates the engine's directory after it.
func loadCatalog(dir string) (storedir.Catalog, error) {
	if err := rejectBroker(dir); err != nil { // one may have come and gone before the lock was taken
		return nil, err
	}
	root := filepath.Join(dir, storedir.LogsName)
	info, rootErr := os.Stat(root)
	if rootErr == nil && !info.IsDir() {
		return nil, fmt.Errorf("%w: the store needs %s as a directory, but it is a file; rename it, or choose another directory", ErrInvalid, root)
	}
	hasRoot := !errors.Is(rootErr, fs.ErrNotExist)
	hasLogs, err := storedir.HasLogs(dir)
	if err != nil {
		return nil, translate(err)
	}
	entries, err := storedir.Read(dir)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && hasLogs:
		return nil, fmt.Errorf("%w: %s has %q but no %s; restore that file, or choose another directory", ErrCorrupt, dir, storedir.LogsName, storedir.CatalogName)
	case len(entries) > 0 && !hasRoot:
		return nil, fmt.Errorf("%w: %s is missing", ErrCorrupt, root)
	case len(entries) > 0 && lacksRecoveryFiles(root):
		return nil, fmt.Errorf("%w: %s has neither %s nor %s, which may have held the last records; %s",
			ErrCorrupt, root, segment.JournalName(0), segment.CheckpointName(0), acceptRemedy(root))
	case missing || err == nil && !hasRoot:
		entries = storedir.Catalog{}
		if err = entries.Write(dir); err == nil {
			err = datadir.Make(root)
		}
	case err == nil:
		err = datadir.Sync(dir) // a killed process may have left a rename that a power cut would undo
	}
	return entries, translate(err)
}

// lacksRecoveryFiles reports a loss that the engine cannot tell from its first startup, unless the user has accepted it.
func lacksRecoveryFiles(root string) bool {
	for _, name := range []string{segment.JournalName(0), segment.CheckpointName(0), engine.AcceptEndsName} {
		if _, err := os.Stat(filepath.Join(root, name)); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}

func acceptRemedy(root string) string {
	return "restore the whole directory or, to go on without what the write-ahead log has lost, create the empty file " +
		filepath.Join(root, engine.AcceptEndsName) + " and open the store again"
}

// removeLeftovers finishes the deletions and undoes the creations that a crash has interrupted. Any other log that the
// catalog lacks has records, so the catalog is outdated, and its names cannot be trusted.
func (s *Store) removeLeftovers(entries storedir.Catalog) error {
	listed := map[engine.LogID]bool{}
	for name, entry := range entries {
		listed[engine.LogID(entry.ID)] = true
		if entry.Deleted {
			if err := s.removeFiles(name, entry); err != nil {
				s.options.Logger.Warn("cannot remove the files of a deleted log", "log", name, "error", err)
			}
		}
	}
	for _, id := range s.engine.Unknown() {
		if listed[id] {
			continue
		}
		if unrelated, err := storedir.IsUnrelated(filepath.Join(s.catalog.dir, storedir.LogsName, id.String())); err != nil {
			return translate(err)
		} else if unrelated {
			continue
		}
		entry := storedir.Entry{ID: storedir.ID(id)}
		l := s.newLog(id.String(), entry)
		err := l.open(s.engine.Open, entry)
		empty := l.log != nil && l.log.Frontiers().Next == 0 // also if a lost journal has left all logs unproven
		if !empty && !errors.Is(err, engine.ErrUnknownLog) {
			return errors.Join(fmt.Errorf("%w: %s does not list the log in %s; restore a matching catalog, or move that directory away",
				ErrCorrupt, storedir.CatalogName, filepath.Join(s.catalog.dir, storedir.LogsName, id.String())), err)
		}
		if err := s.deleteFromEngine(id); err != nil {
			return err
		}
	}
	return nil
}
