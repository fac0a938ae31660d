// Package search decodes keys and values, and selects records by text and by CEL expressions. The console and the
// consume command share it. Records and queries are untrusted: depth, memory and work are bounded.
//
// This package is implementation, and can change in any release.
package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"ringlog/admin/schemas"
	"ringlog/record"
)

// QueryBytesMax is the longest text and the longest expression.
const QueryBytesMax = 4096

// longBytes is the size of what Kafka's LongSerializer writes.
const longBytes = 8

// Query selects the records that meet all of its conditions. It can be sent as JSON.
type Query struct {
	// Text occurs in the key, the value or a header, without regard to case.
	Text string `json:",omitempty"`
	// Expression is CEL over key, value, headers, timestamp, partition and offset.
	Expression string `json:",omitempty"`
	// Key, Value and HeaderValue occur in the stored or the decoded form, with case. HeaderName is a whole name.
	Key, Value, HeaderName, HeaderValue []byte `json:",omitempty"`
	KeyFormat, ValueFormat              Format `json:",omitempty"`
}

// Empty reports whether the query has no condition.
func (q *Query) Empty() bool {
	return len(q.Text)+len(q.Expression)+len(q.Key)+len(q.Value)+len(q.HeaderName)+len(q.HeaderValue) == 0
}

// Record is what a Matcher examines. A nil key or value is null.
type Record struct {
	Partition int32
	Offset    int64
	// Timestamp is in Unix milliseconds.
	Timestamp  int64
	Key, Value []byte
	Headers    []record.Header

	stored record.Headers
}

// Stored returns the Record for a record of a batch, without copying.
func Stored(partition int32, r *record.Record) Record {
	return Record{Partition: partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, stored: r.Headers()}
}

// SchemaHeader returns the value of the header that names the schema of the key or the value, or nil.
func (r Record) SchemaHeader(part Part) (value []byte) {
	name := [...]string{KeyPart: schemas.KeyHeader, ValuePart: schemas.ValueHeader}[part]
	for h := range r.allHeaders {
		if string(h.Key) == name {
			value = h.Value
		}
	}
	return value
}

func (r *Record) allHeaders(yield func(record.Header) bool) {
	for _, h := range r.Headers {
		if !yield(h) {
			return
		}
	}
	for cursor := r.stored; ; {
		if h, more := cursor.Next(); !more || !yield(h) {
			return
		}
	}
}

// Matcher is a compiled Query with its buffers. It is not safe for concurrent use.
type Matcher struct {
	text       *term
	filters    [HeaderValuePart + 1]*term
	headerName []byte
	formats    [ValuePart + 1]Format
	expression *expression
	registry   schemas.Decoder

	// The rest is set during Match.
	ctx      context.Context
	record   Record
	contents [ValuePart + 1]content
}

// content is a key or value, which is converted at its first use.
type content struct {
	stored    []byte
	converted bool
	Decoded
	err error
}

// Compile checks a query; its errors are meant for the query's author. The registry may be nil.
func Compile(q Query, registry *schemas.Registry) (m *Matcher, err error) {
	if max(len(q.Text), len(q.Expression)) > QueryBytesMax {
		return nil, fmt.Errorf("a search text or expression can have at most %d bytes", QueryBytesMax)
	}
	m = &Matcher{text: newTerm([]byte(q.Text), folded), headerName: q.HeaderName, registry: schemas.Decoder{Registry: registry, Unbounded: true}}
	m.filters = [...]*term{KeyPart: newTerm(q.Key, 0), ValuePart: newTerm(q.Value, 0), HeaderValuePart: newTerm(q.HeaderValue, 0)}
	for part, format := range [...]Format{q.KeyFormat, q.ValueFormat} {
		if m.formats[part], err = ParseFormat(string(format)); err != nil {
			return nil, err
		}
	}
	if q.Expression != "" {
		if m.expression, err = compileExpression(q.Expression, m); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// Match reports whether a record meets the query. An error means that the record could not be examined and may match,
// or is a TypeError: the caller must tell the user. If ctx has ended, the error is that of ctx.
func (m *Matcher) Match(ctx context.Context, r Record) (bool, error) {
	m.ctx, m.record = ctx, r
	m.contents[KeyPart].stored, m.contents[ValuePart].stored = r.Key, r.Value
	matched, err := m.matchAll()
	m.ctx, m.record = nil, Record{}
	clear(m.contents[:])
	if !matched {
		err = cmp.Or(ctx.Err(), err)
	}
	return matched, err
}

// matchAll returns no error if one condition rules the record out, whatever the others could not examine. A TypeError
// rules it out too.
func (m *Matcher) matchAll() (matched bool, undecided error) {
	possible := func(matched bool, err error) bool {
		if _, mistyped := err.(*TypeError); undecided == nil || mistyped {
			undecided = err
		}
		return matched || err != nil
	}
	if m.matchHeader() && possible(m.matchFilter(KeyPart)) && possible(m.matchFilter(ValuePart)) && possible(m.matchText()) &&
		(m.expression == nil || possible(m.expression.match())) {
		return undecided == nil, undecided
	}
	return false, nil
}

func (m *Matcher) content(part Part) *content {
	c := &m.contents[part]
	if !c.converted {
		c.converted = true
		c.Decoded, c.err = m.convert(m.ctx, part, m.record.SchemaHeader(part), c.stored)
	}
	return c
}

// Decode decodes a key or value in the query's format. It fails where Match could not examine the data.
func (m *Matcher) Decode(ctx context.Context, part Part, header, data []byte) (Decoded, error) {
	decoded, err := m.convert(ctx, part, header, data)
	return classify(decoded, m.formats[part]), err
}

func (m *Matcher) convert(ctx context.Context, part Part, header, data []byte) (Decoded, error) {
	format := m.formats[part]
	decoded, err := convert(ctx, &m.registry, header, data, format)
	if _, named := schemas.Frame(header, []byte{}); named {
		if decoded.Format == Auto && !validJSON(data) {
			err = cmp.Or(err, errNoRegistry)
		}
	} else if id, framed := schemas.ID(data); framed && decoded.Format == Auto && (format == Auto || format == JSON) {
		// A long key or a binary UUID can begin with a zero byte too. Real schema ids are small.
		if coincidence := part == KeyPart && len(data) == longBytes || id >= 1<<24 && len(data) <= schemas.RecordBytesMax; !coincidence {
			err = cmp.Or(err, errNoRegistry)
		} else if !errors.Is(err, schemas.ErrUnavailable) {
			err = nil
		}
	}
	if err != nil {
		err = part.wrap(err)
	}
	return decoded, err
}

func (p Part) wrap(err error) error {
	return fmt.Errorf("%s: %w", [...]string{KeyPart: "key", ValuePart: "value"}[p], err)
}

func (m *Matcher) find(t *term, part Part) (bool, error) {
	c := m.content(part)
	if t.in(m.ctx, c.Decoded, m.formats[part]) {
		return true, nil
	}
	return false, c.err
}

func (m *Matcher) matchFilter(part Part) (bool, error) {
	t := m.filters[part]
	if t == nil || bytes.Contains(m.contents[part].stored, t.raw) {
		return true, nil
	}
	return m.find(t, part)
}

func (m *Matcher) matchHeader() bool {
	t := m.filters[HeaderValuePart]
	if t == nil && len(m.headerName) == 0 {
		return true
	}
	for h := range m.record.allHeaders {
		if (len(m.headerName) == 0 || bytes.Equal(h.Key, m.headerName)) &&
			(t == nil || bytes.Contains(h.Value, t.raw) || t.in(m.ctx, Decoded{Data: h.Value}, Auto)) {
			return true
		}
	}
	return false
}

func (m *Matcher) matchText() (matched bool, undecided error) {
	if m.text == nil {
		return true, nil
	}
	for _, part := range [...]Part{ValuePart, KeyPart} {
		found, err := m.find(m.text, part)
		if found {
			return true, nil
		}
		undecided = cmp.Or(undecided, err)
	}
	for h := range m.record.allHeaders {
		if m.text.in(m.ctx, Decoded{Format: Text, Data: h.Key}, Text) || m.text.in(m.ctx, Decoded{Data: h.Value}, Auto) {
			return true, nil
		}
	}
	return false, undecided
}
