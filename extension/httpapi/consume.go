package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"ringlog/extension"
)

const (
	nextOffsetHeader    = "Ringlog-Next-Offset"
	highWatermarkHeader = "Ringlog-High-Watermark"
	lineageHeader       = "Ringlog-Lineage"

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
	switch offset {
	case "earliest":
		r.Offset = extension.Earliest
	case "latest":
		r.Offset = extension.Latest
	default:
		n, failure := strconv.ParseUint(offset, 10, 63)
		if r.Offset = int64(n); failure != nil {
			return r, invalid("offset: %.64q is not a non-negative integer, earliest or latest", offset)
		}
	}
	if x.query.Has("lineage") {
		lineage, failure := parseLineage(x.query.Get("lineage"))
		r.Lineage, err = lineage, cmp.Or(err, failure)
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

func formatLineage(l extension.Lineage) string { return l.TopicID + "." + strconv.Itoa(int(l.Epoch)) }

func parseLineage(text string) (extension.Lineage, error) {
	id, digits, _ := strings.Cut(text, ".")
	epoch, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || id == "" {
		return extension.Lineage{}, invalid("lineage: %.64q is not a value of the header %s", text, lineageHeader)
	}
	return extension.Lineage{TopicID: id, Epoch: int32(epoch)}, nil
}

func (x *exchange) consume() error {
	r, err := x.parseReading("earliest")
	if err != nil {
		return err
	}
	return x.session.Read(x.ctx, r.ReadRequest, func(page extension.Page) error {
		header := x.w.Header()
		header.Set(nextOffsetHeader, strconv.FormatInt(page.Next, 10))
		header.Set(highWatermarkHeader, strconv.FormatInt(page.HighWatermark, 10))
		header.Set(lineageHeader, formatLineage(page.Lineage))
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
		e.raw(fmt.Sprintf(`],"next_offset":%d,"start_offset":%d,"high_watermark":%d}`+"\n", page.Next, page.Start, page.HighWatermark))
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
	err = x.session.Read(x.ctx, r.ReadRequest, func(page extension.Page) error {
		if heldBack = len(page.Records) == 0 && page.Next <= r.Offset && r.Offset < page.HighWatermark; heldBack {
			return nil
		}
		return x.writeValue(page, r.Offset)
	})
	if err != nil || !heldBack {
		return err
	}
	r.Wait = 0
	return x.session.Read(x.ctx, r.ReadRequest, func(page extension.Page) error { return x.writeValue(page, r.Offset) })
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

// tail streams server-sent events whose ids are offsets.
func (x *exchange) tail() error {
	r, err := x.parseReading("latest")
	if err != nil {
		return err
	}
	if id := x.r.Header.Get("Last-Event-ID"); id != "" {
		last, err := number("Last-Event-ID", id, -1, math.MaxInt64-1)
		if err != nil {
			return err
		}
		r.Offset, r.Lineage.Epoch = last+1, 0 // the epoch belongs to the offset in the URL
	}
	cursor := extension.Cursor{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Lineage: r.Lineage}
	subscription, err := x.session.Follow(x.ctx, extension.Selection{Cursors: []extension.Cursor{cursor}, Uncommitted: r.Uncommitted, Heartbeat: keepAlive})
	if err != nil {
		return err
	}
	start := subscription.Cursors()[0]
	x.w.Header().Set("Content-Type", "text/event-stream"+withCharset)
	x.w.Header().Set("X-Accel-Buffering", "no")
	x.w.Header().Set(lineageHeader, formatLineage(start.Lineage))
	if err := x.writeEvents(extension.Page{Next: start.Offset}, r.binary); err != nil {
		return err
	}
	for page, err := range subscription.Pages(x.ctx) {
		if err != nil {
			return x.writeFailure(err)
		}
		if len(page.Records) == 0 {
			page.Next = subscription.Cursors()[0].Offset
		}
		if err := x.writeEvents(page, r.binary); err != nil {
			return err
		}
	}
	return nil
}

// writeFailure ends a tail. A browser then reconnects with the last id, so that id must not lie in records that are gone.
func (x *exchange) writeFailure(err error) error {
	failure, ok := errors.AsType[*extension.Error](err)
	if !ok {
		return errDisconnected
	}
	body, _ := describeError(err)
	text, _ := json.Marshal(body) // has only strings and integers
	event := fmt.Appendf(nil, "event: failure\ndata: %s\n", text)
	if failure.Resume != nil {
		event = fmt.Appendf(event, "id: %d\n", max(failure.Resume.Offset, 0)-1)
	} else if failure.Code == extension.ErrNotFound {
		event = append(event, "id: -1\n"...)
	}
	return x.write(append(event, '\n'))
}

func (x *exchange) writeEvents(page extension.Page, binary bool) error {
	e := encoder{write: x.write, binary: binary}
	if len(page.Records) == 0 { // sets the id without an event, so that a client that has seen none resumes here
		e.raw(fmt.Sprintf("id: %d\n\n", page.Next-1))
	}
	for i := range page.Records {
		e.number("id: ", page.Records[i].Offset)
		e.members("\ndata: {", &page.Records[i], "}\n\n")
	}
	err := e.flush()
	if err == nil && http.NewResponseController(x.w).Flush() != nil {
		return errDisconnected
	}
	return err
}
