package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/internal/base/badblocks"
)

// Bounds of what is read before any log: a million logs each.
const (
	checkpointBytesMax = 128 << 20
	placementBytesMax  = 64 << 20
)

// boot is what is done once for each disk, on its first shard, before any shard takes
// a log: the shards of the last run may have been others.
type boot struct {
	engine      *Engine
	volume      *volume
	checkpoints []bootCheckpoint // that were found, in order of their shards
	logs        []LogID          // whose directories are there, in order
	deleted     []LogID          // whose directories are to be removed
	moves       []segment.MoveName
	merged      []segment.CheckpointLog
	rings       []int         // shards whose journals were found, in order
	stages      []int         // shards whose staging files were found
	spills      []LogID       // logs with entries that were put aside
	reserves    map[int]int64 // bytes of those that were found, by their shards
	stored      []storedCheckpoint
	doubtful    []string
	accepting   bool // AcceptEndsName was found
	zeroed      bool // badblocks.MarkName was found

	incompleteRings []int // shards whose journals were found, but count as missing

	unreplayed []LogID // logs whose journal entries could not be replayed
	phases     phases
	recovered  Recovered

	// What the journals of this run begin with.
	store    [16]byte
	runNow   uint64
	sequence uint64

	shares  [][]segment.CheckpointLog // what each shard begins with
	surveys []map[LogID]*survey       // the same
}

// bootCheckpoint is one checkpoint of the last run.
type bootCheckpoint struct {
	shard   int
	content segment.Checkpoint // empty when it is damaged
	damaged bool
}

// storedCheckpoint is the checkpoint of a shard as this start wrote it.
type storedCheckpoint struct {
	file  pair
	bytes int64
	more  bool // it has entries that the next one of the shard has not
}

// hasCheckpoint says whether the last run left a checkpoint of the shard.
func (b *boot) hasCheckpoint(shard int) bool {
	return slices.ContainsFunc(b.checkpoints, func(c bootCheckpoint) bool { return c.shard == shard })
}

// run does everything in order. It can be begun again at any point.
func (b *boot) run(j *job) error {
	if err := b.list(j); err != nil {
		return err
	}
	b.phases.end("names")
	for i := range b.checkpoints {
		if err := b.read(j, &b.checkpoints[i]); err != nil {
			return err
		}
	}
	b.mergeCheckpoints()
	if err := b.acceptEnds(j); err != nil {
		return err
	}
	m := journalReplay{shard: j.shard, boot: b}
	if err := m.run(j); err != nil {
		return err
	}
	if err := b.place(j); err != nil {
		return err
	}
	if err := b.distribute(j, &m); err != nil {
		return err
	}
	b.volume.unproven.Store(slices.ContainsFunc(b.merged, func(l segment.CheckpointLog) bool { return l.Unproven }))
	b.giveSurveys(m.logs)
	if err := m.removeSpills(j); err != nil {
		return err
	}
	if err := b.reportZeroed(j); err != nil {
		return err
	}
	if err := b.removeGone(j); err != nil {
		return err
	}
	for _, id := range b.deleted {
		j.shard.checkpointer.remove(j.shard, id, 0)
	}
	for _, g := range m.logs {
		if g.failed != nil {
			b.unreplayed = append(b.unreplayed, g.id)
			b.engine.registry.setUnreplayed(g.id, g.failed)
			j.shard.logger.Error("cannot replay the journal into a log: its entries are spilled and the log is offline until its files are accessible",
				"id", g.id, "file", spillName(g.id), "error", g.failed)
		}
	}
	return nil
}

// list sorts what the data directory holds.
func (b *boot) list(j *job) error {
	b.reserves, b.volume.namesDurable = make(map[int]int64), false
	j.one = disk.Operation{Kind: disk.ReadDirectory, Path: "."}
	if err := j.do(&j.one); err != nil {
		return fmt.Errorf("engine: list the data directory: %w", err)
	}
	for _, entry := range j.one.Entries {
		if !entry.Directory {
			b.listFile(entry)
			continue
		}
		if name, ok := strings.CutSuffix(entry.Name, deletedSuffix); ok {
			if id, ok := parseLogID(name); ok {
				b.deleted = append(b.deleted, id)
			}
			continue
		}
		if id, ok := parseLogID(entry.Name); ok {
			b.logs = append(b.logs, id)
		} else if name, ok := segment.ParseMoveName(entry.Name); ok {
			b.moves = append(b.moves, name)
		}
	}
	slices.SortFunc(b.checkpoints, func(a, b bootCheckpoint) int { return a.shard - b.shard })
	if err := b.syncNames(j); err != nil {
		return fmt.Errorf("engine: sync the data directory: %w", err)
	}
	slices.Sort(b.rings)
	j.shard.reserve.bytes = b.reserves[j.shard.slot] // it may be needed now
	return nil
}

// syncNames makes the names that are found durable: after a kill they may be in
// memory only. One operation does it for the directories of all logs.
func (b *boot) syncNames(j *job) error {
	if j.shard.faults.trustNames.on() {
		b.volume.namesDurable = true
		return nil
	}
	if j.shard.options.SyncEachFile {
		if err := b.syncJournals(j); err != nil {
			return err
		}
	}
	if len(b.checkpoints) == 0 || j.shard.options.SyncEachFile {
		return j.simple(disk.SyncDirectory, ".") // each log does it for itself
	}
	err := j.syncPath(disk.SyncFilesystem, segment.CheckpointName(b.checkpoints[0].shard), 0)
	b.volume.namesDurable = err == nil
	return err
}

// syncJournals makes what the replay will read durable. Otherwise a power cut could tear a replayed write, and also lose
// the entry that would repeat it.
func (b *boot) syncJournals(j *job) error {
	var names []string
	for _, n := range b.rings {
		names = append(names, segment.JournalName(n))
	}
	for _, n := range b.stages {
		names = append(names, segment.StageName(n))
	}
	for _, name := range names {
		if err := j.syncPath(disk.Flush, name, 0); err != nil {
			return err
		}
	}
	return nil
}

func (b *boot) listFile(entry disk.Entry) {
	b.accepting = b.accepting || entry.Name == AcceptEndsName
	b.zeroed = b.zeroed || entry.Name == badblocks.MarkName
	if isDoubtful(entry.Name) {
		b.doubtful = append(b.doubtful, entry.Name)
	}
	if id, ok := isSpill(entry.Name); ok {
		b.spills = append(b.spills, id)
	}
	switch shard, kind, ok := segment.ParseShardName(entry.Name); {
	case !ok:
	case kind == segment.CheckpointKind:
		b.checkpoints = append(b.checkpoints, bootCheckpoint{shard: shard})
	case kind == segment.JournalKind:
		b.rings = append(b.rings, shard)
	case kind == segment.StageKind:
		b.stages = append(b.stages, shard)
	case kind == segment.ReserveKind:
		b.reserves[shard] = entry.Bytes
	}
}

// read reads a checkpoint. A damaged one is as good as none, but for the proof
// of how much was durable; a newer one is refused.
func (b *boot) read(j *job, c *bootCheckpoint) error {
	name := segment.CheckpointName(c.shard)
	content, err := j.readFile(name, checkpointBytesMax)
	var p *segment.Checkpoint
	if err == nil {
		p, err = segment.DecodeCheckpoint(content)
	}
	switch {
	case err == nil:
		c.content = *p
		return nil
	case errors.Is(err, ErrCorrupt):
		j.shard.logger.Error("the recovery checkpoint is damaged: every log of its shard is scanned without it", "file", name, "error", err)
		c.damaged = true
		return nil
	}
	return explainUnreadable(err)
}

// mergeCheckpoints takes the last word of all checkpoints on each log. A log that was moved, or whose
// shard is gone, may be in several.
func (b *boot) mergeCheckpoints() {
	var all []*segment.Checkpoint
	for i := range b.checkpoints {
		c := &b.checkpoints[i].content
		all = append(all, c)
		if slices.ContainsFunc(c.Logs, func(l segment.CheckpointLog) bool { return l.Recent != nil }) {
			b.engine.EnableEpochCheckpoints()
		}
	}
	b.merged = segment.MergeCheckpoints(all)
}

// place reads the placement table and gives a shard to every log that it does not
// know, or knows on a shard that is gone.
func (b *boot) place(j *job) error {
	p := &b.volume.placement
	if len(b.volume.shards) == 1 {
		return nil
	}
	stored, err := b.readPlacement(j)
	if err != nil {
		return err
	}
	if !p.restore(b.logs, stored) {
		p.durable = p.mu.version
		return nil
	}
	if err := p.save(j); err != nil {
		if isClosed(err) {
			return err
		}
		j.shard.logger.Error("cannot write the placement table: logs may change shards at the next startup", "error", err)
	}
	return nil
}

// readPlacement reads the table of the last run. Without one nothing is lost: the logs are
// dealt anew.
func (b *boot) readPlacement(j *job) (map[LogID]int, error) {
	content, err := j.readFile(segment.PlacementName, placementBytesMax)
	file := &b.volume.placement.file
	file.there, file.bytes = err == nil, int64(len(content))
	if errors.Is(err, fs.ErrNotExist) {
		if len(b.logs) > 0 && !b.volume.placement.byLoad {
			j.shard.logger.Warn("no placement table: reassigning logs to shards", "logs", len(b.logs))
		}
		return nil, nil
	}
	var table *segment.Placement
	if err == nil {
		table, err = segment.DecodePlacement(content)
	}
	switch {
	case err == nil:
	case isClosed(err) || errors.Is(err, ErrNewerFormat):
		return nil, err
	default: // damaged, or the disk does not give it
		j.shard.logger.Warn("cannot read the placement table: reassigning logs to shards", "logs", len(b.logs), "error", err)
		return nil, nil
	}
	stored := make(map[LogID]int, len(table.Logs))
	for _, placed := range table.Logs {
		stored[placed.LogID] = placed.Shard
	}
	return stored, nil
}

// distribute gives each shard what the checkpoints and journals say of its logs, and
// writes that down with the run that begins now: from then on no frame in a ring
// counts (rule 5), and those of shards that are gone may go.
func (b *boot) distribute(j *job, m *journalReplay) error {
	b.shares = make([][]segment.CheckpointLog, len(b.volume.shards))
	for _, entry := range b.merged {
		shard, known := b.volume.placement.of(entry.LogID)
		if !known && (entry.Durable > 0 || entry.Limit > 0) && len(b.volume.shards) > 1 {
			b.volume.placement.put(entry.LogID, shard) // its directory is gone: who asks for it comes to where that is known (Log.missed)
		}
		b.shares[shard] = append(b.shares[shard], entry)
	}
	// An unreliable checkpoint is the evidence that entries of the others may be outdated, so it must outlive them.
	copies, unreliable := m.copies(), m.unreliableCheckpoints()
	var first, last []int
	for n := range b.shares {
		if unreliable[n] {
			last = append(last, n)
		} else {
			first = append(first, n)
		}
	}
	b.stored = make([]storedCheckpoint, len(b.shares))
	if err := b.replaceCheckpoints(j, first, copies); err != nil {
		return err
	}
	return b.replaceCheckpoints(j, last, copies)
}

// replaceCheckpoints durably writes the shares and copies of some shards.
func (b *boot) replaceCheckpoints(j *job, shards []int, copies [][]segment.CheckpointLog) error {
	if len(shards) == 0 {
		return nil
	}
	for _, n := range shards {
		logs := slices.Concat(b.shares[n], copies[n])
		p := segment.Checkpoint{Store: b.store, Run: b.runNow, From: b.sequence, Flushed: b.sequence - 1, Logs: logs}
		name := segment.CheckpointName(n)
		content := p.Encode()
		file := pair{directory: ".", name: name, there: b.hasCheckpoint(n)}
		err := j.shard.reserve.replace(j, &file, content)
		for isFull(err) && b.releaseReserve(j) {
			err = file.replace(j, content)
		}
		if isFull(err) {
			return fmt.Errorf("engine: write %s: the disk is full: free %d bytes in the data directory: %w", name, roundUp(int64(len(content))), err)
		}
		if err != nil {
			return fmt.Errorf("engine: write %s: %w", name, err)
		}
		b.stored[n] = storedCheckpoint{file: file, bytes: int64(len(content)), more: len(copies[n]) > 0}
	}
	if err := j.simple(disk.SyncDirectory, "."); err != nil {
		return fmt.Errorf("engine: sync the data directory: %w", err)
	}
	for _, n := range shards {
		b.stored[n].file.synced(nil)
	}
	return nil
}

// releaseReserve removes the reserve of one other shard, which recreates it when there is space.
func (b *boot) releaseReserve(j *job) bool {
	for _, n := range slices.Sorted(maps.Keys(b.reserves)) {
		if n != j.shard.slot && j.simple(disk.Unlink, segment.ReserveName(n)) == nil {
			delete(b.reserves, n)
			return true
		}
	}
	return false
}

// removeGone removes the files of shards that there are no more, staging files, and rings that
// nobody asked for. REQUIRES: distribute.
func (b *boot) removeGone(j *job) error {
	var names []string
	for _, n := range b.stages {
		names = append(names, segment.StageName(n))
	}
	// Durably before its journal: without that, a gap in a staging file looks like lost records.
	if err := b.removeFiles(j, names); err != nil {
		return err
	}
	names = names[:0]
	for _, n := range b.rings {
		if n >= len(b.shares) || b.engine.options.JournalBytes == 0 {
			names = append(names, segment.JournalName(n))
		}
	}
	// Durably before its checkpoint: without that, all that lies in a ring counts, and what was overwritten in it looks like damage.
	if err := b.removeFiles(j, names); err != nil {
		return err
	}
	names = names[:0]
	for i := range b.checkpoints {
		if n := b.checkpoints[i].shard; n >= len(b.shares) {
			names = append(names, segment.CheckpointName(n))
		}
	}
	for n := range b.reserves {
		if n >= len(b.shares) {
			names = append(names, segment.ReserveName(n))
		}
	}
	return b.removeFiles(j, names)
}

// removeFiles removes files of the data directory, durably.
func (b *boot) removeFiles(j *job, names []string) error {
	slices.Sort(names)
	for _, name := range names {
		if err := j.simple(disk.Unlink, name); err != nil {
			return fmt.Errorf("engine: remove %s: %w", name, err)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return j.simple(disk.SyncDirectory, ".")
}
