package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A log without a directory stays with the disk whose checkpoint knows it, and is not created again. The tombstone of a
// log that may be on an unlisted disk stays until that disk returns or is given up.
//
// For new logs, full, stalled and cordoned disks are the last resort, in that order. A disk with an operation that has
// been pending for a second gets none while another is ready.

// ErrDuplicateLog is returned for a log that has a directory on several disks. The engine does not guess which is current.
var ErrDuplicateLog = errors.New("engine: log exists on several disks")

// assignments says which disk holds each log. It is not stored: startup rebuilds it from what the disks hold.
type assignments struct {
	mu     sync.Mutex
	disks  map[LogID]*volume
	copies map[LogID][]*volume // the further disks of duplicate logs
	counts map[*volume]int
}

func (a *assignments) init() {
	a.disks, a.copies, a.counts = make(map[LogID]*volume), make(map[LogID][]*volume), make(map[*volume]int)
}

func (a *assignments) of(id LogID) (*volume, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	v, ok := a.disks[id]
	return v, ok
}

// holds reports whether v has the log or a duplicate of it.
func (a *assignments) holds(id LogID, v *volume) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.disks[id] == v || slices.Contains(a.copies[id], v)
}

func (a *assignments) count(v *volume) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counts[v]
}

// put assigns a log to v, in place of the disk that it had.
func (a *assignments) put(id LogID, v *volume) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if old, ok := a.disks[id]; ok {
		a.counts[old]--
	}
	a.disks[id] = v
	a.counts[v]++
}

// found notes a log directory on v.
func (a *assignments) found(id LogID, v *volume) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ok := a.disks[id]; ok {
		a.copies[id] = append(a.copies[id], v)
	} else {
		a.disks[id] = v
	}
	a.counts[v]++
}

// forget drops a log if it is assigned to v. The next copy of a duplicate takes its place.
func (a *assignments) forget(id LogID, v *volume) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.disks[id] != v {
		return
	}
	a.counts[v]--
	if copies := a.copies[id]; len(copies) > 0 {
		a.disks[id], a.copies[id] = copies[0], copies[1:]
		return
	}
	delete(a.disks, id)
	delete(a.copies, id)
}

// duplicate returns an ErrDuplicateLog if the log is on several disks.
func (a *assignments) duplicate(id LogID) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if copies := a.copies[id]; len(copies) > 0 {
		return fmt.Errorf("%w: %s is in %s and in %s; stop the broker and remove the outdated copy", ErrDuplicateLog, id, a.disks[id].options.Directory, copies[0].options.Directory)
	}
	return nil
}

// assign records what the disks that could be read hold.
func (e *Engine) assign(boots []*boot) {
	var all []LogID
	for _, b := range boots {
		b.volume.listed.Store(true)
		all = append(all, b.logs...)
		for _, id := range b.logs {
			e.assigned.found(id, b.volume)
		}
	}
	e.registry.setUnknown(all)
	if e.unlisted() != nil {
		return // a log without a directory may have moved to that disk
	}
	for _, b := range boots {
		e.assignRemembered(b)
	}
}

// assignRemembered keeps a log whose directory is gone with the disk that remembers it, which refuses to create it again.
func (e *Engine) assignRemembered(b *boot) {
	for _, id := range b.remembered() {
		if _, ok := e.assigned.of(id); !ok {
			e.assigned.put(id, b.volume)
		}
	}
}

// remembered returns the logs that had records or were open for writes, by the disk's checkpoints and journals.
func (b *boot) remembered() []LogID {
	remembered := slices.Clone(b.unreplayed)
	for i := range b.merged {
		if entry := &b.merged[i]; entry.Durable > 0 || entry.Limit > 0 {
			remembered = append(remembered, entry.LogID)
		}
	}
	return remembered
}

// unlisted returns a disk whose logs are unknown, or nil.
func (e *Engine) unlisted() *volume {
	for _, v := range e.volumes {
		if !v.listed.Load() {
			return v
		}
	}
	return nil
}

// locate returns the online disk that holds a log or, if there is only one disk, would hold it.
func (e *Engine) locate(id LogID) (*volume, error) {
	if !e.several() {
		return e.volumes[0], e.volumes[0].err()
	}
	if v, ok := e.assigned.of(id); ok {
		return v, v.err()
	}
	if v := e.unlisted(); v != nil {
		return nil, fmt.Errorf("engine: log %s is on no online disk: %w", id, v.err())
	}
	return nil, fmt.Errorf("%w: %s", ErrUnknownLog, id)
}

// DiskOf returns the index of the disk that holds a log, open or not.
func (e *Engine) DiskOf(id LogID) (index int, ok bool) {
	if v, _ := e.locate(id); v != nil {
		return v.index, true
	}
	return 0, false
}

// busyAfter is how long an operation may be pending before new logs prefer another disk. The disk may be about to stall.
const busyAfter = time.Second

// claim gives a log that is on no disk to wanted or, if that is nil, to the best disk. It reports whether it did.
func (e *Engine) claim(id LogID, wanted *volume) bool {
	a := &e.assigned
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ok := a.disks[id]; ok {
		return false
	}
	if wanted == nil {
		disks := e.candidatesLocked()
		busy := func(d DiskStatus) bool { return d.handicap() > 0 || d.Pending >= busyAfter }
		if ready := slices.DeleteFunc(slices.Clone(disks), busy); len(ready) > 0 {
			disks = ready
		}
		wanted = e.volumes[chooseDisk(disks)]
	}
	a.disks[id] = wanted
	a.counts[wanted]++
	return true
}

// PickDisk returns the disk, other than except, that would get a new log. It returns none that is offline, cordoned,
// stalled or full.
func (e *Engine) PickDisk(except int) (index int, ok bool) {
	e.assigned.mu.Lock()
	defer e.assigned.mu.Unlock()
	disks := slices.DeleteFunc(e.candidatesLocked(), func(d DiskStatus) bool { return d.Index == except || d.handicap() > 0 })
	if len(disks) == 0 {
		return 0, false
	}
	return chooseDisk(disks), true
}

func (e *Engine) candidatesLocked() []DiskStatus {
	now := e.options.Monotonic()
	disks := make([]DiskStatus, len(e.volumes))
	for i, v := range e.volumes {
		disks[i] = v.status(now)
		disks[i].Logs, disks[i].Err = e.assigned.counts[v], cmp.Or(disks[i].Err, v.cordonErr())
	}
	return disks
}

// handicap ranks the reasons to keep a new log off a disk.
func (d *DiskStatus) handicap() int {
	switch {
	case d.Err != nil:
		return 4
	case d.Cordoned:
		return 3
	case d.Stalled:
		return 2
	case d.Full:
		return 1
	}
	return 0
}

// chooseDisk returns the Index of the disk that leaves the most free bytes per log. Empty logs take no space, so
// counting them is what spreads a burst of creations.
func chooseDisk(disks []DiskStatus) int {
	sized := !slices.ContainsFunc(disks, func(d DiskStatus) bool { return d.Err == nil && d.TotalBytes == 0 })
	room := func(d *DiskStatus) float64 {
		if !sized {
			return 1 / float64(d.Logs+1)
		}
		return float64(max(d.FreeBytes, 1)) / float64(d.Logs+1)
	}
	best := &disks[0]
	for i := range disks {
		if d := &disks[i]; d.handicap() < best.handicap() || d.handicap() == best.handicap() && room(d) > room(best) {
			best = d
		}
	}
	return best.Index
}

// CreateOn is Create on a given disk. A log that is on a disk already stays there.
func (e *Engine) CreateOn(ctx context.Context, spec LogSpec, index int) (*Log, error) {
	if index < 0 || index >= len(e.volumes) {
		return nil, fmt.Errorf("engine: there is no disk %d", index)
	}
	return e.createLog(ctx, spec, e.volumes[index])
}

// createLog makes a log's place durable before the log is made.
func (e *Engine) createLog(ctx context.Context, spec LogSpec, wanted *volume) (*Log, error) {
	if err := e.unavailable(spec); err != nil {
		return nil, err
	}
	claimed := e.claim(spec.ID, wanted)
	v, err := e.locate(spec.ID)
	if err == nil && claimed {
		err = v.cordonErr()
	}
	fresh := false
	if err == nil {
		if _, fresh = e.place(v, spec.ID); fresh {
			err = e.savePlacement(ctx, v)
		}
	}
	if err != nil {
		if fresh {
			v.placement.forget(spec.ID)
		}
		if claimed && v != nil {
			e.assigned.forget(spec.ID, v)
		}
		return nil, fmt.Errorf("engine: place %s (%s): %w", spec.Label, spec.ID, err)
	}
	return e.openPlaced(ctx, spec, true, v, fresh) // after a failure the log keeps its disk, which may have its directory
}

// openPlaced opens or creates a log that has a shard on v. fresh says that it got the shard for this attempt.
func (e *Engine) openPlaced(ctx context.Context, spec LogSpec, create bool, v *volume, fresh bool) (*Log, error) {
	if err := e.assigned.duplicate(spec.ID); err != nil {
		return nil, err
	}
	var opened *Log
	err := e.callOwner(ctx, spec.ID, func(j *job) error {
		l, err := j.shard.openLog(j, spec, create)
		if opened = l; create && err != nil && !errors.Is(err, ErrUnknownLog) && !isShortage(err) {
			j.shard.probeDisk()
		}
		return err
	})
	if err != nil {
		if fresh {
			v.placement.forget(spec.ID)
		}
		return nil, err
	}
	return opened, nil
}
