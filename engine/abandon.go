package engine

import (
	"context"
	"fmt"
	"slices"
)

// Abandon closes a log that recovery found incomplete, and leaves its files as they are. It is then one of Unknown.
func (e *Engine) Abandon(ctx context.Context, id LogID) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error {
		if l.quarantine == nil {
			return fmt.Errorf("engine: %s is complete and cannot be abandoned", l.label)
		}
		s := l.shard
		s.opening[id] = true
		defer delete(s.opening, id)
		err := s.detachLog(j, l)
		e.registry.addUnknown(id)
		return err
	})
}

// detachLog takes an open log out of the shard and closes its files.
func (s *shard) detachLog(j *job, l *Log) error {
	l.shut(ErrClosed)
	s.engine.registry.remove(l.id)
	delete(s.names, l.id)
	s.logs = slices.DeleteFunc(s.logs, func(open *Log) bool { return open == l })
	s.counters.logs.Add(-1)
	if err := l.drain(j, 1); err != nil {
		return err
	}
	l.giveUp(j)
	return nil
}

func (r *registry) addUnknown(id LogID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.unknown == nil {
		r.mu.unknown = make(map[LogID]struct{})
	}
	r.mu.unknown[id] = struct{}{}
}
