package engine

import (
	"cmp"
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
		if l.beforeTruncation != nil {
			end = *l.beforeTruncation
		}
		if (end.offset > 0 || end.gen > 0) && l.quarantine == nil && len(l.engine.mover.undecided(l.id)) == 0 {
			v.ends.Store(l.id, end)
		}
	}
}

// checkEnd compares a recovered log with its durableEnd. A fenced log has reported its loss itself.
func (v *volume) checkEnd(l *Log) error {
	stored, _ := v.ends.Load(l.id)
	switch end, ok := stored.(durableEnd); {
	case !ok || l.quarantine != nil:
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
		e.registry.setUnreplayed(id, nil)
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
	if err := e.resolveMovesAgain(ctx, b); err != nil {
		return err
	}
	for _, name := range b.moves {
		if l, open := e.registry.get(name.LogID); open && l.DiskErr() == nil {
			err := e.onLog(ctx, l.id, func(j *job, l *Log) error { return j.shard.settleLeftovers(l) })
			if errors.Is(err, ErrDuplicateLog) {
				return err
			}
		}
	}
	life.found = slices.Clone(b.logs)
	if life.remembered = b.remembered(); !slices.ContainsFunc(e.volumes, func(other *volume) bool { return other != v && !other.listed.Load() }) {
		e.assignRemembered(b)
	}
	return nil
}

// resolveMovesAgain is resolveMoves for a reopened disk, and assigns its logs to it. The other disks take part with what is
// known of them. The leftovers stay in mover.unresolved meanwhile, so a log is never opened or created before it is decided.
func (e *Engine) resolveMovesAgain(ctx context.Context, b *boot) error {
	q := &e.mover
	if err := e.beginResolving(ctx, b.volume); err != nil {
		return err
	}
	defer q.resolving.Store(false)
	e.replaceGuesses(b)
	for _, id := range b.logs {
		// The assignment of an undecided log is a guess, and b may have found the result of a promotion that seemed to fail.
		if other, assigned := e.assigned.of(id); assigned && !e.assigned.holds(id, b.volume) && len(q.undecided(id)) == 0 {
			return fmt.Errorf("%w: %s is in %s and in %s", ErrDuplicateLog, id, other.options.Directory, b.volume.options.Directory)
		}
	}
	boots := make([]*boot, len(e.volumes))
	for i, v := range e.volumes {
		boots[i] = &boot{volume: v}
	}
	boots[b.volume.index] = b
	var reviewed []leftover
	undecided := make(map[LogID]bool)
	for _, x := range q.leftoversFor(b) {
		undecided[x.name.LogID] = undecided[x.name.LogID] || !x.beside
		if other := boots[x.volume.index]; other == b {
			reviewed = append(reviewed, x)
		} else if !x.beside && !x.guessed && x.volume.err() == nil {
			reviewed, other.moves, other.merged = append(reviewed, x), append(other.moves, x.name), append(other.merged, x.entry)
		}
	}
	for _, name := range b.moves {
		if v, ok := e.assigned.of(name.LogID); ok && v != b.volume && !undecided[name.LogID] {
			boots[v.index].logs = append(boots[v.index].logs, name.LogID)
		}
	}
	rest := e.resolveMoves(ctx, boots)
	live := make(map[LogID]bool)
	for _, other := range boots {
		for _, id := range other.logs {
			if live[id] = true; undecided[id] || other == b && !e.assigned.holds(id, b.volume) { // it may have been promoted
				e.assigned.put(id, other.volume)
			}
		}
	}
	q.replaceLeftovers(b.volume, reviewed, rest, live)
	return nil
}

// beginResolving waits until the recovered disk v holds mover.resolving. It fails the disks that exceed Options.DiskTimeout
// meanwhile: the holder may wait for one, and handleStall does not count v as a disk that responds.
func (e *Engine) beginResolving(ctx context.Context, v *volume) error {
	for !e.mover.resolving.CompareAndSwap(false, true) { // not a mutex, which would block a Stepper
		for _, other := range e.volumes {
			if stalled := other.pending(e.options.Monotonic()); e.options.DiskTimeout > 0 && stalled >= e.options.DiskTimeout {
				e.failVolume(other, errNoResponse(stalled))
			}
		}
		if err := cmp.Or(v.life.Load().err(), e.pause(ctx, movePoll)); err != nil {
			return err
		}
	}
	return nil
}

// isStandIn reports whether b only has what resolveMovesAgain knows of a disk that is not being recovered.
func (b *boot) isStandIn() bool { return b.engine == nil }

// leftoversFor returns all leftovers of the logs that have or had a directory on b's disk.
func (q *mover) leftoversFor(b *boot) (found []leftover) {
	here := make(map[LogID]bool, len(b.logs))
	for _, id := range b.logs {
		here[id] = true
	}
	for _, name := range b.moves {
		here[name.LogID] = true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, all := range q.unresolved {
		if here[id] || slices.ContainsFunc(all, func(x leftover) bool { return x.volume == b.volume }) {
			found = append(found, all...)
		}
	}
	return found
}

// replaceLeftovers enters the outcome of the reopening of v in one step. Of the reviewed leftovers only rest remains,
// and the live logs have their own directories.
func (q *mover) replaceLeftovers(v *volume, reviewed, rest []leftover, live map[LogID]bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.unresolved == nil {
		q.unresolved = make(map[LogID][]leftover)
	}
	for id, all := range q.unresolved {
		if slices.ContainsFunc(all, leftover.isGuessedSource) {
			continue
		}
		all = slices.DeleteFunc(all, func(x leftover) bool {
			return slices.Contains(reviewed, x) && (x.volume == v || !slices.ContainsFunc(rest, x.sameDirectory))
		})
		for i := range all {
			all[i].beside = all[i].beside || live[id]
		}
		if q.unresolved[id] = all; len(all) == 0 {
			delete(q.unresolved, id)
		}
	}
	for _, x := range rest {
		if x.volume == v {
			q.unresolved[x.name.LogID] = append(q.unresolved[x.name.LogID], x)
		}
	}
}

func (x leftover) sameDirectory(y leftover) bool { return x.volume == y.volume && x.path == y.path }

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
