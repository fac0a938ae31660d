package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// leftover is a directory of a move that did not end in order.
type leftover struct {
	volume *volume
	path   string
	name   segment.MoveName
}

// markMoved lets the replay forget the logs that have a directory of a move on this disk, but not their own. All their
// journal entries were in the segments before they left.
func (m *merging) markMoved() {
	if len(m.boot.moves) == 0 {
		return
	}
	here := make(map[LogID]bool, len(m.boot.logs))
	for _, id := range m.boot.logs {
		here[id] = true
	}
	for _, name := range m.boot.moves {
		if !here[name.LogID] {
			m.of(name.LogID).deleted = true
		}
	}
}

// resolveMoves completes the moves that had committed, and removes what is certainly not needed. The rest is kept
// until the other disk is back or the log is deleted. REQUIRES: the names that boots have found are durable.
func (e *Engine) resolveMoves(ctx context.Context, boots []*boot) {
	if !slices.ContainsFunc(boots, func(b *boot) bool { return len(b.moves) > 0 }) {
		return
	}
	settled := make(map[LogID]bool) // the log has a directory, or was deleted
	found := make(map[segment.MoveName]bool)
	for _, b := range boots {
		for _, id := range slices.Concat(b.logs, b.deleted) {
			settled[id] = true
		}
		for _, name := range b.moves {
			found[name] = true
		}
	}
	var rest []leftover
	for _, b := range boots {
		for _, name := range b.moves {
			x, id := leftover{b.volume, name.String(), name}, LogID(name.LogID)
			if name.State == segment.MoveFuture && !settled[id] && found[name.In(segment.MoveRetired)] && e.promote(ctx, x) {
				b.logs, settled[id] = append(b.logs, id), true
			} else {
				rest = append(rest, x)
			}
		}
	}
	for _, x := range rest {
		id := LogID(x.name.LogID)
		if x.name.State == segment.MoveStale || settled[id] || e.incomplete(ctx, x) {
			x.discard()
			continue
		}
		e.mover.keep(id, x)
		e.options.Logger.Warn("keeping a copy from an interrupted move: the log is offline until its other disk is back",
			"id", id, "directory", x.volume.options.Directory, "name", x.path)
	}
}

// promote makes a committed copy the log.
func (e *Engine) promote(ctx context.Context, x leftover) bool {
	id := LogID(x.name.LogID)
	err := e.call(ctx, x.volume.shards[0], func(j *job) error { return j.renameLog(x.path, id.String()) })
	if err != nil {
		e.options.Logger.Error("cannot complete an interrupted move; retrying at the next startup", "id", id, "directory", x.volume.options.Directory, "error", err)
		return false
	}
	e.options.Logger.Info("interrupted move to another disk completed", "id", id, "directory", x.volume.options.Directory)
	return true
}

// incomplete reports whether x is a copy without log.meta, whose move therefore never committed.
func (e *Engine) incomplete(ctx context.Context, x leftover) bool {
	if x.name.State != segment.MoveFuture {
		return false
	}
	list := &disk.Operation{Kind: disk.ReadDirectory, Path: x.path}
	if e.call(ctx, x.volume.shards[0], func(j *job) error { return j.do(list) }) != nil {
		return false
	}
	return !slices.ContainsFunc(list.Entries, func(entry disk.Entry) bool { return entry.Name == segment.ManifestName })
}

func (x leftover) discard() {
	x.volume.shards[0].post(func(j *job) error { return j.shard.discard(j, x.path, x.name) })
}

// discard removes the directory at path, which belongs to the move of that name, in the background. It is renamed
// first, so that half of it is never taken for a copy. On an offline disk that is left to the next startup.
func (s *shard) discard(j *job, path string, name segment.MoveName) error {
	if err := s.volume.err(); err != nil {
		return err
	}
	if stale := name.In(segment.MoveStale).String(); path != stale {
		switch err := j.renameLog(path, stale); {
		case err == nil:
			path = stale
		case errors.Is(err, errNotRenamed): // a full disk needs the space all the more
		case errors.Is(err, fs.ErrNotExist) || isClosed(err):
			return err
		default:
			s.logger.Warn("cannot remove a directory of a move; retrying at the next startup", "path", path, "error", err)
			return err
		}
	}
	s.keeper.queue(s, removal{
		path: path, id: name.LogID, whole: true, moved: true, after: s.now,
		sequence: s.journal.sequence, checkpoints: s.counters.checkpoints.Load(),
	})
	return nil
}

// keep notes directories that may hold the only copy of a log.
func (q *mover) keep(id LogID, directories ...leftover) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.unresolved == nil {
		q.unresolved = make(map[LogID][]leftover)
	}
	q.unresolved[id] = append(q.unresolved[id], directories...)
}

// interruptedMove returns why a log that is not open can be neither opened nor created, or nil.
func (e *Engine) interruptedMove(spec LogSpec) error {
	e.mover.mu.Lock()
	kept := e.mover.unresolved[spec.ID]
	e.mover.mu.Unlock()
	if _, open := e.registry.get(spec.ID); open || len(kept) == 0 {
		return nil
	}
	cause := ErrUnknownLog
	if v := e.unlisted(); v != nil {
		cause = v.err()
	} else if len(kept) > 1 {
		cause = ErrPoisoned // both halves are here, and the rename has failed
	}
	return fmt.Errorf("engine: the move of %s was interrupted, and %s/%s may be outdated; restart with both disks: %w",
		spec.Label, kept[0].volume.options.Directory, kept[0].path, cause)
}

// discardUnresolved removes what an interrupted move has left of a log that is being deleted.
func (e *Engine) discardUnresolved(id LogID) {
	if _, open := e.registry.get(id); open {
		return
	}
	e.mover.mu.Lock()
	kept := e.mover.unresolved[id]
	delete(e.mover.unresolved, id)
	e.mover.mu.Unlock()
	for _, x := range kept {
		for _, s := range x.volume.shards {
			s.post(func(*job) error {
				s.keeper.forget(id)
				return nil
			})
		}
		x.discard()
	}
}
