package engine

import (
	"errors"
	"fmt"
	"sync"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/record"
)

const (
	// A walk begins with a small read: of ten thousand logs most have little behind
	// their checkpoint, and what follows is reserved space. Each further read is larger.
	walkBytesFirst = 16 << 10
	walkBytesLarge = 1 << 20
	// walkBytesLeast is the least memory that a walker takes, so that the next one can use it.
	walkBytesLeast = 256 << 10
	// walkBytesMax bounds the memory for one batch while a file is walked; a length
	// above it is damage, whatever else the header says.
	walkBytesMax = 256 << 20
)

// walker reads the batches of a segment file in order, by large reads into
// memory of its own, from the heap. Recovery, replay and the rebuilding of indexes use it.
type walker struct {
	data []byte       // aligned
	at   int64        // file position of data[0]
	have int          // bytes of data that were read
	next int64        // how much to read next
	full int64        // up to where there are batches, as far as somebody knows: so much is read at once
	file *segmentFile // that data was read from
}

// walkMemory is what walkers have done with. A start walks through thousands of logs, and
// new memory for each costs more than reading them (measured at 10,000: a fifth of the
// shard's time were page faults). The collector takes what nobody uses.
var walkMemory sync.Pool

// takeWalkMemory returns aligned memory of at least size bytes, with any content.
func takeWalkMemory(size int64) []byte {
	if spare, ok := walkMemory.Get().(*[]byte); ok && int64(len(*spare)) >= size {
		return *spare
	}
	return disk.AlignedBytes(int(plan.PowerOfTwo(max(size, walkBytesLeast))))
}

// giveWalkMemory takes it back. REQUIRES: nothing is in flight to or from it, so not after an error.
func giveWalkMemory(data []byte) {
	if len(data) >= walkBytesLeast && len(data) <= walkBytesLarge {
		walkMemory.Put(&data)
	}
}

// release gives the memory back for others. REQUIRES: no read is in flight, and nothing refers to batches that were visited.
func (w *walker) release() {
	giveWalkMemory(w.data)
	w.data, w.have, w.file = nil, 0, nil
}

// blockAt returns the whole block of f at position start, if the last walk has read it; else nil. It is the walker's.
func (w *walker) blockAt(f *segmentFile, start int64) []byte {
	if view := w.view(start); w.file == f && len(view) >= plan.BlockBytes {
		return view[:plan.BlockBytes]
	}
	return nil
}

// visitor takes one batch whose checksum holds; it returns false to end the walk
// before it.
type visitor func(batch record.Batch, position int64) bool

// walk visits the batches from position on, none of which may end above limit,
// and returns the position behind the last one visited, and why it ended there: nil when
// visit said so or the limit was reached, a *record.CorruptError or ErrShort for bytes
// that are no batch. err is a failure to read, or errOvertaken.
func (w *walker) walk(j *job, f *segmentFile, position, limit int64, visit visitor) (end int64, reason, err error) {
	end = position
	err = j.within(f.log.viewOf(f), func() (err error) {
		end, reason, err = w.walkInView(j, f, position, limit, visit)
		return err
	})
	return end, reason, err
}

func (w *walker) walkInView(j *job, f *segmentFile, position, limit int64, visit visitor) (end int64, reason, err error) {
	if err := j.shard.files.openReadable(j, f); err != nil {
		return position, nil, err
	}
	w.have, w.next, w.file = 0, walkBytesFirst, f
	limit = min(limit, f.prepared)
	start := position
	defer j.releaseStep()
	for position < limit {
		if walked := plan.RoundDown(position - start); walked > walkBytesLarge { // so a walk reads at most twice what it needs
			w.next = max(min(j.claimStep(), walked), walkBytesLarge)
		}
		if err := w.fill(j, f, position, record.HeaderBytes, limit); err != nil {
			return position, nil, err
		}
		view := w.view(position)
		if len(view) < record.HeaderBytes {
			return position, record.ErrShort, nil
		}
		size := int64(record.Batch(view).SizeBytes())
		if _, _, err := record.Next(view); err != nil && !errors.Is(err, record.ErrShort) {
			return position, err, nil
		}
		if size > walkBytesMax || position+size > limit {
			return position, record.ErrShort, nil
		}
		if err := w.fill(j, f, position, int(size), limit); err != nil {
			return position, nil, err
		}
		batch, _, reason := record.Next(w.view(position))
		if reason == nil {
			reason = batch.Check()
		}
		if reason != nil {
			return position, reason, nil
		}
		if !visit(batch, position) {
			return position, nil, nil
		}
		position += size
	}
	return position, nil, nil
}

// view is what was read from position on.
func (w *walker) view(position int64) []byte {
	if position < w.at || position >= w.at+int64(w.have) {
		return nil
	}
	return w.data[position-w.at : w.have]
}

// fill makes sure that size bytes from position on are there, as far as the file has them.
func (w *walker) fill(j *job, f *segmentFile, position int64, size int, limit int64) error {
	if len(w.view(position)) >= size {
		return nil
	}
	start := plan.RoundDown(position)
	need := plan.RoundUp(position + int64(size) - start)
	known := min(plan.RoundUp(w.full)-start, walkBytesLarge)
	want := min(max(need, w.next, known), plan.RoundUp(limit)-start)
	w.next = min(w.next*4, walkBytesLarge)
	kept := w.view(start) // what was read already is not read again
	kept = kept[:plan.RoundDown(max(min(int64(len(kept)), want), 0))]
	if int64(len(w.data)) < want {
		larger := takeWalkMemory(want)
		copy(larger, kept)
		giveWalkMemory(w.data)
		w.data = larger
	} else {
		copy(w.data, kept)
	}
	w.at, w.have = start, 0
	n, err := j.readAvailable(f.file, w.data[len(kept):want], start+int64(len(kept)))
	if err != nil {
		return fmt.Errorf("engine: read %s: %w", f.path(), err)
	}
	w.have = len(kept) + n
	return nil
}
