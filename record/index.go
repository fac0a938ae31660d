package record

import (
	"encoding/binary"
	"slices"
)

// Index locates the records of a batch, so that an [Excerpt] of a few costs no more than their bytes. It is immutable.
type Index struct {
	// plain is the batch without compression. Its length and checksum may be those of the original.
	plain Batch
	// Record i has the offset delta deltas[i], and is plain[bounds[i]:bounds[i+1]].
	deltas, bounds []int32
	heldBytes      int
}

// NewIndex checks a batch and all its records. A compressed one may grow to limit bytes. The index refers to the bytes
// of any other.
func NewIndex(batch Batch, limit int64) (*Index, error) {
	if err := batch.Check(); err != nil {
		return nil, err
	}
	x := &Index{plain: batch, bounds: []int32{HeaderBytes}}
	if codec := batch.Codec(); codec != CodecNone {
		payload, err := Decompress(nil, codec, batch.Payload(), limit)
		if err != nil {
			return nil, err
		}
		x.plain = slices.Concat(batch[:HeaderBytes], payload)
		x.plain.setAttributes(batch.attributes() &^ codecMask)
		x.heldBytes = cap(x.plain)
	}
	var reader Reader
	defer reader.Close()
	for reader.Reset(x.plain); reader.Next(); {
		x.deltas = append(x.deltas, reader.Record().OffsetDelta)
		x.bounds = append(x.bounds, HeaderBytes+reader.Position().bytes)
	}
	if err := reader.Err(); err != nil {
		return nil, err
	}
	if !slices.IsSorted(x.deltas) {
		return nil, ErrInvalidRecord
	}
	x.heldBytes += 4 * (cap(x.deltas) + cap(x.bounds))
	return x, nil
}

// HeldBytes returns the memory of the index.
func (x *Index) HeldBytes() int { return x.heldBytes }

// search returns the index of the first record at or after offset.
func (x *Index) search(offset int64) int {
	i, _ := slices.BinarySearchFunc(x.deltas, offset-x.plain.BaseOffset(), func(delta int32, want int64) int {
		return int(max(min(int64(delta)-want, 1), -1))
	})
	return i
}

// Excerpt builds an uncompressed batch from some records of an indexed one. Like a batch after compaction, it keeps
// the original's range of offsets.
type Excerpt struct {
	index   *Index
	batch   Batch
	records int
}

// Excerpt begins an excerpt without records.
func (x *Index) Excerpt() Excerpt { return Excerpt{index: x} }

// Add adds the records from offset first to last, which must follow those that were added before.
func (e *Excerpt) Add(first, last int64) {
	x := e.index
	from, to := x.search(first), x.search(last+1)
	if from >= to {
		return
	}
	records := x.plain[x.bounds[from]:x.bounds[to]]
	if e.batch == nil {
		e.batch = slices.Concat(x.plain[:HeaderBytes], records)
	} else {
		e.batch = append(e.batch, records...)
	}
	e.records += to - from
}

// Batch returns the excerpt, or nil if it has no records.
func (e *Excerpt) Batch() Batch {
	if e.batch != nil {
		binary.BigEndian.PutUint32(e.batch[lengthAt:], uint32(len(e.batch)-PrefixBytes))
		binary.BigEndian.PutUint32(e.batch[recordCountAt:], uint32(e.records))
		e.batch.UpdateCRC()
	}
	return e.batch
}
