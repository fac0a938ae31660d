package client

import (
	"bytes"
	"slices"
	"time"

	"ringlog/record"
)

const (
	// chunkBytes is the size of an allocation that small decompressed fields share.
	chunkBytes = 64 << 10
	// chunkFieldBytesMax bounds what is left unused at the end of a chunk. A larger field has its own allocation.
	chunkFieldBytesMax = 4 << 10
	// recordBytes is about the size of a Record.
	recordBytes = 128
)

// pollMemory holds the result of a Poll.
//
// An uncompressed field points into the frame that it arrived in. A decompressed one is copied, because the reader
// overwrites it. No slice has spare capacity, so appending to one cannot overwrite its neighbor.
//
// By default all of this passes to the application: a frame loses its buffer before it returns to the pool, and each
// Poll allocates one slice of records and one of headers. With reuse, the next Poll takes everything back.
type pollMemory struct {
	reuse   bool
	records []Record
	headers []Header
	copies  []byte // of decompressed fields
	bytes   int    // in this result

	// lastRecords and lastHeaders are the counts of the previous result, and the first capacities of the next.
	lastRecords, lastHeaders int
	copiedFrame              bool     // the current frame is read from a copy
	pointsIntoFrame          bool     // a field points into the current frame or its copy
	spent                    []*frame // with reuse, the finished frames that this result may point into
	ballast                  ballastHolder
}

// begin starts a result.
func (m *pollMemory) begin() {
	m.bytes = 0
	if !m.reuse {
		return
	}
	for _, f := range m.spent {
		f.release()
	}
	clear(m.spent) // other consumers reuse these frames, and must not be kept in memory through them
	m.spent, m.records, m.headers, m.copies = m.spent[:0], m.records[:0], m.headers[:0], m.copies[:0]
}

// finish returns the result.
func (m *pollMemory) finish(now time.Time) []Record {
	records := m.records
	if !m.reuse && len(records) > 0 {
		m.lastRecords, m.lastHeaders = len(records), len(m.headers)
		m.records, m.headers = nil, nil
		m.ballast.note(now, m.bytes+len(records)*recordBytes)
	}
	if len(records) == 0 && m.ballast.held != nil { // an idle Poll gets here once a second
		m.ballast.note(time.Now(), 0)
	}
	return records
}

// open returns the bytes to decode. A small frame in a large pooled buffer is copied, or a kept record would hold
// on to the whole buffer.
func (m *pollMemory) open(f *frame) []byte {
	m.copiedFrame = !m.reuse && cap(f.body) > 2*len(f.body)
	if m.copiedFrame {
		return bytes.Clone(f.body)
	}
	return f.body
}

// retire takes a frame that is decoded or discarded.
func (m *pollMemory) retire(f *frame) {
	if m.reuse {
		m.spent = append(m.spent, f)
		return
	}
	if m.pointsIntoFrame && !m.copiedFrame {
		f.body = nil
	}
	m.pointsIntoFrame = false
	f.release()
}

// addRecord returns a record whose every field the caller must set.
func (m *pollMemory) addRecord() *Record {
	n := len(m.records)
	if n == cap(m.records) {
		m.records = slices.Grow(m.records, max(1, m.lastRecords-n))
	}
	m.records = m.records[:n+1]
	return &m.records[n]
}

func (m *pollMemory) keepHeaders(r *record.Record, compressed bool) []Header {
	if m.headers == nil {
		m.headers = make([]Header, 0, m.lastHeaders)
	}
	first, headers := len(m.headers), r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		if compressed {
			h = Header{Key: m.copyField(h.Key), Value: m.copyField(h.Value)}
		}
		m.headers = append(m.headers, h)
		m.bytes += len(h.Key) + len(h.Value)
	}
	m.bytes += r.HeaderCount * headerOverheadBytes
	return slices.Clip(m.headers[first:])
}

// copyField makes a decompressed field last as long as the result.
func (m *pollMemory) copyField(field []byte) []byte {
	switch {
	case len(field) == 0, !m.reuse && len(field) > chunkFieldBytesMax:
		return slices.Clip(bytes.Clone(field))
	case !m.reuse && len(field) > cap(m.copies)-len(m.copies):
		m.copies = make([]byte, 0, chunkBytes)
	}
	start := len(m.copies)
	m.copies = append(m.copies, field...)
	return slices.Clip(m.copies[start:])
}
