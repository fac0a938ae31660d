package engine

import (
	"slices"

	"ringlog/record"
)

// Compaction keeps a segment's offsets contiguous with fillers: empty batches, and batches
// stretched past their last record. Several clients crash on the former and step through the
// latter one offset per fetch, so reads with SkipRemoved leave both out.

// mayHaveFillers reports, from batch headers alone, whether p needs dropFillers.
func (p *ReadPart) mayHaveFillers() bool {
	if !p.read.SkipRemoved {
		return false
	}
	for _, rest := range p.Batches {
		for ; len(rest) > 0; rest = rest[record.Batch(rest).SizeBytes():] {
			if batch := record.Batch(rest); batch.RecordCount() == 0 || mayEndBefore(batch, p.Offset) || p.mayHideEnd(batch) {
				return true
			}
		}
	}
	return false
}

// mayEndBefore reports whether the batch has so few records that all could precede offset.
func mayEndBefore(batch record.Batch, offset int64) bool {
	return batch.BaseOffset()+int64(batch.RecordCount()) <= offset
}

// fillSurviving is fillPart that, with SkipRemoved, reads on until it has a surviving record.
func (w *coldWorker) fillSurviving(p *ReadPart) (fromDisk bool) {
	c := &w.read.state.cold
	before, requested := *c, p.Offset
	defer func() { p.Offset = requested }()
	for {
		fromDisk = w.fillPart(p) || fromDisk
		if w.job.abandoned || p.Err != nil || !p.mayHaveFillers() {
			return fromDisk
		}
		next, epoch := p.dropFillers(w.firstEndsBefore(p))
		found := p.Bytes > 0
		if found && !w.job.abandoned {
			if end, complete := w.trimLast(p); complete && end < next && next >= p.Log.Frontiers().Stable {
				p.addEndMarker(next-1, epoch)
			}
		}
		c.left, c.empty = before.left, before.empty
		if p.took(&c.left, &c.empty); found || w.job.abandoned || !w.job.shard.owns(p.Log) {
			return fromDisk
		}
		p.Offset, c.held = next, before.held
		if readable, err := p.readable(); !readable && err == nil {
			p.addEndMarker(next-1, epoch)
			return fromDisk
		}
	}
}

// firstEndsBefore reports whether all records of p's first batch precede p.Offset. A batch that
// cannot be decoded is left to the client.
func (w *coldWorker) firstEndsBefore(p *ReadPart) bool {
	batch, _, err := record.Next(p.Batches[0])
	if err != nil || batch.RecordCount() == 0 || !mayEndBefore(batch, p.Offset) {
		return false
	}
	last, err := w.lastRecord(batch)
	return err == nil && last < p.Offset
}

// lastRecord returns the offset of the last record of a batch that has some.
func (w *coldWorker) lastRecord(batch record.Batch) (int64, error) {
	var last int64
	err := w.job.offload(func() error {
		var r record.Reader
		r.Skim(batch)
		defer r.Close()
		for r.Next() {
			last = r.Record().Offset
		}
		return r.Err()
	})
	if err != nil {
		return 0, err
	}
	return last, nil
}

// trimBytesMax bounds the copies that trimLast makes for one read. They cannot be given back while a response waits.
const trimBytesMax = 1 << 20

// mayHideEnd reports whether the batch covers the last readable offset and may have no record there.
func (p *ReadPart) mayHideEnd(batch record.Batch) bool {
	return mayEndBefore(batch, batch.LastOffset()) && !batch.Transactional() && batch.SizeBytes() <= trimBytesMax &&
		batch.LastOffset()+1 >= p.Log.Frontiers().Stable
}

// trimLast replaces a last batch that is stretched to the log end with a copy that ends at its last record. Otherwise
// the end marker would overlap it. It returns the offset after p's batches, or false if it had to leave that one out.
func (w *coldWorker) trimLast(p *ReadPart) (end int64, complete bool) {
	at := len(p.pieces) - 1
	batch := record.Batch(p.Batches[at])
	for batch.SizeBytes() < len(batch) {
		batch = batch[batch.SizeBytes():]
	}
	if !p.mayHideEnd(batch) {
		return batch.LastOffset() + 1, true
	}
	last, err := w.lastRecord(batch)
	if err != nil || last == batch.LastOffset() {
		return batch.LastOffset() + 1, true
	}
	var trimmed record.Batch
	if c := &w.read.state.cold; c.trimmed+len(batch) <= trimBytesMax { // else the next read gets it
		c.trimmed += len(batch)
		trimmed = slices.Clone(batch)
		trimmed.Extend(int32(last - batch.BaseOffset()))
	}
	x := &p.pieces[at]
	x.to -= int32(len(batch))
	p.Batches[at], p.Bytes = x.bytes(), p.Bytes-len(batch)+len(trimmed)
	if x.from == x.to {
		x.end()
		p.pieces, p.Batches[at], p.Batches = p.pieces[:at], nil, p.Batches[:at]
	}
	if trimmed != nil {
		p.Batches = append(p.Batches, trimmed)
	}
	return last + 1, trimmed != nil
}

// dropFillers removes the empty batches of p, and the first one if dropFirst is set, by splitting
// its pieces. It returns the offset after the last batch that p had, and that batch's epoch.
func (p *ReadPart) dropFillers(dropFirst bool) (next int64, epoch int32) {
	stored := slices.Clone(p.pieces)
	clear(p.pieces)
	clear(p.Batches)
	p.pieces, p.Batches, p.Bytes = p.pieces[:0], p.Batches[:0], 0
	for _, whole := range stored {
		run := whole
		for run.to = run.from; run.to < whole.to; dropFirst = false {
			batch := record.Batch(whole.memory.Bytes()[run.to:])
			end := run.to + int32(batch.SizeBytes())
			next, epoch = batch.LastOffset()+1, batch.LeaderEpoch()
			if dropFirst || batch.RecordCount() == 0 {
				p.keep(run)
				run.from, run.position, run.offset = end, whole.position+int64(end-whole.from), next
			}
			run.to = end
		}
		p.keep(run)
		whole.end()
	}
	return next, epoch
}

// addEndMarker ends the result with an empty batch at offset, which moves the reader past it.
func (p *ReadPart) addEndMarker(offset int64, epoch int32) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch})
	b.SetLastOffsetDelta(0)
	var marker record.Batch
	if marker, p.Err = b.Build(); p.Err == nil {
		p.Batches, p.Bytes = append(p.Batches, marker), p.Bytes+len(marker)
	}
}
