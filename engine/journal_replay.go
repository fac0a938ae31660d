package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// At startup, replay copies to the segments what only the commit journals have.
//
// Invariants:
//
//   - It runs before any log is opened. A log that cannot be replayed then is replayed when it is opened, and does not hold up the others.
//   - It can be interrupted and repeated any number of times with the same result.
//   - A missing log.meta alone never proves that a log was deleted.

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

// ring is what was found of one shard's journal.
type ring struct {
	shard      int
	checkpoint segment.Checkpoint
	known      bool // the checkpoint could be read
	frames     []journal.Frame
	found      []journal.Found
	rescued    []journal.Frame // with a corrupt header or table; only for salvage
	headerless []journal.Frame // found by their tables; only for a kept file
	verdict    journal.Verdict
	headless   bool // its head is damaged
	corrupt    bool // so is the header of a frame, which lies in one sector and cannot tear
	truncated  bool // the file is shorter than its head says
	hasFrames  bool // of any lap
}

// incomplete reports whether the file has lost its end or all of its content, as in an interrupted copy. No crash does
// that: a journal gets its name after it is complete.
func (r *ring) incomplete() bool { return r.truncated || r.headless && !r.hasFrames }

// mute says that nobody knows which frames are of this store: whatever the ring had is lost.
func (r *ring) mute() bool { return r.checkpoint.Store == [16]byte{} }

// read finds the frames that are still needed, and judges them.
func (r *ring) read(j *job) error {
	file, size, err := j.open(segment.JournalName(r.shard), disk.ReadOnly)
	if err != nil {
		return err
	}
	if err = r.readHead(j, file, size); err == nil {
		err = r.readFrames(j, file, size)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	p := &r.checkpoint
	r.verdict = journal.Judge(r.found, journal.Trim{Run: p.Run, From: p.From, Flushed: p.Flushed}, r.known)
	return nil
}

// readHead learns the store id from the ring when the checkpoint cannot tell it.
func (r *ring) readHead(j *job, file disk.File, size int64) error {
	block := disk.AlignedBytes(segment.RingHeadBytes)
	if _, err := j.readAll(file, block, 0); err != nil {
		return err
	}
	head, err := segment.DecodeRing(block)
	if errors.Is(err, ErrCorrupt) {
		j.shard.logger.Error("the commit journal header is damaged", "shard", r.shard, "error", err)
		r.headless = true
		if r.checkpoint.Store != [16]byte{} {
			return nil
		}
		_, err = j.readAll(file, block, segment.RingHeadBytes)
		r.checkpoint.Store, _ = journal.StoreOf(block)
		return err
	}
	r.truncated = err == nil && size < segment.RingHeadBytes+head.Bytes
	if err == nil && !r.known {
		r.checkpoint.Store = head.Store
	}
	return err
}

// readFrames looks for frames at every block: behind a damaged one the next is
// somewhere.
func (r *ring) readFrames(j *job, file disk.File, size int64) error {
	window := disk.AlignedBytes(int(min(plan.RoundUp(size), ringReadBytes)))
	var gaps gapFinder
	gaps.begin(segment.RingHeadBytes)
	for at := int64(segment.RingHeadBytes); at < size; {
		data := window[:min(int64(len(window)), plan.RoundUp(size-at))]
		if err := j.readPieces(file, data, at); err != nil {
			return err
		}
		next := 0
		for next < len(data) {
			f, err := journal.Skim(data[next:], r.checkpoint.Store)
			var short *journal.ShortError
			if errors.As(err, &short) && next > 0 && short.Bytes <= len(window) {
				break // the window goes on from here
			}
			if errors.Is(err, segment.ErrNewerFormat) {
				return err
			}
			if err != nil && short == nil && (f.Bytes() == 0 || !r.isStale(&f)) && journal.Resembles(data[next:], r.checkpoint.Store) {
				if f.Bytes() == 0 && next > 0 {
					break // its length is unknown, so it gets a whole window
				}
				rescued := journal.Rescue(data[next:])
				r.rescued = append(r.rescued, rescued.Clone())
				r.corrupt = r.corrupt || f.Bytes() == 0
			}
			if !gaps.open && at+int64(next) == r.firstNeeded(size) { // the frame before it may be corrupt too
				gaps.begin(at + int64(next))
			}
			switch {
			case err == nil && r.mayPrecede(&f):
				gaps.begin(at + int64(next+f.Bytes()))
			case err == nil:
				gaps.end()
			default:
				gaps.skip(at+int64(next), data[next:])
			}
			if f.Bytes() == 0 {
				next += plan.BlockBytes
				continue
			}
			r.hasFrames = true
			r.keep(&f)
			if err == nil {
				next += f.Bytes()
			} else {
				next += plan.BlockBytes // its table is damaged: a frame of another lap may begin inside
			}
		}
		at += int64(next)
	}
	return r.readGaps(j, file, &gaps, window)
}

// isStale reports whether the checkpoint has given up a frame whose header is intact.
func (r *ring) isStale(f *journal.Frame) bool {
	p := &r.checkpoint
	return r.known && (f.Run < p.Run || f.Run == p.Run && f.Sequence < p.From)
}

// keep takes a frame that can matter. It refers to memory that is read into again, so
// what is kept is a copy. Of the others, half of the ring or more, nobody looks at the batches.
func (r *ring) keep(f *journal.Frame) {
	if r.isStale(f) {
		return
	}
	kept := f.Clone()
	r.found = append(r.found, journal.Found{Run: f.Run, Sequence: f.Sequence, Flushed: f.Flushed, From: f.From, Whole: kept.Whole()})
	r.frames = append(r.frames, kept)
}

// spares says whether the damaged frames are there, with tables that do not name
// the log.
func (r *ring) spares(damage journal.Range, g *logReplay) bool {
	left := damage.To - damage.From
	for _, i := range r.verdict.Take {
		if f := &r.frames[i]; f.Sequence >= damage.From && f.Sequence < damage.To && f.Len() > 0 {
			left--
		}
	}
	if left > 0 {
		return false
	}
	for i := range g.entries {
		if e := &g.entries[i]; e.at.ring == r && e.at.sequence >= damage.From && e.at.sequence < damage.To && !e.whole {
			return false
		}
	}
	return true
}

// logReplay is the journal replay of one log.
type logReplay struct {
	moving bool // only a directory of a move is here, which needs the checkpoint entry

	id         LogID
	entries    []replayEntry // in order of sequence
	at         int           // the first that is not done
	spilled    bool          // some come from a spill
	unreadable bool          // a part of the spill is corrupt
	highest    int64         // highest D that an entry of the log's generation recorded
	last       place         // where its last entry was found
	problem    error         // why the log cannot be proven complete, or nil
	doubt      error         // why it cannot be, unless all of its entries follow; or nil
	deleted    bool          // its directory was found renamed by a deletion
	gone       bool          // the log was deleted
	failed     error         // why it was not merged: its entries are put aside until it is opened; or nil
	scanned    []scanned     // what the scan found, as far as entries overlap it
	from       int64         // the scan began at this offset
	out        replayWriter
	result     segment.CheckpointLog
	records    int64   // that were written to the segments, which lacked them
	survey     *survey // what opening the log need not look for again, or nil

	unsealed []string // paths of the segments that may have data in memory only

	corruptEntry bool // the spill has an entry that fails its checksum

	compared journalCursor // see refutesEpoch

	tail      journalTail
	tailStays bool // what follows the end in the segments could not be kept, so it was not erased
}

// replayEntry is an entry and its batches.
type replayEntry struct {
	journal.Entry
	at     place
	data   []byte
	whole  bool
	staged bool // it may be older than a compaction, so it is not compared with the segments
	// salvageable: it is from a spill that the replay removes, and may have been staged.
	salvageable bool
}

// scanned is a batch that the scan of the segments found.
type scanned struct {
	base  int64
	crc   uint32
	bytes int
}

// run merges one log.
func (g *logReplay) run(j *job, s *shard) error {
	id := g.id
	s.opening[id] = true
	defer delete(s.opening, id)
	l := &Log{id: id, label: id.String(), shard: s, directory: id.String(), config: LogConfig{}.withDefaults(), epochLead: -1}
	content, err := j.readFile(l.directory+"/"+segment.ManifestName, manifestBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return g.missing(s)
	}
	if err != nil {
		return err
	}
	manifest, err := segment.DecodeManifest(content)
	if errors.Is(err, ErrCorrupt) {
		return g.postpone(s, err)
	}
	if err != nil {
		return err
	}
	l.label = manifest.Label
	l.meta = pair{directory: l.directory, name: segment.ManifestName, there: true, bytes: int64(len(content)), digest: digestOf(content)}
	err = g.runLog(j, l, manifest)
	l.giveUp(j)
	return err
}

// entryOf returns the loaded entry of a log, or an empty one.
func (k *checkpointer) entryOf(id LogID) segment.CheckpointLog {
	if i, ok := k.find(id); ok {
		return k.loaded[i]
	}
	return segment.CheckpointLog{}
}

// runLog finds the log's end in its segments and the journal, and writes what the
// segments lack.
func (g *logReplay) runLog(j *job, l *Log, manifest *segment.Manifest) error {
	l.gen, l.start, l.side.epochsSaved = manifest.Gen, manifest.Start, slices.Clone(manifest.Epochs)
	l.memory = storedHealth{corruptRanges: manifest.Damages, scrubbedMillis: manifest.ScrubbedMillis} // dropping a segment writes it again
	r := recovery{log: l, manifest: manifest, logReplay: g}
	if err := r.takeFiles(j); err != nil {
		return err
	}
	r.loadCheckpoint()
	defer r.keepEpochHistory()
	if r.hasCheckpoint && r.checkpoint.Unproven && g.problem == nil {
		g.problem = &segment.CorruptError{File: l.directory, Reason: "an earlier recovery could not prove the log complete"}
	}
	g.tail.gen = l.gen
	if manifest.State == segment.Cutting {
		// Everything was in the segments before the cut began; opening finishes it.
		g.entries, g.tail.entries = nil, nil
	}
	for i := range g.entries {
		if e := &g.entries[i]; e.Gen == l.gen || l.shard.faults.applyOlderGen.on() {
			g.highest = max(g.highest, e.Durable)
		}
	}
	if r.missing != nil || manifest.State == segment.Cutting {
		g.result = r.checkpoint
		if !r.hasCheckpoint {
			g.result = segment.CheckpointLog{LogID: l.id, Gen: l.gen, Limit: noLimit}
		}
		g.result.Unproven = g.suspect() && manifest.State != segment.Cutting
		if g.problem == nil && r.missing != nil {
			g.problem = r.missing // spills the entries until the segment is back
		}
		return nil
	}
	if err := r.scan(j); err != nil {
		return err
	}
	if err := g.conclude(j, l, &r); err != nil {
		return err
	}
	for _, f := range l.segments {
		if !f.Sealed {
			g.unsealed = append(g.unsealed, f.path())
		}
	}
	r.walker.release()
	g.out.release()
	g.survey = r.survey()
	return nil
}

// goesOn returns the offset at which the next entry begins, if everything below it was durable; else 0.
func (g *logReplay) goesOn(gen uint64) int64 {
	if g.at < len(g.entries) {
		if e := &g.entries[g.at]; e.Gen == gen && e.PreviousEnd <= g.highest {
			return e.PreviousEnd
		}
	}
	return 0
}

// bytes is how much the journal has of the log.
func (g *logReplay) bytes() int64 {
	sum := 0
	for i := range g.entries {
		sum += len(g.entries[i].data)
	}
	return int64(sum)
}

// resolve decides a doubt when the log's end is known: an entry that does not follow says that
// something between is missing, and it may have been acknowledged. (Its D may not tell: D
// waits for the names of segments.) Without damage such a gap is of batches that never were.
func (g *logReplay) resolve(gen uint64, end int64) {
	if g.doubt == nil || g.problem != nil {
		return
	}
	for i := range g.entries[g.at:] {
		if e := &g.entries[g.at+i]; e.Gen == gen && e.LastOffset >= end {
			g.problem = g.doubt
			return
		}
	}
}

// conclude judges what was merged, and destroys what lies behind it.
func (g *logReplay) conclude(j *job, l *Log, r *recovery) error {
	end := l.next.offset
	g.resolve(l.gen, end)
	g.tail.end = end
	highest := g.highest
	if r.hasCheckpoint {
		highest = max(highest, r.checkpoint.Durable)
	}
	if end < highest && g.problem == nil {
		g.problem = &segment.CorruptError{
			File: l.next.segment.path(), Offset: l.next.position,
			Reason: fmt.Sprintf("segments and journal end at offset %d, and everything below %d was durable", end, highest),
		}
	}
	if g.problem != nil && !l.shard.faults.trustCheckpointEnd.on() {
		l.shard.logger.Error("a log cannot be proven complete: it opens read-only", "log", l.label, "id", l.id, "error", g.problem)
		g.result = r.checkpoint
		if !r.hasCheckpoint {
			g.result = segment.CheckpointLog{LogID: l.id, Gen: l.gen, Segment: l.segments[0].BaseOffset, Offset: l.segments[0].BaseOffset, Durable: l.segments[0].BaseOffset, Limit: noLimit}
		}
		g.result.Durable = max(g.result.Durable, highest)
		g.result.Unproven = true
		return nil
	}
	if !g.tailStays {
		if err := r.destroyLeftovers(j); err != nil && !r.postponesTail(err) {
			return err
		}
	}
	// Flushed, whatever was written by whom: after a kill it may be in memory only.
	g.out.wrote = true
	l.settled = true
	g.result, _ = l.checkpointEntry()
	if g.tailStays {
		g.result.Limit = max(g.result.Limit, r.writtenLimit())
	}
	g.result.EpochsBelow = 0
	if r.hasCheckpoint {
		g.result.EpochsBelow, g.result.HighWatermark = r.checkpoint.EpochsBelow, r.checkpoint.HighWatermark
	}
	g.result.AppendedMillis = r.lastAppend()
	return nil
}

// overlap compares a batch of an entry with what the scan found at its place.
func (g *logReplay) overlap(batch record.Batch) error {
	low, high := 0, len(g.scanned)
	for low < high {
		if middle := (low + high) / 2; g.scanned[middle].base < batch.BaseOffset() {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low < len(g.scanned) {
		if s := &g.scanned[low]; s.base == batch.BaseOffset() && s.crc == batch.CRC() && s.bytes == len(batch) {
			return nil
		}
	}
	return fmt.Errorf("the journal and the segment differ at offset %d", batch.BaseOffset())
}

// note remembers a batch that the scan found.
func (g *logReplay) note(batch record.Batch) {
	if len(g.entries) > 0 {
		g.scanned = append(g.scanned, scanned{base: batch.BaseOffset(), crc: batch.CRC(), bytes: len(batch)})
	}
}

// extend writes entries that follow behind position to f, as far as they do, and
// none at or above upTo, where the next segment begins. It returns where they end.
func (r *recovery) extend(j *job, f *segmentFile, position, upTo int64) (int64, error) {
	g, l, x := r.logReplay, r.log, f.index
	g.out.begin(f, position, &r.walker)
	defer j.releaseStep()
	for ; g.at < len(g.entries); g.at++ {
		e := &g.entries[g.at]
		if e.Gen != l.gen && !l.shard.faults.applyOlderGen.on() || e.LastOffset < g.from {
			continue
		}
		if !e.whole {
			g.damaged(e)
			break
		}
		if e.PreviousEnd > x.NextOffset && !l.shard.faults.skipGaps.on() {
			break // a gap: what follows was never released, or the highest D will tell
		}
		more, err := r.extendBy(j, e, upTo)
		if err != nil || !more {
			if err == nil {
				err = g.out.flush(j)
			}
			return g.out.position, err
		}
	}
	if err := g.out.flush(j); err != nil {
		return 0, err
	}
	return g.out.position, nil
}

func (g *logReplay) damaged(e *replayEntry) {
	if g.problem == nil {
		g.problem = &segment.CorruptError{File: "commit journal", Reason: fmt.Sprintf("the batches from offset %d on, in frame %d, are damaged", e.FirstOffset, e.at.sequence)}
	}
}

// extendBy writes those batches of an entry that lie above the end; more is false when
// one belongs to the next segment.
func (r *recovery) extendBy(j *job, e *replayEntry, upTo int64) (more bool, err error) {
	g, l := r.logReplay, r.log
	f := g.out.file
	x := f.index
	for data := e.data; len(data) > 0; {
		batch, rest, err := record.Next(data)
		if err != nil {
			return false, &segment.CorruptError{File: "commit journal", Reason: fmt.Sprintf("entry of %s at offset %d: %v", l.label, e.FirstOffset, err)}
		}
		if batch.BaseOffset() >= upTo {
			return false, nil
		}
		data = rest
		if batch.BaseOffset() < x.NextOffset {
			if !e.staged && batch.BaseOffset() >= g.from && batch.LastOffset() < x.NextOffset {
				if err := g.overlap(batch); err != nil {
					g.problem = &segment.CorruptError{File: f.path(), Reason: err.Error()}
					return false, nil
				}
			}
			continue
		}
		candidate := plan.Batch{
			BaseOffset: batch.BaseOffset(), LastOffset: batch.LastOffset(), Epoch: batch.LeaderEpoch(),
			Next: x.NextOffset, LastEpoch: l.epochAt(x.NextOffset), Segment: f.BaseOffset,
		}
		if l.shard.faults.skipGaps.on() {
			candidate.Next = candidate.BaseOffset
		}
		if !candidate.Follows() {
			return false, nil // never released: the highest D will tell otherwise
		}
		if err := g.out.put(j, batch); err != nil {
			return false, err
		}
		x.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), int64(l.config.IndexIntervalBytes))
		g.note(batch)
		r.noteReplayedEpoch(batch)
		g.records += int64(batch.RecordCount())
	}
	return true, nil
}

// replayWriteGrowth is how much larger the next write of a log may be on a slow device.
const replayWriteGrowth = 4

// replayWriter writes batches behind the end of a segment in large pieces. It
// keeps what lies behind them in their last block: that may be valid.
type replayWriter struct {
	file     *segmentFile
	position int64  // behind the last batch put
	start    int64  // of memory[0] in the file
	memory   []byte // aligned; filled up to position
	loaded   bool   // memory holds the block that start is in
	dirty    bool
	wrote    bool    // anything, ever
	walker   *walker // has read what lies around position
}

// begin goes on at position of f.
func (w *replayWriter) begin(f *segmentFile, position int64, read *walker) {
	w.walker = read
	w.file, w.position, w.start = f, position, plan.RoundDown(position)
	w.loaded, w.dirty = false, false
}

// release gives the memory back for others. REQUIRES: no write is in flight.
func (w *replayWriter) release() {
	giveWalkMemory(w.memory)
	w.memory = nil
}

// put takes a batch; it is written by a later put, or by flush.
func (w *replayWriter) put(j *job, batch record.Batch) error {
	if !w.loaded {
		if err := w.load(j, int64(len(batch))); err != nil {
			return err
		}
	}
	if need := w.position - w.start + int64(len(batch)); need > int64(len(w.memory)) {
		if err := w.flush(j); err != nil {
			return err
		}
		step := min(j.claimStep(), replayWriteGrowth*int64(len(w.memory)))
		if need = max(w.position-w.start+int64(len(batch)), step); need > int64(len(w.memory)) {
			grown := disk.AlignedBytes(int(plan.PowerOfTwo(need)))
			copy(grown, w.memory[:w.position-w.start])
			w.memory = grown
		}
	}
	copy(w.memory[w.position-w.start:], batch)
	w.position += int64(len(batch))
	w.dirty = true
	return nil
}

// load reads the block in which the segment ends.
func (w *replayWriter) load(j *job, bytes int64) error {
	if w.memory == nil {
		w.memory = takeWalkMemory(min(plan.PowerOfTwo(bytes+plan.BlockBytes), replayWriteBytes))
	}
	if known := w.walker.lastBlock(w.file, w.position); known != nil {
		copy(w.memory, known)
	} else if w.position > w.start {
		w.file.pin()
		defer w.file.unpin()
		if err := j.shard.files.open(j, w.file); err != nil {
			return err
		}
		n, err := j.readAll(w.file.file, w.memory[:plan.BlockBytes], w.start)
		if err != nil {
			return err
		}
		clear(w.memory[n:plan.BlockBytes])
	}
	w.loaded = true
	return nil
}

// flush writes what was put.
func (w *replayWriter) flush(j *job) error {
	if !w.dirty {
		return nil
	}
	f := w.file
	f.pin()
	defer f.unpin()
	if err := j.shard.files.open(j, f); err != nil {
		return err
	}
	end := plan.RoundUp(w.position)
	if f.prepared < end {
		op := disk.Operation{Kind: disk.Preallocate, File: f.file, Offset: f.prepared, Length: end - f.prepared}
		if err := j.do(&op); err != nil {
			return err
		}
		f.prepared = end
	}
	if err := w.fillLastBlock(j); err != nil {
		return err
	}
	if err := w.write(j, w.memory[:end-w.start]); err != nil {
		return err
	}
	f.writesDone++
	w.wrote, w.dirty = true, false
	next := plan.RoundDown(w.position)
	copy(w.memory, w.memory[next-w.start:min(end-w.start, int64(len(w.memory)))])
	w.start = next
	return nil
}

// write stores data at w.start. The large steps of a slow device pass the scheduler, which finds how many pieces fill it.
func (w *replayWriter) write(j *job, data []byte) error {
	if j.stepBytes() > 0 && len(data) > plan.PieceBytes {
		return j.writePieces(w.file.file, data, w.start, &j.shard.counters.otherBytes)
	}
	return j.writeAll(w.file.file, data, w.start)
}

// fillLastBlock keeps what the file has behind the end in the last block.
func (w *replayWriter) fillLastBlock(j *job) error {
	last := plan.RoundDown(w.position)
	if last == w.position {
		return nil
	}
	block := w.walker.blockAt(w.file, last)
	if block == nil {
		block = disk.AlignedBytes(plan.BlockBytes)
		n, err := j.readAll(w.file.file, block, last)
		if err != nil {
			return err
		}
		clear(block[n:])
	}
	if need := last - w.start + plan.BlockBytes; need > int64(len(w.memory)) {
		grown := disk.AlignedBytes(int(plan.RoundUp(need)))
		copy(grown, w.memory[:w.position-w.start])
		w.memory = grown
	}
	copy(w.memory[w.position-w.start:], block[w.position-last:])
	return nil
}

// Corruption in the last commits of a journal looks like a torn write, so the frames that a replay drops may have been
// acknowledged. The next run overwrites them; their intact batches go to Options.KeepTail first.

// journalTail is what the dropped frames have of one log.
type journalTail struct {
	entries []replayEntry
	// The log's generation and end offset, or 0 if the replay could not tell.
	gen uint64
	end int64
	// torn says that the segments have an incomplete batch, which may be what keeps later entries from following.
	torn bool
	// doubtful are entries with intact batches that may belong to other logs.
	doubtful []replayEntry
	// corrected says that an entry had a flipped bit, and crashOnly that the disk's journals show nothing but a crash.
	corrected, crashOnly bool
}

// addIntact keeps what is intact of an entry that the replay cannot use.
func (t *journalTail) addIntact(f *journal.Frame, k int) {
	e, data, whole := f.At(k)
	if batches, proven := f.Intact(k); proven {
		t.corrected = t.corrected || !whole && len(batches) == len(data)
		t.entries = append(t.entries, replayEntry{Entry: e, data: batches})
	} else if len(batches) > 0 {
		t.doubtful = append(t.doubtful, replayEntry{Entry: e, data: batches, whole: true})
	}
}

// crashOnly reports whether interrupted writes explain the state of the journals and staging files. One corrupt frame
// makes the replay drop entries of any log, so the result holds for the whole disk.
func (m *journalReplay) crashOnly() bool {
	return m.witnessed() && len(m.harmed) == 0 && !m.corrupt &&
		!slices.ContainsFunc(m.rings, func(r *ring) bool { return r.corrupt }) &&
		!slices.ContainsFunc(m.logs, func(g *logReplay) bool { return g.tail.corrected })
}

// judgeTails passes crashOnly to the logs. REQUIRES: all frames are taken.
func (m *journalReplay) judgeTails() {
	crashOnly := m.crashOnly()
	for _, g := range m.logs {
		g.tail.crashOnly = crashOnly
	}
}

// interrupted is TornTail.Interrupted for a log in a replay.
func (g *logReplay) interrupted() bool {
	return g.tail.crashOnly && !g.spilled && g.problem == nil && g.failed == nil
}

// takeDropped hands the entries of a ring's dropped frames to their logs.
func (m *journalReplay) takeDropped(r *ring) {
	if m.shard.options.KeepTail == nil {
		return
	}
	m.takeIntact(r.dropped())
	m.takeCorrupt(r.needed(), r.headerless)
}

// takeIntact keeps the intact batches of frames that the replay cannot use.
func (m *journalReplay) takeIntact(frames []journal.Frame) {
	for _, f := range frames {
		for k := range f.Len() {
			if e, data, _ := f.At(k); !f.Verified() {
				m.unassigned = append(m.unassigned, replayEntry{Entry: e, data: data, whole: true})
			} else if m.mayExist(e.LogID) {
				m.of(e.LogID).tail.addIntact(&f, k)
			}
		}
	}
}

// dropped returns the frames past the journal's end.
func (r *ring) dropped() (frames []journal.Frame) {
	for _, i := range r.verdict.Dropped {
		frames = append(frames, r.frames[i])
	}
	return frames
}

// needed returns the rescued frames that are not stale. Their run or their sequence may be corrupt, so either one counts.
// If one was stale after all, its batches are below their logs' ends or of an older generation.
func (r *ring) needed() (frames []journal.Frame) {
	v := &r.verdict
	for _, f := range r.rescued {
		reported := slices.ContainsFunc(v.Damaged, func(d journal.Range) bool { return d.From <= f.Sequence && f.Sequence < d.To })
		if reported || f.Run == v.Run || f.Sequence > r.checkpoint.Flushed && f.Sequence <= v.Next {
			frames = append(frames, f)
		}
	}
	return frames
}

// keepTails must succeed before a checkpoint gives up the frames.
func (m *journalReplay) keepTails(j *job) error {
	s := m.shard
	for _, g := range m.logs {
		batches := g.unreplayed()
		if len(batches) == 0 || s.options.KeepTail == nil {
			continue
		}
		tail := TornTail{Log: g.id, Directory: filepath.Join(s.volume.options.Directory, g.id.String()), Offset: batches[0].BaseOffset(), Batches: batches,
			Interrupted: g.interrupted()}
		err := s.keepTail(j, tail)
		if isFull(err) && s.reserve.give(j) {
			err = s.keepTail(j, tail)
		}
		if err != nil {
			return fmt.Errorf("engine: replay the journal into log %s: %w; nothing is lost, and the next startup tries again: "+
				"do not delete the journal or other files in %s", g.id, err, s.volume.options.Directory)
		}
		m.setAside = true
		if tail.Interrupted {
			s.logger.Info("batches of an interrupted journal write set aside", "id", g.id, "from", tail.Offset, "to", batches[len(batches)-1].LastOffset())
			continue
		}
		m.suspicious = true
		s.logger.Warn("commit journal has intact batches after an incomplete write; the log does not get them", "id", g.id,
			"from", tail.Offset, "to", batches[len(batches)-1].LastOffset())
	}
	return m.keepDoubtful(j)
}

// unreplayed returns the intact batches that only the journal has after the log's end, and that no spill will keep.
func (g *logReplay) unreplayed() (batches []record.Batch) {
	entries, gen, next := g.tail.entries, g.tail.gen, g.tail.end
	if g.gone {
		return nil
	}
	if g.problem == nil && g.failed == nil {
		// A staged entry may have been acknowledged, whatever became of the batches before it. So may one in a spill.
		unused := slices.DeleteFunc(slices.Clone(g.entries[g.at:]), func(e replayEntry) bool { return !g.tail.torn && !e.staged && !e.salvageable })
		entries = slices.Concat(entries, unused)
	} else if g.unreadable { // putAside adds nothing to that spill
		entries = slices.Concat(entries, slices.DeleteFunc(slices.Clone(g.entries), func(e replayEntry) bool { return e.salvageable }))
		if g.failed != nil { // what the replay wrote may not be durable
			next = 0
		}
	}
	for i := range entries {
		gen = max(gen, entries[i].Gen)
	}
	var found []record.Batch
	for _, e := range entries {
		for data := e.data; e.Gen >= gen; {
			batch, rest, err := record.Next(data)
			if err != nil {
				break
			}
			// The checksum of a batch omits its base offset.
			if data = rest; batch.BaseOffset() >= e.FirstOffset && batch.LastOffset() <= e.LastOffset && batch.Check() == nil {
				found = append(found, batch)
			}
		}
	}
	// The journal and the staging file can have the same batches, each with other gaps.
	slices.SortStableFunc(found, func(a, b record.Batch) int { return cmp.Compare(a.BaseOffset(), b.BaseOffset()) })
	for _, batch := range found {
		if batch.BaseOffset() >= next {
			batches, next = append(batches, batch), batch.LastOffset()+1
		}
	}
	return batches
}

// Nothing says that the last commit exists once its header is destroyed. It can only lie in a gap: the blocks without an
// intact frame where the next frame would begin. A gap usually has the rest of a frame from an earlier lap, or zeros.

// gap is a range of a ring's file, with at most one trailing block of zeros.
type gap struct{ from, to int64 }

// gapFinder collects the gaps during a scan.
type gapFinder struct {
	gaps []gap
	open bool // the scan is in the last gap
	used bool // and its last block was not all zeros
}

func (g *gapFinder) begin(at int64) {
	g.end()
	g.gaps, g.open = append(g.gaps, gap{at, at}), true
}

func (g *gapFinder) end() {
	if last := len(g.gaps) - 1; g.open && g.gaps[last].from == g.gaps[last].to {
		g.gaps = g.gaps[:last]
	}
	g.open, g.used = false, false
}

// skip adds the block at the start of data to the open gap.
func (g *gapFinder) skip(at int64, data []byte) {
	if !g.open {
		return
	}
	used := bytes.Count(data[:plan.BlockBytes], []byte{0}) < plan.BlockBytes
	if used || g.used { // a table can end with zeros
		g.gaps[len(g.gaps)-1].to = at + plan.BlockBytes
	}
	g.used = used
}

// mayPrecede reports whether the frame after f would still be needed.
func (r *ring) mayPrecede(f *journal.Frame) bool {
	next := *f
	next.Sequence++
	return !r.isStale(&next)
}

// firstNeeded returns where the checkpoint has the first needed frame, in a file of that size.
func (r *ring) firstNeeded(size int64) int64 {
	return segment.RingHeadBytes + r.checkpoint.FromPosition%(size-segment.RingHeadBytes)
}

// readGaps finds the frames without a header. window is a buffer.
func (r *ring) readGaps(j *job, file disk.File, found *gapFinder, window []byte) error {
	found.end()
	for _, g := range found.gaps {
		data := window[:min(int64(len(window)), g.to-g.from)]
		if err := j.readPieces(file, data, g.from); err != nil {
			return err
		}
		for _, f := range journal.FindHeaderless(data) {
			r.headerless = append(r.headerless, f.Clone())
		}
	}
	return nil
}

// endsLike reports whether journal.Rescue has read the same frame as f to its end.
func endsLike(f, rescued *journal.Frame) bool {
	if rescued.Len() == 0 {
		return false
	}
	_, own, _ := f.At(f.Len() - 1)
	_, last, _ := rescued.At(rescued.Len() - 1)
	return bytes.HasSuffix(own, last)
}

// takeCorrupt keeps the intact batches of frames with a corrupt or missing header.
func (m *journalReplay) takeCorrupt(rescued, headerless []journal.Frame) {
	m.takeIntact(rescued)
	for i := range rescued {
		m.corrupt = m.corrupt || rescued[i].Verified() // a torn table cannot be restored
	}
	for _, f := range headerless {
		if !slices.ContainsFunc(rescued, func(other journal.Frame) bool { return endsLike(&f, &other) }) {
			m.takeHeaderless(&f)
		}
	}
}

// takeHeaderless leaves out what an earlier lap has written: entries that are checkpointed, and those of deleted logs.
// An unknown log id may also be corrupt, but only if no later lap has overwritten the start of the frame.
func (m *journalReplay) takeHeaderless(f *journal.Frame) {
	_, _, startIntact := f.At(0)
	k := &m.shard.checkpointer
	for n := range f.Len() {
		e, _, _ := f.At(n)
		if i, known := k.find(e.LogID); known && (e.Gen < k.loaded[i].Gen || e.Gen == k.loaded[i].Gen && e.LastOffset < k.loaded[i].Durable) {
			continue
		}
		if m.mayExist(e.LogID) {
			m.of(e.LogID).tail.addIntact(f, n)
		} else if batches, _ := f.Intact(n); startIntact && len(batches) > 0 {
			m.unassigned = append(m.unassigned, replayEntry{Entry: e, data: batches, whole: true})
		}
	}
}

// Intact batches of unproven origin are left to an operator with access to the disk. As salvage they could show one topic's
// records to the readers of another. Their files have the format of a spill, and no startup reads them.

const (
	keptPrefix     = "kept-"
	doubtfulPrefix = keptPrefix + "doubtful-"
	// interruptedSuffix ends the name of a file that a crash alone explains.
	interruptedSuffix = "-interrupted" + spillSuffix
	// doubtfulFilesMax bounds the files of one kind on a disk. Most have only the remains of a torn write.
	doubtfulFilesMax = 16
)

// doubtfulName sorts by run.
func doubtfulName(run uint64) string {
	return fmt.Sprintf("%s%010d%s", doubtfulPrefix, run, interruptedSuffix)
}

// corruptName replaces doubtfulName if there are signs of more than a crash.
func corruptName(run uint64) string {
	return strings.TrimSuffix(doubtfulName(run), interruptedSuffix) + spillSuffix
}

// IsInterruptedFile reports whether a crash alone explains the kept file with this name or path. See TornTail.Interrupted.
func IsInterruptedFile(name string) bool { return strings.HasSuffix(name, interruptedSuffix) }

// IsKeptFile reports whether a name in a disk's directory is that of batches which a startup has left to the operator.
func IsKeptFile(name string) bool {
	return strings.HasPrefix(name, keptPrefix) && strings.HasSuffix(name, spillSuffix)
}

func isDoubtful(name string) bool {
	return strings.HasPrefix(name, doubtfulPrefix) && strings.HasSuffix(name, spillSuffix)
}

// keepDoubtful must succeed before a checkpoint gives up the frames.
func (m *journalReplay) keepDoubtful(j *job) error {
	entries := slices.Clone(m.unassigned)
	for _, g := range m.logs {
		for _, e := range g.tail.doubtful {
			if !g.gone && e.Gen >= g.tail.gen && e.LastOffset >= g.tail.end {
				entries = append(entries, e)
			}
		}
	}
	if len(entries) == 0 {
		return nil
	}
	m.setAside = true
	s, name, content := m.shard, doubtfulName(m.boot.runNow), spillFrames(m.boot.store, entries)
	if !m.crashOnly() {
		name, m.suspicious = corruptName(m.boot.runNow), true
	}
	if len(m.boot.doubtful) > 0 { // a corrupt frame stays until it is overwritten, and a crash loop must not evict other files
		newest := slices.Max(m.boot.doubtful)
		weaker := IsInterruptedFile(newest) && !IsInterruptedFile(name)
		if last, err := j.readFile(newest, spillBytesMax); err == nil && !weaker && bytes.Equal(last, content) {
			return j.simple(disk.SyncDirectory, ".")
		}
	}
	err := j.replaceFile(".", name, name+segment.NewSuffix, content, true)
	if isFull(err) && s.reserve.give(j) {
		err = j.replaceFile(".", name, name+segment.NewSuffix, content, true)
	}
	if err != nil {
		_ = j.simple(disk.Unlink, name+segment.NewSuffix) // the next attempt overwrites it otherwise
		return fmt.Errorf("engine: replay the journal: %w; nothing is lost, and the next startup tries again: "+
			"do not delete the journal or other files in %s", err, s.volume.options.Directory)
	}
	if IsInterruptedFile(name) {
		s.logger.Info("batches of an interrupted write kept in a file", "entries", len(entries), "file", name)
	} else {
		s.logger.Warn("a torn or corrupt journal or staging frame has intact batches whose log cannot be verified; no log gets them",
			"entries", len(entries), "file", name)
	}
	// Each kind has its own limit, so that power cuts do not displace what corruption has left.
	older := slices.DeleteFunc(slices.Sorted(slices.Values(m.boot.doubtful)), func(other string) bool {
		return other == name || IsInterruptedFile(other) != IsInterruptedFile(name)
	})
	for _, old := range older[:max(0, len(older)+1-doubtfulFilesMax)] {
		if err := j.simple(disk.Unlink, old); err != nil || !IsInterruptedFile(old) {
			s.logger.Warn("removing the oldest file of unverified batches", "file", old, "error", err)
		}
	}
	return nil
}

// A missing log.meta does not prove that a log was deleted: the directory may have been moved,
// or its mount lost. The only proof is LOGID.deleted, which stays until the journal holds no
// entry of the log. Without it the entries are spilled and the log stays offline until its
// directory is back or Remove is called.

// markDeleted notes the logs whose deletion was committed.
func (m *journalReplay) markDeleted() {
	for _, id := range m.boot.deleted {
		m.of(id).deleted = true
	}
}

// missing handles a log without log.meta. It returns nil if the log may be forgotten.
func (g *logReplay) missing(s *shard) error {
	_, known := s.checkpointer.find(g.id)
	if g.deleted || !known && !g.spilled && len(g.entries) == 0 && !g.suspect() {
		g.gone = true
		return nil
	}
	return g.postpone(s, fmt.Errorf("%w: %s/%s is missing and the log was not deleted", ErrUnknownLog, g.id, segment.ManifestName))
}

// postpone returns cause, after which the log's entries are spilled until its manifest is restored or rebuilt.
func (g *logReplay) postpone(s *shard, cause error) error {
	if _, known := s.checkpointer.find(g.id); !known && g.suspect() {
		s.checkpointer.put(segment.CheckpointLog{LogID: g.id, Limit: noLimit}) // to be marked unproven
	}
	return cause
}

// discardSpill removes the spilled journal entries of a log that is being deleted.
func (s *shard) discardSpill(j *job, id LogID) error {
	err := j.simple(disk.Unlink, spillName(id))
	if err == nil {
		err = j.simple(disk.SyncDirectory, ".")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.engine.registry.setUnreplayed(id, nil)
	return nil
}

// A log whose disk does not give it at a start must not keep the others from being served. What the journals have of
// it is put aside then (spill.go), so that they can be used again, and merged when the log is opened: at once, or when
// somebody tries again. Until that has succeeded the log does not open, so nothing comes behind a gap.

// canWait says whether a log that could not be merged may be merged later. What ends the start is the engine's end, a format of the
// future, and a log of which the journal is damaged and no checkpoint can keep note of that.
func (m *journalReplay) canWait(g *logReplay) bool {
	_, known := m.shard.checkpointer.find(g.id)
	return !isClosed(g.failed) && !errors.Is(g.failed, ErrNewerFormat) && (known || !g.suspect())
}

// suspect says whether the journal is damaged where it may have had records of the log.
func (g *logReplay) suspect() bool {
	return g.problem != nil || g.doubt != nil || slices.ContainsFunc(g.entries, func(e replayEntry) bool { return !e.whole })
}

// readSpill returns a merge of the log's spilled entries. It is empty if there is an error.
func (s *shard) readSpill(j *job, id LogID) (*journalReplay, error) {
	b := &boot{engine: s.engine, volume: s.volume, store: s.journal.store, spills: []LogID{id}}
	b.checkpoints = []bootCheckpoint{{shard: s.slot, content: segment.Checkpoint{Store: b.store}}}
	m := &journalReplay{shard: s, boot: b, byID: make(map[LogID]*logReplay)}
	return m, m.readSpills(j)
}

// replayJournalLate merges what a start has put aside of a log, as a start does: what was merged is flushed, then the checkpoint says so, and
// then the file that it came from goes.
func (s *shard) replayJournalLate(j *job, id LogID) error {
	m, err := s.readSpill(j, id)
	if errors.Is(err, fs.ErrNotExist) { // there was nothing whole to put aside: opening says the rest
		s.engine.registry.setUnreplayed(id, nil)
		return nil
	}
	if err != nil {
		return err
	}
	m.sort()
	g := m.of(id)
	if err := g.run(j, s); err != nil {
		return err
	}
	s.opening[id] = true // a second open would copy the same batches to the same place
	err = m.keepTails(j)
	if delete(s.opening, id); err != nil {
		return err
	}
	if err := m.finish(j); err != nil {
		return err
	}
	if err := s.checkpointer.checkpointNow(j); err != nil {
		return err
	}
	if err := m.removeSpills(j); err != nil {
		return err
	}
	s.openedBefore[id] = true
	s.engine.registry.setUnreplayed(id, nil)
	s.logger.Info("log is accessible again: spilled journal entries replayed", "id", id, "shard", s.number)
	return nil
}

// survey is what the merge of the commit journal has seen of a log's directory. Nobody writes there between the
// merge and the log's opening, which so need not read it a second time: of ten thousand logs that is a list
// and a small file each.
type survey struct {
	manifest *segment.Manifest
	bytes    int64 // size of log.meta
	digest   digest
	entries  []disk.Entry
}

// giveSurveys hands what is known to the shards that will open the logs.
func (b *boot) giveSurveys(merged []*logReplay) {
	b.surveys = make([]map[LogID]*survey, len(b.volume.shards))
	for n := range b.surveys {
		b.surveys[n] = make(map[LogID]*survey)
	}
	for _, g := range merged {
		if g.survey != nil {
			shard, _ := b.volume.placement.of(g.id)
			b.surveys[shard][g.id] = g.survey
		}
	}
}

// survey says what opening the log will find, or nil when the merge has changed more than the last segment.
func (r *recovery) survey() *survey {
	l := r.log
	if r.changed || r.dropped || r.missing != nil {
		return nil
	}
	for i := range r.entries {
		if e := &r.entries[i]; e.Name == l.active.name {
			e.Bytes = max(e.Bytes, l.active.prepared)
		}
	}
	return &survey{manifest: r.manifest, bytes: l.meta.bytes, digest: l.meta.digest, entries: r.entries}
}

// takeSurvey returns what is known of a log that is about to be opened, or nil. It is good for one try: a
// second one looks at the disk.
func (s *shard) takeSurvey(id LogID) *survey {
	known := s.surveys[id]
	delete(s.surveys, id)
	return known
}

// lastBlock returns the bytes from the begin of the block that position lies in up to position, if the last walk has read them from
// f; else nil. They are the walker's.
func (w *walker) lastBlock(f *segmentFile, position int64) []byte {
	start := plan.RoundDown(position)
	if view := w.view(start); w.file == f && int64(len(view)) >= position-start {
		return view[:position-start]
	}
	return nil
}
