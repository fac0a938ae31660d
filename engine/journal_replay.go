package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/segment"
)

const (
	// replayWorkers is how many logs are merged at a time.
	replayWorkers = 192
	// ringReadBytes is how much of a ring is read at a time, in pieces side by side; a
	// frame is never longer.
	ringReadBytes = 16 << 20
	// replayWriteBytes is the size of a write of merged batches.
	replayWriteBytes = 256 << 10
	// spillSuffix ends the name of a file with journal entries of one log that could not
	// be merged, beside the log directories.
	spillSuffix = ".spill"
)

// journalReplay is the replay of the journals of all shards of the last run into the
// segments (rule 9): it runs before any log is opened, and opening one then knows
// nothing of it. Nothing of it depends on how often it was begun before.
type journalReplay struct {
	shard   *shard // whose disk does it
	boot    *boot
	rings   []*ring
	logs    []*logReplay // those with entries, and those that are condemned
	byID    map[LogID]*logReplay
	harmed  []harm
	trouble error // the first failure of a worker

	unassigned []replayEntry // intact batches from frames whose tables are corrupt
	setAside   bool          // some batches went to KeepTail or to a kept file
	suspicious bool          // and a crash alone does not explain all of them
	corrupt    bool          // a frame has damage that a torn write does not cause
}

// harm is damage in a ring whose checkpoint is known.
type harm struct {
	ring   *ring
	damage journal.Range
}

// place is a frame of one of the rings; nil is a spill.
type place struct {
	ring     *ring
	sequence uint64
}

// run reads the rings, merges what the segments lack, and makes all of that durable.
// The checkpoints that say so are the caller's, and removeSpills comes after them.
func (m *journalReplay) run(j *job) error {
	m.byID = make(map[LogID]*logReplay)
	m.shard.checkpointer.setLoaded(m.boot.merged)
	if err := m.readSpills(j); err != nil {
		return explainUnreadable(err)
	}
	m.boot.phases.end("checkpoints")
	for _, n := range m.boot.rings {
		r := m.ringOf(n)
		m.rings = append(m.rings, r)
		if err := r.read(j); err != nil {
			return fmt.Errorf("engine: read the commit journal %s: %w", segment.JournalName(n), explainUnreadable(err))
		}
		if m.take(r); r.incomplete() {
			m.boot.incompleteRings = append(m.boot.incompleteRings, n)
		}
	}
	m.dropOutdatedEpochs()
	m.condemnNew()
	m.condemnWithoutJournal()
	m.condemnWithoutEither()
	m.condemnZeroed()
	m.markDeleted()
	m.markMoved()
	for _, r := range m.rings {
		m.takeDropped(r)
	}
	for _, n := range m.boot.stages {
		if err := m.takeStaged(j, n); err != nil {
			return explainUnreadable(err)
		}
	}
	m.sort()
	m.startRun()
	m.judgeTails()
	m.boot.phases.end("journals")
	err := j.parallel(len(m.logs), replayWorkers, func(j *job, i int) {
		if m.trouble != nil {
			return
		}
		g := m.logs[i]
		if err := g.run(j, m.shard); err != nil {
			g.failed = fmt.Errorf("engine: replay the journal into log %s: %w", g.id, explainUnreadable(err))
			if m.trouble == nil && !m.canWait(g) {
				m.trouble = g.failed
			}
		}
	})
	if err == nil {
		err = m.trouble
	}
	if err == nil {
		err = m.keepTails(j)
	}
	if err != nil {
		return err
	}
	m.boot.phases.end("merge")
	err = m.finish(j)
	m.boot.phases.end("flush")
	m.boot.recovered = m.recovered()
	return err
}

// ringOf finds the checkpoint of a ring.
func (m *journalReplay) ringOf(shard int) *ring {
	r := &ring{shard: shard, checkpoint: segment.Checkpoint{Store: m.boot.storeFound()}} // that of another shard knows the store, too
	for i := range m.boot.checkpoints {
		if c := &m.boot.checkpoints[i]; c.shard == shard && !c.damaged {
			r.checkpoint, r.known = c.content, c.content.Run > 0
		}
	}
	return r
}

// startRun gives this run a number and sequences that no frame in any ring has.
func (m *journalReplay) startRun() {
	b := m.boot
	b.runNow, b.sequence = 1, 1
	for i := range b.checkpoints {
		p := &b.checkpoints[i].content
		b.runNow, b.sequence = max(b.runNow, p.Run+1), max(b.sequence, p.From, p.Flushed+1)
		if p.Store != [16]byte{} {
			b.store = p.Store
		}
	}
	for _, r := range m.rings {
		b.runNow, b.sequence = max(b.runNow, r.verdict.NextRun), max(b.sequence, r.verdict.Next)
		if !r.mute() {
			b.store = r.checkpoint.Store
		}
	}
	if m.shard.faults.keepRun.on() && len(b.checkpoints) > 0 {
		b.runNow, b.sequence = max(1, b.checkpoints[0].content.Run), max(1, b.checkpoints[0].content.From)
	}
	if b.store == [16]byte{} {
		b.store = m.shard.options.NewStore()
	}
}

// take hands the entries of a ring to their logs.
func (m *journalReplay) take(r *ring) {
	frames := r.verdict.Take
	if m.shard.faults.applyDropped.on() {
		frames = append(append([]int(nil), frames...), r.verdict.Dropped...)
	}
	for _, i := range frames {
		f := &r.frames[i]
		for k := range f.Len() {
			e, data, whole := f.At(k)
			g := m.of(LogID(e.LogID))
			g.last = place{ring: r, sequence: f.Sequence}
			g.entries = append(g.entries, replayEntry{Entry: e, at: g.last, data: data, whole: whole})
			if !whole {
				g.tail.addIntact(f, k)
			}
		}
	}
	if r.mute() {
		m.shard.logger.Error("store id is unreadable in both checkpoint and commit journal: records held only in the journal are lost",
			"shard", r.shard)
		m.condemn(r, journal.Range{From: 1, To: math.MaxUint64})
	}
	for _, damage := range r.verdict.Damaged {
		m.shard.logger.Error("durable frames of the commit journal are damaged",
			"shard", r.shard, "from_sequence", damage.From, "to_sequence", damage.To-1)
		m.condemn(r, damage)
	}
	if n := len(r.verdict.Ahead); n > 0 {
		m.shard.logger.Error("the commit journal is newer than the checkpoint: one of the files was replaced",
			"shard", r.shard, "frames", n)
		m.condemn(r, journal.Range{From: 1, To: math.MaxUint64})
	}
}

// sort orders the entries of each log: those of rings on which it was before come first.
func (m *journalReplay) sort() {
	for _, g := range m.logs {
		slices.SortStableFunc(g.entries, func(a, b replayEntry) int {
			return cmp.Or(cmp.Compare(a.Gen, b.Gen), cmp.Compare(a.PreviousEnd, b.PreviousEnd))
		})
	}
}

func (m *journalReplay) of(id LogID) *logReplay {
	g := m.byID[id]
	if g == nil {
		g = &logReplay{id: id}
		m.byID[id] = g
		m.logs = append(m.logs, g)
	}
	return g
}

// condemn marks every log that may have had its last batches in a damaged frame: all
// but those that have a later entry, which proves itself by following what is there.
func (m *journalReplay) condemn(r *ring, damage journal.Range) {
	if m.shard.faults.trustDamage.on() {
		return
	}
	suspects := m.boot.logs // when nobody knows which of them were here
	if r.known {
		suspects = nil
		for i := range r.checkpoint.Logs {
			suspects = append(suspects, r.checkpoint.Logs[i].LogID)
		}
		for _, g := range m.logs {
			if g.last.ring == r {
				suspects = append(suspects, g.id)
			}
		}
		m.harmed = append(m.harmed, harm{r, damage})
	}
	m.accuse(r, damage, suspects)
}

// condemnNew does the same to logs that were made since the last checkpoint: all that they have may have been in a damaged frame. One that has entries
// in some ring lives on that shard, and had nothing in another's. REQUIRES: all rings are taken.
func (m *journalReplay) condemnNew() {
	if len(m.harmed) == 0 {
		return
	}
	var suspects []LogID
	for _, id := range m.boot.logs {
		_, known := m.shard.checkpointer.find(id)
		if g := m.byID[id]; !known && (g == nil || g.last.ring == nil) {
			suspects = append(suspects, id)
		}
	}
	for _, h := range m.harmed {
		m.accuse(h.ring, h.damage, suspects)
	}
}

// accuse marks those of the suspects that the damage does not spare.
func (m *journalReplay) accuse(r *ring, damage journal.Range, suspects []LogID) {
	for _, id := range suspects {
		g := m.of(id)
		if r.spares(damage, g) || g.problem != nil {
			continue
		}
		problem := &segment.CorruptError{
			File:   segment.JournalName(r.shard),
			Reason: fmt.Sprintf("frames %d to %d are damaged, and may have held the log's last batches", damage.From, damage.To-1),
		}
		if g.last.ring == r && g.last.sequence >= damage.To {
			g.doubt = problem // until that later entry follows
		} else {
			g.problem = problem
		}
	}
}

// finish makes what was merged durable, by one flush for all.
func (m *journalReplay) finish(j *job) error {
	k := &m.shard.checkpointer
	wrote := false
	for _, g := range m.logs {
		wrote = wrote || g.out.wrote
		i, known := k.find(g.id)
		switch {
		case g.failed != nil:
			if known && g.suspect() {
				k.loaded[i].Unproven = true
			}
		case g.gone && known && !g.moving:
			k.forget(g.id)
		case g.gone:
		case known:
			k.loaded[i] = g.result
		default:
			k.put(g.result)
		}
	}
	m.boot.merged = k.loaded
	if wrote && !m.shard.faults.openBeforeFlush.on() {
		if err := m.flush(j); err != nil {
			return err
		}
	}
	return m.putAside(j)
}

// flush makes everything on the file system durable; a ring is the written file that
// goes with it, or, without one, the checkpoint, which is about to be replaced.
func (m *journalReplay) flush(j *job) error {
	if m.shard.options.SyncEachFile {
		return m.flushEachLog(j)
	}
	name := segment.CheckpointName(m.shard.slot)
	if len(m.rings) > 0 {
		name = segment.JournalName(m.rings[0].shard)
	}
	return j.syncPath(disk.SyncFilesystem, name, disk.Create)
}

// flushEachLog is flush without syncfs.
func (m *journalReplay) flushEachLog(j *job) error {
	var first error
	err := j.parallel(len(m.logs), replayWorkers, func(j *job, i int) {
		g := m.logs[i]
		if !g.out.wrote || g.failed != nil {
			return
		}
		err := j.simple(disk.SyncDirectory, g.id.String())
		for k := 0; err == nil && k < len(g.unsealed); k++ {
			err = j.syncPath(disk.Flush, g.unsealed[k], 0)
		}
		first = cmp.Or(first, err)
	})
	return cmp.Or(err, first)
}

// isSpill returns the log that a file of put-aside entries is of.
func isSpill(name string) (id LogID, ok bool) {
	name, ok = strings.CutSuffix(name, spillSuffix)
	if !ok {
		return id, false
	}
	return parseLogID(name)
}
