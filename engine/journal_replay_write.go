package engine

import (
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/record"
)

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
