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
			if batch := record.Batch(rest); batch.RecordCount() == 0 || mayEndBefore(batch, p.Offset) {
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
		c.left, c.empty = before.left, before.empty
		if p.took(&c.left, &c.empty); p.Bytes > 0 || w.job.abandoned || !w.job.shard.owns(p.Log) {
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
	offset, found := p.Offset, false
	err = w.job.offload(func() error {
		var r record.Reader
		r.Skim(batch)
		defer r.Close()
		for !found && r.Next() {
			found = r.Record().Offset >= offset
		}
		return r.Err()
	})
	return err == nil && !found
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

// addEndMarker makes the result one empty batch at offset, which moves the reader past it.
func (p *ReadPart) addEndMarker(offset int64, epoch int32) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch})
	b.SetLastOffsetDelta(0)
	var marker record.Batch
	if marker, p.Err = b.Build(); p.Err == nil {
		p.Batches, p.Bytes = append(p.Batches, marker), len(marker)
	}
}
