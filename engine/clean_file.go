package engine

import (
	"errors"
	"fmt"

	"ringlog/engine/compact"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// cleanedFile is the segment that a group of segments becomes. Until the manifest names it, it is a
// file beside the log that nobody knows; a start removes it.
type cleanedFile struct {
	log      *Log
	pass     uint32
	base     int64
	file     disk.File
	isOpen   bool
	made     bool // there is such a file
	index    *segment.Index
	memory   []byte // aligned
	have     int    // bytes of it that are not written
	position int64  // of memory[0] in the file
}

// name is the file's name in the log's directory.
func (w *cleanedFile) name() string { return segment.PassName(w.base, w.pass, segment.LogSuffix) }

func (w *cleanedFile) path() string { return w.log.directory + "/" + w.name() }

// create makes the file, under a name that was never used.
func (w *cleanedFile) create(j *job, l *Log, base int64) error {
	l.cleaning.pass++
	*w = cleanedFile{log: l, base: base, pass: l.cleaning.pass, index: newIndex(base), memory: w.memory}
	file, _, err := j.open(w.path(), disk.Create|disk.Truncate)
	if err != nil {
		return fmt.Errorf("engine: create %s: %w", w.path(), err)
	}
	w.file, w.isOpen, w.made = file, true, true
	return nil
}

// take moves what the copier has ready into memory, and indexes it. Called on the goroutine that
// copies, while nothing is written.
func (w *cleanedFile) take(c *compact.Copier, interval int64) error {
	defer c.Drained()
	return w.add(c.Ready(), interval)
}

// add appends whole batches to memory, and indexes them.
func (w *cleanedFile) add(ready []byte, interval int64) error {
	if need := w.have + len(ready); need > len(w.memory) {
		grown := disk.AlignedBytes(int(plan.PowerOfTwo(int64(max(need, coldBytesMax)))))
		copy(grown, w.memory[:w.have])
		w.memory = grown
	}
	w.have += copy(w.memory[w.have:], ready)
	for rest := ready; len(rest) > 0; {
		batch, behind, err := record.Next(rest)
		if err != nil {
			return fmt.Errorf("engine: compaction of %s produced an invalid batch: %w", w.log.label, err)
		}
		if w.index.Position+int64(len(batch)) > segment.SegmentBytesMax {
			return fmt.Errorf("engine: compacted segment of %s at offset %d: more than %d bytes", w.log.label, w.base, int64(segment.SegmentBytesMax))
		}
		w.index.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
		rest = behind
	}
	return nil
}

// write writes what memory has in whole units.
func (w *cleanedFile) write(p *cleanPass, unit int) error {
	j := p.job
	whole := w.have / unit * unit
	if whole == 0 {
		return nil
	}
	if err := w.extend(j, w.memory[:whole]); err != nil {
		return fmt.Errorf("engine: write %s: %w", w.path(), err)
	}
	copy(w.memory, w.memory[whole:w.have])
	w.have -= whole
	w.position += int64(whole)
	if p.mayNotRepair != nil {
		j.shard.counters.patchWritten.Add(int64(whole))
	} else {
		j.shard.counters.cleanWriteBytes.Add(int64(whole))
		j.shard.cleaner.charge(int64(whole))
	}
	return nil
}

// extend takes the space of data only now, because it is unknown how much of a segment survives.
func (w *cleanedFile) extend(j *job, data []byte) error {
	s, bytes := j.shard, int64(len(data))
	if err := s.space.borrow(j, bytes); err != nil {
		return err
	}
	defer s.space.give(bytes)
	if bytes > plan.PieceBytes { // file systems run writes that extend a file one at a time
		if err := j.do(&disk.Operation{Kind: disk.Preallocate, File: w.file, Offset: w.position, Length: bytes}); err != nil {
			return err
		}
	}
	return j.writeCopy(w.file, data, w.position)
}

// finish writes the rest, flushes the file and closes it, and writes its index.
func (w *cleanedFile) finish(p *cleanPass) error {
	j := p.job
	if padded := int(plan.RoundUp(int64(w.have))); padded > w.have {
		if padded > len(w.memory) {
			panic("engine: memory of a compaction is no whole blocks")
		}
		clear(w.memory[w.have:padded])
		w.have = padded
	}
	if err := w.write(p, plan.BlockBytes); err != nil {
		return err
	}
	if !j.shard.faults.swapUnflushed.on() {
		if err := j.flush(w.file); err != nil {
			return fmt.Errorf("engine: flush %s: %w", w.path(), err)
		}
	}
	w.isOpen = false
	if err := j.close(w.file); err != nil {
		return fmt.Errorf("engine: close %s: %w", w.path(), err)
	}
	of := segmentFile{Summary: segment.Summary{BaseOffset: w.base, Pass: w.pass}}
	index, timeIndex := w.index.Encode()
	if err := w.log.writeIndexIfRoom(j, &of, index, timeIndex); err != nil {
		return err
	}
	return w.log.syncDirectory(j)
}

// discard removes the file: nothing refers to it, nor will.
func (w *cleanedFile) discard(j *job) {
	var err error
	if w.isOpen {
		err = j.close(w.file)
		w.isOpen = false
	}
	if err == nil && w.made {
		of := segmentFile{Summary: segment.Summary{BaseOffset: w.base, Pass: w.pass}}
		err = errors.Join(w.log.unlink(j, w.name()), w.log.removeIndexFiles(j, &of))
	}
	if err != nil && !isClosed(err) {
		j.shard.logger.Warn("cannot remove the file of an aborted compaction; it is removed at the next startup", "path", w.path(), "error", err)
	}
}

// summary describes the segment in place of its sources.
func (w *cleanedFile) summary(sources []*segmentFile, horizon int64) segment.Summary {
	x := w.index
	s := segment.Summary{
		BaseOffset: w.base, Sealed: true, Bytes: x.Position, NextOffset: x.NextOffset,
		MaxTimestamp: x.MaxTimestamp, MaxTimestampOffset: x.MaxTimestampOffset,
		CreatedMillis: sources[0].CreatedMillis, Pass: w.pass, HorizonMillis: horizon,
	}
	for _, f := range sources {
		s.CreatedMillis, s.AppendedMillis = min(s.CreatedMillis, f.CreatedMillis, f.AppendedMillis), max(s.AppendedMillis, f.AppendedMillis)
	}
	return s
}
