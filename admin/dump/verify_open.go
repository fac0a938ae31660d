package dump

import (
	"errors"

	"ringlog/engine/plan"
	"ringlog/engine/resync"
	"ringlog/engine/segment"
	"ringlog/record"
)

// open checks a segment that is not sealed: its end is where nothing follows, in the
// file or in the journal.
func (c *logCheck) open(f *file, s *segment.Summary, upTo int64, x *indexCheck) error {
	if len(c.found) == 0 {
		c.merge.from = s.BaseOffset
	}
	maxTimestamp := int64(-1)
	for {
		end, reason, err := c.walker.walk(f, c.position, f.size, func(batch record.Batch, position int64) bool {
			c.retractEpoch(batch)
			expected, known := c.epochOf(batch.BaseOffset(), batch.LeaderEpoch())
			if !follows(batch, c.next, c.epoch, s.BaseOffset) || known && expected != batch.LeaderEpoch() {
				return false
			}
			c.found[batch.BaseOffset()] = foundBatch{crc: batch.CRC(), bytes: len(batch)}
			c.follow(f, s, batch, position)
			x.batch(position, batch, maxTimestamp)
			maxTimestamp = max(maxTimestamp, batch.MaxTimestamp())
			return true
		})
		c.position = end
		if err != nil {
			return err
		}
		c.merge.epoch = c.confirmedEpoch()
		x.limit = min(x.limit, end) // an index says nothing of what only the journal has
		more, err := c.merge.extend(c.next, s.BaseOffset, upTo, func(batch record.Batch, e *entryRef) bool {
			c.found[batch.BaseOffset()] = foundBatch{crc: batch.CRC(), bytes: len(batch)}
			c.report.Batches++
			c.report.Records += int64(batch.RecordCount())
			c.retractEpoch(batch)
			c.records(e.name, e.position, batch)
			c.next, c.epoch = batch.LastOffset()+1, max(c.epoch, batch.LeaderEpoch())
			c.raised = nil
			c.position += int64(len(batch))
			return true
		})
		if err != nil {
			return err
		}
		if !more {
			more, err = c.bridge(f, s, x, reason)
		}
		if err != nil {
			return err
		}
		if !more {
			break
		}
	}
	at, batch, found, err := c.walker.resync(f, c.position, f.size, c.next)
	if found {
		c.untold = gap{found: true, at: at, offset: batch.BaseOffset()}
	}
	return err
}

// bridge leads the check of a segment that is not sealed over damage, as far as a start would go on behind it, and reports what that
// would fence. While a broker writes, only what its checkpoint calls flushed is judged.
func (c *logCheck) bridge(f *file, s *segment.Summary, x *indexCheck, reason error) (ok bool, err error) {
	if c.options.Live && (!c.hasCheck || c.next >= c.checkpoint.Offset) || c.log.Manifest.State == segment.Cutting || c.merge.problem != nil || c.position >= f.size {
		return false, nil
	}
	from := resync.Place{Position: c.position, Offset: c.next}
	search := resync.Search{
		Manifest: c.log.Manifest, Segment: s.BaseOffset, Bytes: plan.RoundDown(f.size), From: from, Epoch: c.confirmedEpoch(),
		Open: func() resync.Reader { return &segmentReader{file: f} },
		RightEpoch: func(batch record.Batch) bool {
			expected, known := c.epochOf(batch.BaseOffset(), batch.LeaderEpoch())
			return !known || expected == batch.LeaderEpoch()
		},
		Journal: c.merge.goesOn(),
	}
	if c.hasCheck {
		search.Checkpoint = &c.checkpoint
	}
	if x.index != nil {
		search.Index = resync.Place{Position: x.index.Position, Offset: x.index.NextOffset}
	}
	read, err := c.walker.view(f, from.Position, record.HeaderBytes, f.size)
	if err != nil {
		return false, err
	}
	to, ok, err := search.Find(read)
	if err != nil || !ok {
		return false, err
	}
	if reason == nil {
		reason = errMisplaced
	}
	if to.Offset > c.log.Manifest.Start { // else its records are deleted already
		c.report.damage(Damage{Severity: Lost, File: f.name, Position: from.Position, Bytes: to.Position - from.Position, Log: c.label,
			FromOffset: from.Offset, ToOffset: to.Offset, What: describe(reason), Do: doSealed})
	}
	c.position, c.next = to.Position, to.Offset
	return true, nil
}

// errMisplaced is the reason for a batch that is whole and does not follow the one before it.
var errMisplaced = errors.New("the batch does not follow the one before it")

// segmentReader lets package bridge read a segment.
type segmentReader struct {
	file   *file
	walker walker
}

// View implements resync.Reader.
func (r *segmentReader) View(position int64, size int, limit int64) ([]byte, error) {
	return r.walker.view(r.file, position, size, min(limit, r.file.size))
}

// Walk implements resync.Reader.
func (r *segmentReader) Walk(position, limit int64, visit func(record.Batch) bool) (end int64, err error) {
	end, _, err = r.walker.walk(r.file, position, limit, func(batch record.Batch, _ int64) bool { return visit(batch) })
	return end, err
}

// Release implements resync.Reader.
func (r *segmentReader) Release() {}
