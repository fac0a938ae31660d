package client

import (
	"fmt"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// pollBytesMax ends a Poll early once it holds this much, so that large records do not multiply by MaxPollRecords.
const pollBytesMax = 4 << 20

// decoder is Poll's place in the received data (frame, section, batch, record) and the memory of its result.
type decoder struct {
	frame    *frame
	feed     *feed
	sections []byte // the rest of frame
	codec    wire.Codec
	section  wire.Section
	cursor   *cursor
	batches  []byte // the rest of the section
	batch    record.Batch
	reader   record.Reader

	memory pollMemory
}

// decode returns the next records that have arrived.
func (s *Consumer) decode() []Record {
	d := &s.decoder
	d.memory.begin()
	for s.pollHasRoom() {
		switch {
		case d.cursor != nil && d.cursor.feed != d.feed: // moved, revoked or failed
			d.cursor.publish()
			d.cursor, d.batch, d.batches = nil, nil, nil
		case d.batch != nil:
			s.readRecords()
		case len(d.batches) > 0:
			s.nextBatch()
		case len(d.sections) > 0:
			s.nextSection()
		case !s.nextFrame():
			return d.memory.finish(s.lastPoll)
		}
	}
	d.cursor.publish()
	return d.memory.finish(s.lastPoll)
}

func (s *Consumer) pollHasRoom() bool {
	return len(s.decoder.memory.records) < s.config.MaxPollRecords && s.decoder.memory.bytes < pollBytesMax
}

func (s *Consumer) nextFrame() bool {
	d := &s.decoder
	d.cursor.publish()
	if d.frame != nil {
		d.memory.retire(d.frame)
	}
	if d.frame, d.cursor = s.inbox.take(), nil; d.frame == nil {
		return false
	}
	if f := s.feeds[d.frame.conn.address]; f != nil && f.conn == d.frame.conn && f.id == d.frame.ID {
		d.feed, d.sections = f, d.memory.open(d.frame)
		if f.consumed += len(d.sections); f.consumed >= s.config.PrefetchBytes/4 {
			f.conn.grant(f.id, f.consumed)
			f.consumed = 0
		}
	}
	return true
}

func (s *Consumer) nextSection() {
	d := &s.decoder
	d.cursor.publish()
	var err error
	d.batches, d.sections, err = d.codec.NextSection(d.sections, &d.section)
	if err != nil || uint(d.section.Index) >= uint(len(d.feed.cursors)) {
		d.batches, d.sections = nil, nil
		for _, c := range d.feed.cursors {
			s.suspend(c, fmt.Errorf("%w: %w", ErrCorrupt, wire.ErrMalformed))
		}
		return
	}
	switch d.cursor = d.feed.cursors[d.section.Index]; {
	case d.section.Code == 0 || d.cursor.feed != d.feed:
	case d.section.Code == wire.CodeRedirected:
		s.redirect(d.cursor, int32(d.section.HighWatermark))
	case d.section.Code == wire.CodeOffsetOutOfRange && d.section.HighWatermark >= 0 && d.cursor.next.value > d.section.HighWatermark:
		s.suspend(d.cursor, fmt.Errorf("%w: the log ends at %d", d.section.Code, d.section.HighWatermark))
	default:
		s.suspend(d.cursor, d.section.Code)
	}
}

func (s *Consumer) nextBatch() {
	d := &s.decoder
	batch, rest, err := record.Next(d.batches)
	if d.batches = rest; err == nil {
		err = batch.Check()
	}
	if err == nil && batch.LastOffset() >= d.cursor.next.value {
		d.cursor.history.note(batch.LeaderEpoch(), d.cursor.next.value)
	}
	switch {
	case err != nil:
		s.suspend(d.cursor, fmt.Errorf("%w: %w", ErrCorrupt, err))
	case d.aborted(batch) || batch.Control():
		d.pass(batch)
	default:
		d.batch = batch
		d.reader.DecompressedBytesMax = record.DecompressedBytesLimit
		d.reader.Reset(batch)
	}
}

// pass moves the cursor past a batch, whose last records compaction may have removed.
func (d *decoder) pass(batch record.Batch) {
	d.cursor.next.value, d.batch = max(d.cursor.next.value, batch.LastOffset()+1), nil
	d.cursor.readUntil = max(d.cursor.readUntil, batch.LastOffset()+1)
}

// readRecords reads from the current batch until it ends or the result is full. REQUIRES: the result has room.
func (s *Consumer) readRecords() {
	d := &s.decoder
	m, c, r := &d.memory, d.cursor, d.reader.Record()
	compressed, appendTime := d.batch.Codec() != record.CodecNone, d.batch.LogAppendTime()
	first, next, hasRoom := len(m.records), c.next.value, true
	for hasRoom && d.reader.Next() {
		if r.Offset < next {
			continue
		}
		next = r.Offset + 1
		out := m.addRecord()
		out.Topic, out.Partition, out.AppendTime, out.Offset = c.Topic, c.Partition, appendTime, r.Offset
		out.Key, out.Value, out.Headers, out.Timestamp = r.Key, r.Value, nil, time.UnixMilli(r.Timestamp)
		m.bytes += len(r.Key) + len(r.Value)
		if compressed {
			out.Key, out.Value = m.copyField(r.Key), m.copyField(r.Value)
		}
		if r.HeaderCount > 0 {
			out.Headers = m.keepHeaders(r, compressed)
		}
		hasRoom = s.pollHasRoom()
	}
	if len(m.records) > first {
		m.pointsIntoFrame = m.pointsIntoFrame || !compressed
		s.notePolled(c, m.records[first].Offset, next)
	}
	switch err := d.reader.Err(); {
	case !hasRoom:
	case err != nil:
		s.suspend(c, fmt.Errorf("%w: %w", ErrCorrupt, err))
	default:
		d.pass(d.batch)
	}
}

// notePolled moves a cursor past the records from first to next-1, which Poll is about to return.
func (s *Consumer) notePolled(c *cursor, first, next int64) {
	if !c.unconfirmed {
		c.unconfirmed, c.firstUnconfirmed = true, first
		s.unconfirmed = append(s.unconfirmed, c)
	}
	if !c.polled || first < c.firstPolled {
		c.polled, c.firstPolled = true, first
	}
	c.next.value, c.readUntil = next, max(c.readUntil, next)
}
