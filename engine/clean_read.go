package engine

import (
	"errors"

	"ringlog/engine/segment"
	"ringlog/record"
)

// cleanReader goes through the batches of a segment, a buffer of them at a time, on a goroutine.
type cleanReader struct {
	add   func(record.Batch) error // takes a batch, whose place and checksum are right
	ended func() error             // takes the end of a buffer; may be nil

	epochs   []segment.Epoch
	next     int64  // the offset of the batch that comes
	position int64  // of that batch in the segment
	end      int64  // the size of the segment
	begun    []byte // the start of that batch, if earlier chunks had it
}

// cleanCorruption says why the bytes at a place are not the batch that should be there.
type cleanCorruption struct{ reason error }

// Error says it.
func (d *cleanCorruption) Error() string { return d.reason.Error() }

// run goes through the next chunk of the segment.
func (r *cleanReader) run(chunk []byte) error {
	for len(chunk) > 0 {
		data := chunk
		if len(r.begun) > 0 {
			n := min(batchSize(r.begun)-int64(len(r.begun)), int64(len(chunk)))
			r.begun, chunk = append(r.begun, chunk[:n]...), chunk[n:]
			data = r.begun
		}
		batch, rest, err := record.Next(data)
		if size := batchSize(data); errors.Is(err, record.ErrShort) && size > int64(len(data)) && size <= min(walkBytesMax, r.end-r.position) {
			if len(r.begun) == 0 {
				r.begun, chunk = append(r.begun, chunk...), nil
			}
			continue
		}
		if err == nil {
			err = r.check(batch)
		}
		if err != nil {
			return &cleanCorruption{err}
		}
		if err := r.add(batch); err != nil {
			return err
		}
		if len(r.begun) == 0 {
			chunk = rest
		}
		r.next, r.position, r.begun = batch.LastOffset()+1, r.position+int64(len(batch)), r.begun[:0]
	}
	if r.ended != nil {
		return r.ended()
	}
	return nil
}

// check says why a batch is not the one that should be there, or nil: what readers are asked too.
func (r *cleanReader) check(batch record.Batch) error {
	if err := batch.Check(); err != nil {
		return err
	}
	if batch.BaseOffset() != r.next {
		return errMisplaced
	}
	if known := epochAt(r.epochs, r.next+1); known >= 0 && known != batch.LeaderEpoch() {
		return errOtherEpoch
	}
	return nil
}

// batchSize returns the size that the batch at the start of data states, or that of a header if it is not there yet.
func batchSize(data []byte) int64 {
	if len(data) >= record.PrefixBytes {
		return max(int64(record.Batch(data).SizeBytes()), record.HeaderBytes)
	}
	return record.HeaderBytes
}

// read shows all of f to r. After each chunk, after is called if it is not nil. A corrupt batch is quarantined, as if a
// consumer had met it.
func (p *cleanPass) read(f *segmentFile, r *cleanReader, after func() error) error {
	return p.job.within(p.log.viewOf(f), func() error { return p.readInView(f, r, after) })
}

func (p *cleanPass) readInView(f *segmentFile, r *cleanReader, after func() error) error {
	r.epochs, r.next, r.end = p.epochs, f.BaseOffset, f.Bytes
	err := p.readChunks(f, r, after)
	var bad *cleanCorruption
	if !errors.As(err, &bad) {
		return err
	}
	f.dropCopy()
	if err := p.log.findCorruption(p.job, f, r.next); err != nil {
		return err
	}
	return &segment.CorruptError{File: f.path(), Offset: r.position, Reason: bad.reason.Error()} // it reads well now: next time
}

func (p *cleanPass) readChunks(f *segmentFile, r *cleanReader, after func() error) error {
	ahead := cleanAhead{pass: p, segment: f}
	defer ahead.close()
	for ahead.position < f.Bytes || ahead.chunks.count > 0 {
		chunk, err := ahead.next()
		if err != nil {
			return err
		}
		err = p.job.offload(func() error { return r.run(chunk) })
		ahead.drop()
		if err == nil {
			err = p.stopped()
		}
		if err == nil && after != nil {
			err = after()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
