package engine

import (
	"context"
	"fmt"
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
		s.closeLog(l)
		defer s.retire(l)
		err := l.closeFiles(j)
		e.registry.addUnknown(id)
		return err
	})
}

// closeLog closes an open log and detaches it from the shard. The caller closes its files, and then retires it.
func (s *shard) closeLog(l *Log) {
	l.shut(ErrClosed)
	s.engine.registry.remove(l.id)
	s.detach(l)
}

// closeFiles closes the files of a closed log once nothing uses them. REQUIRES: j holds the log.
func (l *Log) closeFiles(j *job) error {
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
