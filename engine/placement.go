package engine

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"ringlog/engine/segment"
)

// placement is the table that says on which shard of a disk each log lives. A disk with
// one shard neither reads nor writes it, and leaves what is there for the day
// when it has more.
//
// Under PlaceByLoad the file leaves out the logs of the first shard, so that creating one there writes no table. A file that
// lists such a log therefore comes from an even placement, and says nothing about the load.
type placement struct {
	byLoad bool

	mu struct {
		sync.Mutex
		shards  map[LogID]int
		counts  []int  // logs of each shard
		last    int    // the shard of the last new log
		version uint64 // raised by each change
	}

	// What follows belongs to shard 0, which writes the file.
	saving  jobLock // of file
	file    pair
	durable uint64 // version of the file
}

func (p *placement) init(shards int, byLoad bool) {
	p.byLoad = byLoad
	p.mu.shards = make(map[LogID]int)
	p.mu.counts = make([]int, shards)
	p.file = pair{directory: ".", name: segment.PlacementName}
}

// reset forgets everything, for a disk that is closed. It runs on shard 0.
func (p *placement) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.mu.shards)
	clear(p.mu.counts)
	p.mu.version, p.durable, p.saving = 0, 0, jobLock{}
	p.file = pair{directory: ".", name: segment.PlacementName}
}

// of returns the shard of a log; ok is false when it has none.
func (p *placement) of(id LogID) (shard int, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	shard, ok = p.mu.shards[id]
	return shard, ok
}

// place returns the slot of a log's shard on v, and gives it one when it has none.
func (e *Engine) place(v *volume, id LogID) (slot int, fresh bool) {
	return v.placement.place(id, func(slot int) bool { return e.usesShard(v.shards[slot]) && !v.shards[slot].onlyPoisoned() })
}

// onlyPoisoned reports whether the shard is in use only because poisoned logs cannot move. Any goroutine may call it.
func (s *shard) onlyPoisoned() bool {
	poisoned := s.counters.poisoned.Load()
	return poisoned > 0 && poisoned >= s.counters.logs.Load()
}

// place deals new logs round the shards in use under PlaceByLoad. Otherwise they go where there are fewest.
func (p *placement) place(id LogID, inUse func(shard int) bool) (shard int, fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.counts) == 1 {
		return 0, false
	}
	if shard, ok := p.mu.shards[id]; ok {
		return shard, false
	}
	if p.byLoad {
		shard = (p.mu.last + 1) % len(p.mu.counts)
		for shard != 0 && !inUse(shard) {
			shard = (shard + 1) % len(p.mu.counts)
		}
	} else {
		shard = slices.Index(p.mu.counts, slices.Min(p.mu.counts))
	}
	p.mu.last = shard
	p.putLocked(id, shard)
	return shard, true
}

// put gives a log this shard.
func (p *placement) put(id LogID, shard int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, ok := p.mu.shards[id]; ok {
		p.mu.counts[old]--
		p.mu.version++
	}
	p.putLocked(id, shard)
}

func (p *placement) putLocked(id LogID, shard int) {
	p.mu.shards[id] = shard
	p.mu.counts[shard]++
	if p.lists(shard) {
		p.mu.version++
	}
}

// lists reports whether the file has the logs of a shard.
func (p *placement) lists(shard int) bool { return shard != 0 || !p.byLoad }

// forget takes a log out that is gone. The file learns it with the next change.
func (p *placement) forget(id LogID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if shard, ok := p.mu.shards[id]; ok {
		delete(p.mu.shards, id)
		p.mu.counts[shard]--
	}
}

// restore places the logs of a disk that has been opened, and reports whether the stored table differs from the result.
func (p *placement) restore(logs []LogID, stored map[LogID]int) (changed bool) {
	kept, listed := stored, 0
	for _, shard := range stored {
		if !p.lists(shard) {
			kept = nil
		}
	}
	for _, id := range logs {
		if shard, ok := kept[id]; ok && shard < len(p.mu.counts) {
			p.put(id, shard)
		} else if p.byLoad {
			p.put(id, shard%len(p.mu.counts))
		}
	}
	for _, id := range logs {
		if shard, _ := p.place(id, nil); p.lists(shard) {
			old, ok := stored[id]
			changed = changed || !ok || old != shard
			listed++
		}
	}
	if changed = changed || listed != len(stored); changed {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.version++
	}
	return changed
}

// encode returns the file as it should be, and its version.
func (p *placement) encode() ([]byte, uint64) {
	p.mu.Lock()
	table := segment.Placement{Shards: len(p.mu.counts), Logs: make([]segment.Placed, 0, len(p.mu.shards))}
	for id, shard := range p.mu.shards {
		if p.lists(shard) {
			table.Logs = append(table.Logs, segment.Placed{LogID: id, Shard: shard})
		}
	}
	version := p.mu.version
	p.mu.Unlock()
	slices.SortFunc(table.Logs, func(a, b segment.Placed) int { return bytes.Compare(a.LogID[:], b.LogID[:]) })
	return table.Encode(), version
}

// save makes every change so far durable. Those who ask while a file is written
// share the next one: ten thousand logs are placed with a few.
func (p *placement) save(j *job) error {
	p.mu.Lock()
	want := p.mu.version
	p.mu.Unlock()
	if err := p.saving.lock(j); err != nil {
		return err
	}
	defer p.saving.unlock(j.shard)
	if p.durable >= want {
		return nil
	}
	content, version := p.encode()
	if err := j.shard.reserve.replace(j, &p.file, content); err != nil {
		return err
	}
	if err := p.file.settle(j); err != nil {
		return err
	}
	p.durable = version
	return nil
}

// savePlacement makes the placement table of a disk durable.
func (e *Engine) savePlacement(ctx context.Context, v *volume) error {
	if len(v.shards) == 1 {
		return nil
	}
	return e.call(ctx, v.shards[0], v.placement.save)
}
