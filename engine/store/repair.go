package store

import (
	"context"
	"errors"
	"fmt"
)

// Repair accepts a log that has lost its last records, and returns its end: the offset after the last intact record,
// which the next append gets. [Store.OpenLog] then succeeds. Acknowledged records may be gone, and their offsets are used
// again, so [Open] never does this by itself.
//
// It first copies what it removes to a directory named salvage-* in the store's. It leaves an intact log unchanged.
// Corrupt records that intact ones follow stay in the log, and reading them returns [ErrCorrupt]. So does Repair if the
// log's directory is lost.
//
// After a crash or an error, call it again. The context can cancel it only until it begins.
func (s *Store) Repair(ctx context.Context, name string) (end int64, err error) {
	if err := s.beginAdmin(ctx, name); err != nil {
		return -1, err
	}
	defer s.endAdmin(name)
	l, err := s.find(name)
	if err != nil {
		return -1, err
	}
	if l.openErr != nil {
		l, err = s.reopenShortened(name)
	} else {
		err = l.dropCorruptEnd(ctx)
	}
	if err != nil {
		return -1, fmt.Errorf("cannot repair log %s: %w", name, err)
	}
	_, end = l.Offsets()
	return end, nil
}

// reopenShortened replaces a Log that has failed to open, and that no caller has.
func (s *Store) reopenShortened(name string) (*Log, error) {
	entry := s.catalog.entry(name)
	l := s.newLog(name, entry)
	err := l.open(s.engine.AcceptEnd, entry)
	if now := s.catalog.entry(name); errors.Is(err, ErrCorrupt) && entry.Rewrite != nil && now.Rewrite == nil {
		err = l.open(s.engine.AcceptEnd, now) // the log ends before the append that a truncation was splitting
	}
	if err != nil {
		return nil, err
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.logs[name] = l
	return l, nil
}

// dropCorruptEnd repairs a log that is in use.
func (l *Log) dropCorruptEnd(ctx context.Context) error {
	if err := l.enter(ctx, exclusive); err != nil {
		return err
	}
	defer l.gate.Release(exclusive)
	if mayTruncate := l.log.Failure() == nil && len(l.log.Quarantined()) > 0; mayTruncate {
		if err := l.prepareCut(ctx); err != nil {
			return err
		}
	}
	_, err := l.store.engine.AcceptEnd(context.Background(), l.spec(l.store.catalog.entry(l.name)))
	if end := l.log.Frontiers().Next; end < l.end.Load() {
		l.recordCut(end, end)
	}
	return translate(err)
}
