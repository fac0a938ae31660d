package httpapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"ringlog/extension"
	"ringlog/record"
)

// Bounds of one request, since a decoded record or header takes far more memory than its shortest JSON.
const (
	recordsMax = 10_000
	headersMax = 50_000
)

var errTooMany = fmt.Errorf("a request takes at most %d records and %d headers", recordsMax, headersMax)

// parser reads the records of a produce request.
type parser struct {
	scanner
	records  []extension.Record
	headers  int
	inRecord bool
}

// parseRecords reads {"records":[...]} or a bare array, or with ndjson a sequence of records. The records point into body.
func parseRecords(body []byte, ndjson bool) ([]extension.Record, error) {
	body, err := withoutBOM(body)
	if err != nil {
		return nil, err
	}
	p := &parser{scanner: scanner{data: body}}
	if ndjson {
		for err == nil && !p.atEnd() {
			err = p.record()
		}
	} else if err = p.envelope(); err == nil && !p.atEnd() {
		err = p.expected("the end of the body")
	}
	if err == nil && len(p.records) == 0 {
		return nil, invalid("the body has no records")
	}
	if err == nil {
		return p.records, nil
	}
	failure := invalid("line %d: %v", p.newlines+1, err)
	if p.inRecord {
		failure.Record, failure.Message = len(p.records), fmt.Sprintf("record %d, %s", len(p.records), failure.Message)
	}
	if errors.Is(err, errTooMany) {
		failure.Code = extension.ErrTooLarge
	}
	return nil, failure
}

func (p *parser) envelope() error {
	if p.peek() == '[' {
		return p.list('[', ']', p.record)
	}
	seen := false
	return p.object(func(name []byte) error {
		if string(name) != "records" || seen {
			return fmt.Errorf(`unexpected field %.64q; send {"records":[{"value":...}]}, or one record per line as %s`, name, ndjsonType)
		}
		seen = true
		return p.list('[', ']', p.record)
	})
}

// fields are the members that an object has had.
type fields uint8

const (
	hasKey fields = 1 << iota
	hasValue
	hasHeaders
	hasTimestamp
)

func (f *fields) add(field fields, name []byte) error {
	if *f&field != 0 {
		return fmt.Errorf("field %q repeats an earlier one", name)
	}
	*f |= field
	return nil
}

func (p *parser) record() error {
	if p.inRecord = true; len(p.records) == recordsMax {
		return errTooMany
	}
	var r extension.Record
	var seen fields
	err := p.object(func(name []byte) (err error) {
		switch string(name) {
		case "headers":
			if err = seen.add(hasHeaders, name); err == nil {
				r.Headers, err = p.headerList()
			}
		case "timestamp":
			if err = seen.add(hasTimestamp, name); err == nil {
				r.Timestamp, err = p.timestamp()
			}
		case "offset": // so that records can be sent as they were read
			_, err = p.content()
		case "partition":
			err = errors.New("a record cannot name its partition; post to /v1/topics/TOPIC/partitions/N/records")
		default:
			err = p.keyOrValue(name, &seen, &r.Key, &r.Value)
		}
		return err
	})
	if err == nil && seen&hasValue == 0 {
		err = errors.New(`"value" is missing; a tombstone has "value":null`)
	}
	if err == nil {
		p.records, p.inRecord = append(p.records, r), false
	}
	return err
}

// keyOrValue reads a member that records and headers have in common.
func (p *parser) keyOrValue(name []byte, seen *fields, key, value *[]byte) (err error) {
	field, encoded := bytes.CutSuffix(name, []byte(base64Suffix))
	target, bit := key, hasKey
	if string(field) == "value" {
		target, bit = value, hasValue
	} else if string(field) != "key" {
		return fmt.Errorf(`unknown field %.64q; the data belongs in "value"`, name)
	}
	if err := seen.add(bit, name); err != nil {
		return err
	}
	quoted := p.peek() == '"'
	if *target, err = p.content(); err != nil || !encoded || *target == nil {
		return err
	}
	if *target, err = decodeBase64(*target); err != nil || !quoted {
		return fmt.Errorf("%s is not a base64 string", name)
	}
	return nil
}

// decodeBase64 accepts the standard and the URL alphabet, with or without padding.
func decodeBase64(text []byte) ([]byte, error) {
	text = bytes.TrimRight(text, "=\r\n")
	decoded, err := base64.RawStdEncoding.AppendDecode([]byte{}, text)
	if err != nil {
		return base64.RawURLEncoding.AppendDecode(decoded[:0], text)
	}
	return decoded, nil
}

// headerList reads [{"key":...,"value":...}], {"name":value} or null.
func (p *parser) headerList() (headers []record.Header, err error) {
	add := func(h record.Header) error {
		if p.headers++; p.headers > headersMax {
			return errTooMany
		}
		headers = append(headers, h)
		return nil
	}
	switch p.peek() {
	case '{':
		err = p.object(func(name []byte) error {
			value, err := p.content()
			if err != nil {
				return err
			}
			return add(record.Header{Key: name, Value: value})
		})
	case '[':
		err = p.list('[', ']', func() error {
			var h record.Header
			var seen fields
			if err := p.object(func(name []byte) error { return p.keyOrValue(name, &seen, &h.Key, &h.Value) }); err != nil {
				return err
			}
			if h.Key == nil {
				return errors.New("a header has no key")
			}
			return add(h)
		})
	default:
		if value, err := p.content(); err != nil || value != nil {
			return nil, errors.New("headers must be an array or an object")
		}
	}
	return headers, err
}

func (p *parser) timestamp() (time.Time, error) {
	quoted := p.peek() == '"'
	text, err := p.content()
	if err != nil || text == nil {
		return time.Time{}, err
	}
	// A quoted number is rejected: "20240131" is more likely a date than milliseconds.
	if millis, err := strconv.ParseUint(string(text), 10, 63); err == nil && !quoted {
		return time.UnixMilli(int64(millis)), nil
	}
	for _, layout := range [...]string{time.RFC3339, "2006-01-02T15:04:05Z0700"} {
		if parsed, err := time.Parse(layout, strings.Replace(string(text), " ", "T", 1)); err == nil && parsed.Year() >= 1970 {
			return parsed, nil
		}
	}
	return time.Time{}, fmt.Errorf("timestamp %.64q is neither an integer of milliseconds since 1970 nor an RFC 3339 time such as 2024-01-31T12:00:00Z", text)
}
