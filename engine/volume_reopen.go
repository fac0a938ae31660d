package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// ErrDiskOutdated is returned for a reopened disk that lacks what was durable on it, such as a snapshot in its place.
var ErrDiskOutdated = errors.New("engine: the disk lacks records that it had when it went offline")

// durableEnd is how much of a log a disk must have when it returns.
type durableEnd struct {
	label  string
	gen    uint64
	offset int64
}

// noteEnds keeps the ends from the last time that the disk was online.
func (v *volume) noteEnds(logs []*Log) {
	if v.life.Load().recovering.Load() != nil {
		return
	}
	for _, l := range logs {
		end := durableEnd{l.label, l.gen, l.durable}
		if l.beforeCut != nil {
			end = *l.beforeCut
		}
		if (end.offset > 0 || end.gen > 0) && l.fence == nil && len(l.engine.mover.undecided(l.id)) == 0 {
			v.ends.Store(l.id, end)
		}
	}
}

// checkEnd compares a recovered log with its durableEnd. A fenced log has reported its loss itself.
func (v *volume) checkEnd(l *Log) error {
	stored, _ := v.ends.Load(l.id)
	switch end, ok := stored.(durableEnd); {
	case !ok || l.fence != nil:
	case l.gen < end.gen:
		return fmt.Errorf("%w: %s is from before its last truncation", ErrDiskOutdated, l.label)
	case l.gen == end.gen && l.next.offset < end.offset:
		return fmt.Errorf("%w: %s ends at offset %d instead of %d", ErrDiskOutdated, l.label, l.next.offset, end.offset)
	}
	return nil
}

// checkPresent looks for the logs that have a durableEnd among those that were found.
func (v *volume) checkPresent(found []LogID) error {
	present := make(map[LogID]bool, len(found))
	for _, id := range found {
		present[id] = true
	}
	for id, end := range v.ends.Range {
		if !present[id.(LogID)] {
			return fmt.Errorf("%w: %s is missing", ErrDiskOutdated, end.(durableEnd).label)
		}
	}
	return nil
}

// ReopenDisk opens a closed disk again and recovers it from the device, as startup does. Of options it takes SyncEachFile
// and FileSystem, which a new mount may have changed. The disk stays offline, except for RecoverLog, until AdmitDisk.
// After an error it must be closed again.
//
// The caller makes sure that the directory holds the same disk, and that no cache has pages whose write-back has failed.
func (e *Engine) ReopenDisk(ctx context.Context, index int, options DiskOptions) error {
	v := e.volumes[index]
	if len(v.shards) == 0 {
		return fmt.Errorf("engine: the disk %s cannot be reopened: it has no shards", v.options.Directory)
	}
	if err := e.CloseDisk(ctx, index); err != nil {
		return err
	}
	old := v.life.Load()
	life := newVolumeLife(old.reopened + 1)
	life.recovering.Store(old.failure.Load())
	v.fileSystem.Store(e.fileSystem(options.FileSystem))
	v.life.Store(life)
	err := e.swapDisks(ctx, v, &options)
	if err == nil {
		err = e.recoverDisk(ctx, v, life)
	}
	if err != nil {
		e.failVolume(v, err)
	}
	return err
}

func (e *Engine) recoverDisk(ctx context.Context, v *volume, life *volumeLife) error {
	b := &boot{engine: e, volume: v}
	b.phases.begin(e.options.Monotonic)
	for _, id := range e.LogsOn(v.index) {
		e.registry.setUnmerged(id, nil)
	}
	if err := e.call(ctx, v.shards[0], b.run); err != nil {
		return err
	}
	if err := errors.Join(e.callEach(ctx, v.shards, func(j *job, s *shard) error { return s.begin(j, b) })...); err != nil {
		return err
	}
	if err := v.checkPresent(b.logs); err != nil {
		return err
	}
	e.replaceGuesses(b)
	for _, id := range b.logs {
		if other, assigned := e.assigned.of(id); assigned && !e.assigned.holds(id, v) {
			return fmt.Errorf("%w: %s is in %s and in %s", ErrDuplicateLog, id, other.options.Directory, v.options.Directory)
		}
	}
	if err := e.resolveMovesAgain(ctx, b); err != nil {
		return err
	}
	life.found = slices.Clone(b.logs)
	for _, id := range b.logs {
		if !e.assigned.holds(id, v) {
			e.assigned.put(id, v)
		}
	}
	if life.remembered = b.remembered(); !slices.ContainsFunc(e.volumes, func(other *volume) bool { return other != v && !other.listed.Load() }) {
		e.assignRemembered(b)
	}
	return nil
}

// resolveMovesAgain is resolveMoves for a reopened disk. The other disks take part with what is known of them.
func (e *Engine) resolveMovesAgain(ctx context.Context, b *boot) error {
	boots := make([]*boot, len(e.volumes))
	for i, v := range e.volumes {
		boots[i] = &boot{volume: v}
	}
	boots[b.volume.index] = b
	undecided := make(map[LogID]bool)
	for _, x := range e.mover.takeLeftovers(b) {
		undecided[x.name.LogID] = undecided[x.name.LogID] || !x.beside
		if other := boots[x.volume.index]; other != b {
			other.moves, other.merged = append(other.moves, x.name), append(other.merged, x.entry)
		}
	}
	for _, name := range b.moves {
		if v, ok := e.assigned.of(name.LogID); ok && v != b.volume && !undecided[name.LogID] && len(e.mover.undecided(name.LogID)) == 0 {
			boots[v.index].logs = append(boots[v.index].logs, name.LogID)
		}
	}
	e.resolveMoves(ctx, boots)
	for _, other := range boots {
		for _, id := range other.logs {
			if undecided[id] || !e.assigned.holds(id, other.volume) && other != b { // it may have been promoted
				e.assigned.put(id, other.volume)
			}
		}
	}
	for _, name := range b.moves {
		if l, open := e.registry.get(name.LogID); open && l.DiskErr() == nil {
			err := e.onLog(ctx, l.id, func(j *job, l *Log) error { return j.shard.settleLeftovers(l) })
			if errors.Is(err, ErrDuplicateLog) {
				return err
			}
		}
	}
	return nil
}

// takeLeftovers removes and returns the leftovers that are on the disk which b has listed again, and the undecided ones
// that are known to be on online disks.
func (q *mover) takeLeftovers(b *boot) (taken []leftover) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, all := range q.unresolved {
		if slices.ContainsFunc(all, leftover.isGuessedSource) {
			continue
		}
		var kept []leftover
		for _, x := range all {
			if x.volume == b.volume || !x.beside && !x.guessed && x.volume.err() == nil {
				taken = append(taken, x)
			} else {
				x.beside = x.beside || slices.Contains(b.logs, id)
				kept = append(kept, x)
			}
		}
		if q.unresolved[id] = kept; kept == nil {
			delete(q.unresolved, id)
		}
	}
	return taken
}

// RecoverLog is Open for a log on a disk between ReopenDisk and AdmitDisk. Its Log.DiskErr is set until then.
// After an ErrDiskOutdated the disk must not be admitted. After any other error, Open makes that check later.
func (e *Engine) RecoverLog(ctx context.Context, index int, spec LogSpec) (LogStatus, error) {
	v := e.volumes[index]
	if err := errors.Join(e.unavailable(spec), e.assigned.duplicate(spec.ID)); err != nil {
		return LogStatus{}, err
	}
	slot, _ := v.placement.of(spec.ID)
	var status LogStatus
	err := e.call(ctx, v.shards[slot], func(j *job) error {
		l, err := j.shard.openLog(j, spec, false)
		if err != nil {
			return err
		}
		status = l.status()
		return nil
	})
	if err != nil {
		return LogStatus{}, err
	}
	return status, nil
}

// AdmitDisk brings a reopened disk online. The error is why it has failed again.
func (e *Engine) AdmitDisk(index int) error {
	v := e.volumes[index]
	life := v.life.Load()
	if err := life.err(); err != nil {
		return err
	}
	present := make(map[LogID]bool)
	for _, id := range life.remembered {
		present[id] = true
	}
	for _, id := range life.found {
		present[id] = true
		if _, open := e.registry.get(id); !open {
			e.registry.addUnknown(id)
		} else {
			v.ends.Delete(id)
		}
	}
	for _, id := range e.LogsOn(index) {
		if !present[id] && len(e.mover.undecided(id)) == 0 && e.assigned.holds(id, v) {
			e.assigned.forget(id, v)
			e.registry.dropUnknown(id)
		}
	}
	life.found, life.remembered = nil, nil
	v.listed.Store(true)
	life.recovering.Store(nil)
	return v.err()
}
