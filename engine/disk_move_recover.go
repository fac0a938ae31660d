package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// leftover is a directory of a move that did not end in order.
type leftover struct {
	volume *volume
	path   string
	name   segment.MoveName
	// entry is what the checkpoint of its disk says of the log.
	entry segment.CheckpointLog
	// beside says that the log has its own directory too. The leftover is removed once that has proved as recent.
	beside bool
	// guessed says that a switch has failed and the disk was not reopened since, so the directory may not exist.
	guessed bool
}

// markMoved lets the replay forget the logs that have a directory of a move on this disk, but not their own. All their
// journal entries were in the segments before they left. The checkpoint entry stays while the directory may be needed.
func (m *journalReplay) markMoved() {
	if len(m.boot.moves) == 0 {
		return
	}
	here := make(map[LogID]bool, len(m.boot.logs))
	for _, id := range m.boot.logs {
		here[id] = true
	}
	for _, name := range m.boot.moves {
		if !here[name.LogID] {
			g := m.of(name.LogID)
			g.deleted, g.moving = true, g.moving || name.State != segment.MoveStale
		}
	}
}

// resolveMoves completes the moves that had committed, and removes what is certainly not needed. The caller keeps the rest
// until the log opens, the other disk is back or the log is deleted. REQUIRES: the names that boots have found are durable.
func (e *Engine) resolveMoves(ctx context.Context, boots []*boot) (rest []leftover) {
	if !slices.ContainsFunc(boots, func(b *boot) bool { return len(b.moves) > 0 }) {
		return nil
	}
	live, deleted := make(map[LogID]bool), make(map[LogID]bool)
	found := make(map[segment.MoveName]bool)
	for _, b := range boots {
		for _, id := range b.logs {
			live[id] = true
		}
		for _, id := range b.deleted {
			deleted[id] = true
		}
		for _, name := range b.moves {
			found[name] = true
		}
	}
	var useless []leftover
	for _, b := range boots {
		for _, name := range b.moves {
			x, id := leftover{volume: b.volume, path: name.String(), name: name}, LogID(name.LogID)
			x.entry = b.sharedEntry(id)
			switch {
			case name.State == segment.MoveStale || deleted[id] && !live[id] || e.incomplete(ctx, x):
				useless = append(useless, x)
			case name.State == segment.MoveFuture && !live[id] && found[name.In(segment.MoveRetired)] && e.promote(ctx, b, x):
				b.logs, live[id] = append(b.logs, id), true
			default:
				rest = append(rest, x)
			}
		}
	}
	for _, x := range useless {
		id := LogID(x.name.LogID)
		b := boots[slices.IndexFunc(boots, func(b *boot) bool { return b.volume == x.volume })]
		if !slices.Contains(b.logs, id) && !slices.ContainsFunc(rest, func(y leftover) bool { return y.volume == x.volume && y.name.LogID == id }) {
			b.merged = slices.DeleteFunc(slices.Clone(b.merged), func(entry segment.CheckpointLog) bool { return entry.LogID == id })
			x.forget()
		}
		x.discard()
	}
	for i, x := range rest {
		id := LogID(x.name.LogID)
		if rest[i].beside = live[id]; live[id] {
			continue
		}
		e.options.Logger.Warn("keeping a copy from an interrupted move: the log is offline until its other disk is back",
			"id", id, "directory", x.volume.options.Directory, "name", x.path)
	}
	return rest
}

// sharedEntry returns the log's checkpoint entry on this disk, or an empty one.
func (b *boot) sharedEntry(id LogID) segment.CheckpointLog {
	if i := slices.IndexFunc(b.merged, func(entry segment.CheckpointLog) bool { return entry.LogID == id }); i >= 0 {
		return b.merged[i]
	}
	return segment.CheckpointLog{}
}

// settleLeftovers removes the other copies of a log that has just been recovered. If one of them is newer, a disk was
// restored from a backup, and the log must not open. A fenced log keeps its copies, and so does one that has no
// directory of its own for certain. Only this function and the deletion of the log remove a kept directory that is complete.
func (s *shard) settleLeftovers(l *Log) error {
	q := &s.engine.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	kept := q.unresolved[l.id]
	if l.quarantine != nil || slices.ContainsFunc(kept, func(x leftover) bool { return !x.beside }) {
		return nil
	}
	for _, x := range kept {
		if x.entry.Gen > l.gen || x.entry.Gen == l.gen && x.entry.Durable > l.next.offset {
			return fmt.Errorf("%w: %s/%s is newer than %s/%s; stop the broker, remove the outdated directory and rename the other to %s",
				ErrDuplicateLog, x.volume.options.Directory, x.path, s.volume.options.Directory, l.directory, l.id)
		}
	}
	delete(q.unresolved, l.id)
	for _, x := range kept {
		if x.volume != s.volume {
			x.forget()
		}
		x.discard()
	}
	return nil
}

// promote makes a committed copy the log.
func (e *Engine) promote(ctx context.Context, b *boot, x leftover) bool {
	id := LogID(x.name.LogID)
	err := e.call(ctx, x.volume.shards[0], func(j *job) error {
		if err := x.volume.err(); err != nil && b.isStandIn() { // its own recovery may have listed the old name
			return err
		}
		return j.renameLog(x.path, id.String())
	})
	if err != nil {
		e.options.Logger.Error("cannot complete an interrupted move; retrying when its disk is reopened", "id", id, "directory", x.volume.options.Directory, "error", err)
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
	x.volume.shards[0].post(func(j *job) error {
		j.shard.logger.Info("removing a directory left by a move", "directory", x.volume.options.Directory, "name", x.path)
		return j.shard.discard(j, x.path, x.name)
	})
}

// forget drops the log from the checkpoints and the placement table of the leftover's disk.
func (x leftover) forget() {
	x.volume.placement.forget(x.name.LogID)
	for _, s := range x.volume.shards {
		s.post(func(*job) error {
			s.checkpointer.forget(x.name.LogID)
			return nil
		})
	}
}

// discard removes the directory at path, which belongs to the move of that name, in the background. It is renamed
// first, so that half of it is never taken for a copy. On an offline disk that is left to its recovery.
func (s *shard) discard(j *job, path string, name segment.MoveName) error {
	if err := s.volume.life.Load().err(); err != nil {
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
	s.checkpointer.queue(s, removal{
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

// InterruptedMoves returns, for each log that only has a directory of an interrupted move, the path of one.
func (e *Engine) InterruptedMoves() map[LogID]string {
	e.mover.mu.Lock()
	defer e.mover.mu.Unlock()
	paths := map[LogID]string{}
	for id, kept := range e.mover.unresolved {
		if i := slices.IndexFunc(kept, func(x leftover) bool { return !x.beside }); i >= 0 {
			paths[id] = filepath.Join(kept[i].volume.options.Directory, kept[i].path)
		}
	}
	return paths
}

// undecided returns the directories of a log that has none of its own for certain.
func (q *mover) undecided(id LogID) []leftover {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.unresolved[id]), func(x leftover) bool { return x.beside })
}

// LogsOn lists every log of which the disk with that index holds or is about to hold data, whether it is open, being
// created, a duplicate, or left by an interrupted move. Copies that are being filled or removed do not count.
func (e *Engine) LogsOn(index int) (ids []LogID) {
	v, a := e.volumes[index], &e.assigned
	a.mu.Lock()
	for id, first := range a.disks {
		if first == v || slices.Contains(a.copies[id], v) {
			ids = append(ids, id)
		}
	}
	a.mu.Unlock()
	e.mover.mu.Lock()
	for id, kept := range e.mover.unresolved {
		if slices.ContainsFunc(kept, func(x leftover) bool { return x.volume == v }) {
			ids = append(ids, id)
		}
	}
	e.mover.mu.Unlock()
	slices.SortFunc(ids, func(a, b LogID) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}

// interruptedMove returns why a log that is not open can be neither opened nor created, or nil.
func (e *Engine) interruptedMove(spec LogSpec) error {
	kept := e.mover.undecided(spec.ID)
	if _, open := e.registry.get(spec.ID); open || len(kept) == 0 {
		return nil
	}
	cause := ErrUnknownLog
	if v := e.unlisted(); v != nil {
		cause = v.err()
	} else if len(kept) > 1 {
		cause = ErrPoisoned // both halves are here, and the rename has failed
	}
	return fmt.Errorf("engine: the move of %s was interrupted, and %s/%s may be outdated; it needs both disks reopened, or a restart with both: %w",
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
		x.forget()
		if !x.beside {
			e.assigned.forget(id, x.volume)
		}
		x.discard()
	}
}
