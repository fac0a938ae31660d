package httpapi

import (
	"encoding/base64"
	"strconv"
	"unicode/utf8"

	"ringlog/extension"
	"ringlog/internal/base/goheap"
	"ringlog/internal/base/jsonbytes"
	"ringlog/record/recordjson"
)

const (
	// chunkBytes is how much of a response is encoded before it is written. Each chunk costs net/http two system calls.
	chunkBytes = 192 << 10
	// spareBytes is room for the names and numbers between two pieces, and for what the escaper writes ahead.
	spareBytes = 2 << 10
	// pieceBytes is how much of a field is encoded at once. It is a multiple of 3, so that base64 needs no padding.
	pieceBytes = 6 << 10
)

// escaper also escapes the line breaks that are valid in a JSON string, because Python's line readers split at them.
var escaper = jsonbytes.NewEscaper("\n", "\u0085\u2028\u2029")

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

// flush writes what is encoded and gives up the buffer, so that a stream holds none while it waits for records.
func (e *encoder) flush() error {
	e.writeChunk()
	goheap.Bytes.Recycle(e.out)
	e.out = nil
	return e.err
}

func (e *encoder) writeChunk() {
	if e.err == nil {
		e.err = e.write(e.out)
	}
	e.out = e.out[:0]
}

// makeRoom writes a full chunk, and prepares the buffer for a piece of that size.
func (e *encoder) makeRoom(size int) {
	if len(e.out) >= chunkBytes {
		e.writeChunk()
	}
	if needed := len(e.out) + jsonbytes.EscapeBytes*size + spareBytes; needed > cap(e.out) {
		e.out = goheap.Bytes.Grow(e.out, max(needed, min(8*cap(e.out), chunkBytes)))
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
	e.makeRoom(0)
	e.raw(opening)
	plain := 0 // the bytes at the start that need neither validation nor escapes
	if !binary {
		plain = jsonbytes.PlainASCII(content)
		binary = !jsonbytes.ValidUTF8(content[plain:])
	}
	if binary {
		e.raw(recordjson.Base64Suffix)
	}
	if content == nil {
		e.raw(`":null`)
		return
	}
	for e.raw(`":"`); len(content) > 0; {
		n := min(len(content), pieceBytes)
		e.makeRoom(n)
		switch {
		case binary:
			e.out = base64.StdEncoding.AppendEncode(e.out, content[:n])
		case n <= plain:
			e.out = append(e.out, content[:n]...)
		default:
			for n < len(content) && !utf8.RuneStart(content[n]) {
				n++
			}
			e.out = escaper.Append(append(e.out, content[:plain]...), content[plain:n])
		}
		content, plain = content[n:], max(plain-n, 0)
	}
	e.raw(`"`)
}
