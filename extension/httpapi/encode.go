package httpapi

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"unicode/utf8"

	"ringlog/extension"
	"ringlog/record/recordjson"
)

const (
	// chunkBytes is how much of a response is encoded before it is written.
	chunkBytes = 32 << 10
	// pieceBytes is how much of a field is encoded at once. It is a multiple of 3, so that base64 needs no padding.
	pieceBytes = 6 << 10
)

// encoder writes records in chunks, because their JSON can be many times their size. The first error sticks.
type encoder struct {
	write func([]byte) error
	// binary makes all keys and values base64, and not only those that are not UTF-8.
	binary bool
	out    []byte
	err    error
}

func (e *encoder) raw(text string) { e.out = append(e.out, text...) }

func (e *encoder) number(before string, n int64) {
	e.out = strconv.AppendInt(append(e.out, before...), n, 10)
}

func (e *encoder) flush() error {
	if e.err == nil {
		e.err = e.write(e.out)
	}
	e.out = e.out[:0]
	return e.err
}

func (e *encoder) flushIfFull() {
	if len(e.out) >= chunkBytes {
		e.err = e.flush()
	}
}

// members writes the fields of a record on one line, between two texts.
func (e *encoder) members(before string, r *extension.Record, after string) {
	e.raw(before)
	e.number(`"offset":`, r.Offset)
	e.field(`,"key`, r.Key, e.binary)
	e.field(`,"value`, r.Value, e.binary)
	e.number(`,"timestamp":`, r.Timestamp.UnixMilli())
	opening := `,"headers":[{"key`
	for _, h := range r.Headers {
		e.field(opening, h.Key, false)
		e.field(`,"value`, h.Value, e.binary)
		opening = `},{"key`
	}
	if len(r.Headers) > 0 {
		e.raw("}]")
	}
	e.raw(after)
}

// field completes the name with which opening ends, and writes its value.
func (e *encoder) field(opening string, content []byte, binary bool) {
	e.flushIfFull()
	e.raw(opening)
	if binary = binary || !utf8.Valid(content); binary {
		e.raw(recordjson.Base64Suffix)
	}
	if content == nil {
		e.raw(`":null`)
		return
	}
	for e.raw(`":"`); len(content) > 0; e.flushIfFull() {
		n := min(len(content), pieceBytes)
		if binary {
			e.out = base64.StdEncoding.AppendEncode(e.out, content[:n])
		} else {
			for n < len(content) && !utf8.RuneStart(content[n]) {
				n++
			}
			e.out = escapeLineBreaks(appendEscaped(e.out, content[:n]), len(e.out))
		}
		content = content[n:]
	}
	e.raw(`"`)
}

func appendEscaped(dst, text []byte) []byte {
	const digits = "0123456789abcdef"
	for ; ; text = text[1:] {
		n := recordjson.PlainPrefix(text)
		if dst, text = append(dst, text[:n]...), text[n:]; len(text) == 0 {
			return dst
		}
		switch c := text[0]; c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, `\n`...)
		default:
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		}
	}
}

// lineBreaks are valid in a JSON string, but Python's line readers split at them.
var lineBreaks = [...]struct{ raw, escaped []byte }{
	{[]byte("\u0085"), []byte(`\u0085`)}, {[]byte("\u2028"), []byte(`\u2028`)}, {[]byte("\u2029"), []byte(`\u2029`)},
}

// escapeLineBreaks changes text[from:].
func escapeLineBreaks(text []byte, from int) []byte {
	for _, b := range lineBreaks {
		if bytes.IndexByte(text[from:], b.raw[0]) >= 0 && bytes.Contains(text[from:], b.raw) {
			text = append(text[:from], bytes.ReplaceAll(text[from:], b.raw, b.escaped)...)
		}
	}
	return text
}
