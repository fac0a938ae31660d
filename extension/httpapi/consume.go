package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"ringlog/extension"
)

const (
	nextOffsetHeader    = "Ringlog-Next-Offset"
	highWatermarkHeader = "Ringlog-High-Watermark"
	nextCursorHeader    = "Ringlog-Next-Cursor"

	waitMillisMax = 300_000
	// keepAlive is how often an idle tail writes, so that proxies keep it open.
	keepAlive = 15 * time.Second
)

// reading is a parsed read request.
type reading struct {
	extension.ReadRequest
	binary     bool
	startAtEnd bool // of a new queue
}

func (x *exchange) parseReading(defaultOffset string) (r reading, err error) {
	optional := func(name string, least, most, otherwise int64) int64 {
		if !x.query.Has(name) {
			return otherwise
		}
		n, failure := number(name, x.query.Get(name), least, most)
		err = cmp.Or(err, failure)
		return n
	}
	chosen := func(name, usual, other string) bool {
		value := x.query.Get(name)
		if x.query.Has(name) && value != usual && value != other {
			err = cmp.Or(err, error(invalid("%s: %.64q is neither %s nor %s", name, value, usual, other)))
		}
		return value == other
	}
	r.Topic = x.r.PathValue("topic")
	r.Partition, err = x.partition()
	offset := x.query.Get("offset")
	if !x.query.Has("offset") {
		offset = defaultOffset
	}
	var ok bool
	if r.Offset, ok = parseOffset(offset); !ok {
		return r, invalid("offset: %.64q is not a non-negative integer, earliest or latest", offset)
	}
	if x.query.Has("cursor") {
		if x.query.Has("offset") {
			return r, invalid("pass either cursor or offset")
		}
		var failure error
		r.Offset, r.Lineage, failure = parseCursor("cursor", x.query.Get("cursor"))
		err = cmp.Or(err, failure)
	}
	r.Wait = time.Duration(optional("max_wait_ms", 0, waitMillisMax, 0)) * time.Millisecond
	if r.Wait == 0 && x.query.Has("max_wait_ms") {
		r.Wait = extension.NoWait
	}
	r.BytesMax, r.RecordsMax = int(optional("max_bytes", 1, math.MaxInt32, 0)), int(optional("max_records", 1, math.MaxInt32, 0))
	r.Uncommitted, r.binary = chosen("isolation", "read_committed", "read_uncommitted"), chosen("encoding", "text", "base64")
	r.startAtEnd = chosen("start", "earliest", "latest")
	return r, err
}

// read is Read with recycled memory, if the session offers that. use must keep nothing of the page's records.
func (x *exchange) read(request extension.ReadRequest, use func(extension.Page) error) error {
	type lender interface {
		ReadBorrowed(context.Context, extension.ReadRequest, func(extension.Page) error) error
	}
	if session, ok := x.session.(lender); ok {
		return session.ReadBorrowed(x.ctx, request, use)
	}
	return x.session.Read(x.ctx, request, use)
}

func (x *exchange) consume() error {
	r, err := x.parseReading("earliest")
	if err != nil {
		return err
	}
	return x.read(r.ReadRequest, func(page extension.Page) error {
		header := x.w.Header()
		header.Set(nextOffsetHeader, strconv.FormatInt(page.Next, 10))
		header.Set(highWatermarkHeader, strconv.FormatInt(page.HighWatermark, 10))
		cursor := formatCursor(page.Cursor())
		header.Set(nextCursorHeader, cursor)
		e := encoder{write: x.write, binary: r.binary}
		if formatOf(x.r.Header.Get("Accept")) == formatNDJSON {
			header.Set("Content-Type", ndjsonType+withCharset)
			for i := range page.Records {
				e.members("{", &page.Records[i], "}\n")
			}
			return e.flush()
		}
		header.Set("Content-Type", jsonType+withCharset)
		e.raw(`{"records":[`)
		for i, opening := 0, "{"; i < len(page.Records); i, opening = i+1, ",{" {
			e.members(opening, &page.Records[i], "}")
		}
		e.raw(fmt.Sprintf(`],"next_offset":%d,"start_offset":%d,"high_watermark":%d,"next_cursor":"%s"}`+"\n", page.Next, page.Start, page.HighWatermark, cursor))
		return e.flush()
	})
}

func (x *exchange) rawValue() error {
	r, err := x.parseReading("0")
	if err != nil {
		return err
	}
	if r.Offset, err = number("offset", x.r.PathValue("offset"), 0, math.MaxInt64); err != nil {
		return err
	}
	r.BytesMax = 1
	// Only a record that an open transaction holds back is worth a wait. A transaction after the offset is not.
	heldBack := false
	r.Wait = extension.NoWait
	err = x.read(r.ReadRequest, func(page extension.Page) error {
		if heldBack = len(page.Records) == 0 && page.Next <= r.Offset && r.Offset < page.HighWatermark; heldBack {
			return nil
		}
		return x.writeValue(page, r.Offset)
	})
	if err != nil || !heldBack {
		return err
	}
	r.Wait = 0
	return x.read(r.ReadRequest, func(page extension.Page) error { return x.writeValue(page, r.Offset) })
}

func (x *exchange) writeValue(page extension.Page, offset int64) error {
	if len(page.Records) == 0 || page.Records[0].Offset != offset {
		return fail(extension.ErrNotFound, "there is no record at offset %d", offset)
	}
	value := page.Records[0].Value
	if value == nil {
		x.w.WriteHeader(http.StatusNoContent)
		return nil
	}
	x.w.Header().Set("Content-Type", rawType)
	x.w.Header().Set("Content-Length", strconv.Itoa(len(value)))
	return x.write(value)
}

// eventStream is the format of a tail.
type eventStream struct {
	binary bool
	// cursorIDs makes an id the cursor after its record, instead of the record's offset. A client that reconnects sends
	// back nothing else. It is not the default, because clients of release 0.9.0 parse the id as a number.
	cursorIDs bool
}

// idBefore returns the id with which a client resumes at a cursor.
func (s eventStream) idBefore(c extension.Cursor) string {
	if s.cursorIDs {
		return formatCursor(c)
	}
	return strconv.FormatInt(max(c.Offset, 0)-1, 10)
}

// resumeAfter is the inverse of idBefore.
func (s eventStream) resumeAfter(id string) (int64, extension.Lineage, error) {
	if s.cursorIDs {
		return parseCursor("Last-Event-ID", id)
	}
	last, err := number("Last-Event-ID", id, -1, math.MaxInt64-1)
	return last + 1, extension.Lineage{}, err
}

// tail streams server-sent events.
func (x *exchange) tail() error {
	r, err := x.parseReading("latest")
	if err != nil {
		return err
	}
	stream := eventStream{binary: r.binary, cursorIDs: x.query.Has("cursor")}
	cursor := extension.Cursor{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Lineage: r.Lineage}
	if id := x.r.Header.Get("Last-Event-ID"); id != "" {
		if cursor.Offset, cursor.Lineage, err = stream.resumeAfter(id); err != nil {
			return err
		}
	}
	subscription, err := x.session.Follow(x.ctx, extension.Selection{
		Cursors: []extension.Cursor{cursor}, RequireInRange: true, Uncommitted: r.Uncommitted, Heartbeat: keepAlive,
	})
	if err != nil {
		return err
	}
	start := subscription.Cursors()[0]
	x.w.Header().Set("Content-Type", "text/event-stream"+withCharset)
	x.w.Header().Set("X-Accel-Buffering", "no")
	if err := x.writeEvents(extension.Page{Next: start.Offset, Lineage: start.Lineage}, stream); err != nil {
		return err
	}
	for page, err := range subscription.Pages(x.ctx) {
		if err != nil {
			return x.writeFailure(err, stream)
		}
		if len(page.Records) == 0 {
			at := subscription.Cursors()[0]
			page.Next, page.Lineage = at.Offset, at.Lineage
		}
		if err := x.writeEvents(page, stream); err != nil {
			return err
		}
	}
	return nil
}

// writeFailure ends a tail. A browser then reconnects with the last id, so that id must not lie in records that are gone.
func (x *exchange) writeFailure(err error, stream eventStream) error {
	failure, ok := errors.AsType[*extension.Error](err)
	if !ok {
		return errDisconnected
	}
	body, _ := describeError(err)
	text, _ := json.Marshal(body) // has only strings and integers
	event := fmt.Appendf(nil, "event: failure\ndata: %s\n", text)
	if failure.Resume != nil {
		event = fmt.Appendf(event, "id: %s\n", stream.idBefore(*failure.Resume))
	} else if failure.Code == extension.ErrNotFound {
		event = fmt.Appendf(event, "id: %s\n", stream.idBefore(extension.Cursor{Offset: extension.Earliest}))
	}
	return x.write(append(event, '\n'))
}

func (x *exchange) writeEvents(page extension.Page, stream eventStream) error {
	e := encoder{write: x.write, binary: stream.binary}
	if len(page.Records) == 0 { // sets the id without an event, so that a client that has seen none resumes here
		e.raw("id: " + stream.idBefore(page.Cursor()) + "\n\n")
	}
	afterOffset, step := "\ndata: {", int64(0)
	if stream.cursorIDs { // the records of a page have one epoch
		afterOffset, step = cursorSuffix(page.Lineage)+afterOffset, 1
	}
	for i := range page.Records {
		e.number("id: ", page.Records[i].Offset+step)
		e.members(afterOffset, &page.Records[i], "}\n\n")
	}
	err := e.flush()
	if err == nil && http.NewResponseController(x.w).Flush() != nil {
		return errDisconnected
	}
	return err
}
