package tier

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// NoScan as the read-ahead of Read says that no read of the following offsets is expected.
const NoScan = -1

// Read returns batches from offset on, up to bytesMax but at least one, and starts downloading the next ahead blocks.
// It does not block: it returns ErrPending until the data is cached. The caller releases the chunk.
func (t *Tier) Read(log meta.RemoteLog, offset int64, bytesMax, ahead int) (Chunk, error) {
	segments, err := t.catalogue(log)
	if err != nil {
		return Chunk{}, err
	}
	if segments = segments.from(offset); len(segments) == 0 {
		return Chunk{}, fmt.Errorf("%w: offset %d is in neither tier", engine.ErrUnreadable, offset)
	}
	s, key := segments[0], t.segmentKey(log, segments[0])
	x, err := t.index(key, s)
	if err != nil {
		return Chunk{}, err
	}
	b, scanEnd := x.from(offset)[0], s.Bytes
	if ahead == NoScan {
		scanEnd = 0
	}
	memory, err := t.block(key, b, scanEnd)
	t.readAhead(log, segments, b.Next, ahead+1-b.weight())
	if err != nil {
		return Chunk{}, err
	}
	chunk, data := Chunk{memory: memory, weak: memory.Weak(), key: key, block: b}, memory.Bytes()[:b.Bytes]
	chunk.Batches, chunk.Next = cut(data, offset, s.Next, bytesMax)
	chunk.skipped = cap(data) - cap(chunk.Batches)
	for _, a := range x.aborted {
		if a.Last >= offset && a.First < chunk.Next {
			chunk.Aborted = append(chunk.Aborted, a)
		}
	}
	return chunk, nil
}

// Copy returns the first batches that overlap the offsets [from, to), in memory of their own. It waits for the store.
func (t *Tier) Copy(ctx context.Context, log meta.RemoteLog, from, to int64) ([]byte, error) {
	chunk, err := await(ctx, t, func() (Chunk, error) { return t.Read(log, from, blockBytes, NoScan) })
	if err != nil {
		return nil, err
	}
	defer chunk.Release()
	overlapping, _ := cut(chunk.Batches, from, to, len(chunk.Batches))
	return slices.Clone(overlapping), nil
}

// Damaged downloads the offsets [from, to), and returns those of the blocks and objects that are corrupt or missing.
func (t *Tier) Damaged(ctx context.Context, log meta.RemoteLog, from, to int64) (damaged []engine.OffsetRange, err error) {
	note := func(base, next int64, err error) error {
		if !isDamage(err) {
			return err
		}
		damaged = append(damaged, engine.OffsetRange{From: base, To: next})
		return nil
	}
	segments, err := t.awaitCatalogue(ctx, log)
	if err != nil {
		err = note(from, to, err)
		return damaged, err
	}
	for _, s := range segments.from(from) {
		if s.Base >= to {
			break
		}
		key := t.segmentKey(log, s)
		x, err := await(ctx, t, func() (index, error) { return t.index(key, s) })
		if err != nil {
			if err := note(s.Base, s.Next, err); err != nil {
				return nil, err
			}
			continue
		}
		for _, b := range x.from(from) {
			if b.Base >= to {
				break
			}
			if memory, err := t.awaitBlock(ctx, key, b); err == nil {
				memory.Release()
			} else if err := note(b.Base, b.Next, err); err != nil {
				return nil, err
			}
		}
	}
	return damaged, nil
}

// IsDamage reports whether an error says that the store has lost or corrupted an object.
func IsDamage(err error) bool { return isDamage(err) }

// readAhead starts downloads. Their errors surface when a reader gets there.
func (t *Tier) readAhead(log meta.RemoteLog, segments catalogue, offset int64, count int) {
	for segments = segments.from(offset); count > 0 && len(segments) > 0; segments = segments[1:] {
		key := t.segmentKey(log, segments[0])
		x, err := t.index(key, segments[0])
		if err != nil {
			count -= int(segments[0].Bytes/blockBytes) + 1
			continue
		}
		for _, b := range x.from(offset) {
			if count -= b.weight(); count < 0 {
				return
			}
			_, _ = t.requestBlock(key, b, segments[0].Bytes) // reported by loadEnded
		}
	}
}

// weight is the number of ordinary blocks that b counts for in read-ahead.
func (b block) weight() int { return int(max(b.memoryBytes()/blockBytes, 1)) }

// batches iterates over a verified block.
func batches(data []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for rest := record.Batch(data); len(rest) > 0 && yield(rest[:rest.SizeBytes()]); {
			rest = rest[rest.SizeBytes():]
		}
	}
}

// cut returns the batches of a block that overlap [from, to) and fit bytesMax, at least one, and the offset after them.
func cut(data []byte, from, to int64, bytesMax int) (result []byte, next int64) {
	skipped, taken := 0, 0
	for batch := range batches(data) {
		if batch.LastOffset() < from {
			skipped += len(batch)
			continue
		}
		if taken > 0 && (batch.BaseOffset() >= to || taken+len(batch) > bytesMax) {
			break
		}
		taken, next = taken+len(batch), batch.LastOffset()+1
	}
	return data[skipped : skipped+taken], next
}

// Search describes a lookup by timestamp among the remote records below offset End.
type Search struct {
	End int64
	// LatestFirst visits segments and blocks by descending largest timestamp instead of by offset.
	LatestFirst bool
	// Wanted reports whether a range with this first offset and largest timestamp can improve the result.
	Wanted func(first, maxTimestamp int64) bool
	Visit  func(record.Batch) error
}

// Search visits the wanted batches and downloads only their blocks.
func (t *Tier) Search(ctx context.Context, log meta.RemoteLog, search Search) error {
	segments, err := t.awaitCatalogue(ctx, log)
	if err != nil {
		return err
	}
	if segments = segments.from(log.Start); search.LatestFirst {
		segments = slices.SortedStableFunc(slices.Values(segments), func(a, b segment) int { return cmp.Compare(b.MaxTimestamp, a.MaxTimestamp) })
	}
	for _, s := range segments {
		if s.Base < search.End && search.Wanted(s.Base, s.MaxTimestamp) {
			if err := t.searchSegment(ctx, log, s, search); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Tier) searchSegment(ctx context.Context, log meta.RemoteLog, s segment, search Search) error {
	key := t.segmentKey(log, s)
	x, err := await(ctx, t, func() (index, error) { return t.index(key, s) })
	if err != nil {
		return err
	}
	blocks := x.from(log.Start)
	if search.LatestFirst {
		blocks = slices.SortedStableFunc(slices.Values(blocks), func(a, b block) int { return cmp.Compare(b.MaxTimestamp, a.MaxTimestamp) })
	}
	for _, b := range blocks {
		if !search.Wanted(b.Base, b.MaxTimestamp) {
			continue
		}
		memory, err := t.awaitBlock(ctx, key, b)
		if err != nil {
			return err
		}
		for batch := range batches(memory.Bytes()[:b.Bytes]) {
			if err == nil && batch.LastOffset() >= log.Start && batch.BaseOffset() < min(s.Next, search.End) && search.Wanted(batch.BaseOffset(), batch.MaxTimestamp()) {
				err = search.Visit(batch)
			}
		}
		if memory.Release(); err != nil {
			return err
		}
	}
	return nil
}

// Segments describes the remote segments that begin below offset end. It returns none until the catalogue is cached.
func (t *Tier) Segments(log meta.RemoteLog, end int64) (list []engine.SegmentStatus) {
	segments, _ := t.catalogue(log)
	for _, s := range segments.from(log.Start) {
		if s.Base < end {
			list = append(list, engine.SegmentStatus{BaseOffset: s.Base, NextOffset: s.Next, Bytes: s.Bytes,
				MaxTimestamp: s.MaxTimestamp, CreatedMillis: s.CreatedMillis, AppendedMillis: s.AppendedMillis})
		}
	}
	return list
}

// State returns the leader epochs and producer state at offset. They are empty unless a segment ends there.
func (t *Tier) State(ctx context.Context, log meta.RemoteLog, offset int64) (engine.Reset, error) {
	segments, err := t.awaitCatalogue(ctx, log)
	if segments = segments.from(offset - 1); len(segments) == 0 || segments[0].Next != offset {
		return engine.Reset{Offset: offset}, err
	}
	return t.downloadState(ctx, t.segmentKey(log, segments[0]), segments[0])
}
