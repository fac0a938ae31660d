package search

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math/bits"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	documentTokensMax = 128 << 10
	documentDepthMax  = 512
	// escapeBytes is the most text that one byte of a string can take.
	escapeBytes = len(`\u0000`)
)

// document is JSON text with an index of its names and values. One pass validates and indexes it; only the values that
// are used get decoded.
type document struct {
	text []byte
	// tokens are in the order of the text. The children of an object alternate between name and value.
	tokens   []token
	tooLarge bool
	escapes  bool
	scratch  []byte
}

// token is text[start:end]. The token after its descendants has the index next.
type token struct{ start, end, next int32 }

func validJSON(data []byte) bool { return utf8.Valid(data) && json.Valid(data) }

// parse returns errMalformed or errTooLarge. It does not check the encoding of strings.
func (d *document) parse(text []byte) error {
	d.text, d.tokens, d.tooLarge, d.escapes = text, d.tokens[:0], false, false
	end := d.value(skipSpace(text, 0), 0)
	if d.tooLarge {
		return errTooLarge
	}
	if end < 0 || skipSpace(text, end) != len(text) {
		return errMalformed
	}
	return nil
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }

func skipSpace(text []byte, at int) int {
	for at < len(text) && isSpace(text[at]) {
		at++
	}
	return at
}

func byteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

// value indexes the value that starts at an offset. Like the functions that it calls, it returns the end, or -1.
func (d *document) value(at, depth int) (end int) {
	index := len(d.tokens)
	if index >= documentTokensMax || depth > documentDepthMax {
		d.tooLarge = true
		return -1
	}
	d.tokens = append(d.tokens, token{})
	switch byteAt(d.text, at) {
	case '"':
		end = d.stringEnd(at + 1)
	case '{':
		end = d.children(at+1, depth+1, '}')
	case '[':
		end = d.children(at+1, depth+1, ']')
	case 't':
		end = wordEnd(d.text, at, "true")
	case 'f':
		end = wordEnd(d.text, at, "false")
	case 'n':
		end = wordEnd(d.text, at, "null")
	default:
		end = numberEnd(d.text, at)
	}
	d.tokens[index] = token{int32(at), int32(end), int32(len(d.tokens))}
	return end
}

func (d *document) children(at, depth int, closing byte) int {
	text := d.text
	if at = skipSpace(text, at); byteAt(text, at) == closing {
		return at + 1
	}
	for {
		if closing == '}' {
			end := d.stringEnd(at + 1)
			if end < 0 || text[at] != '"' {
				return -1
			}
			d.tokens = append(d.tokens, token{int32(at), int32(end), int32(len(d.tokens) + 1)})
			if at = skipSpace(text, end); byteAt(text, at) != ':' {
				return -1
			}
			at = skipSpace(text, at+1)
		}
		if at = d.value(at, depth); at < 0 {
			return -1
		}
		switch at = skipSpace(text, at); byteAt(text, at) {
		case closing:
			return at + 1
		case ',':
			at = skipSpace(text, at+1)
		default:
			return -1
		}
	}
}

// eachByte repeats a byte across a word when multiplied by it.
const eachByte = 0x0101010101010101

func (d *document) stringEnd(at int) int {
	for text := d.text; at < len(text); {
		if at+8 <= len(text) { // skips to the first quote, backslash or control character of eight bytes
			w := binary.LittleEndian.Uint64(text[at:])
			found := (((w ^ '"'*eachByte) - eachByte) | ((w ^ '\\'*eachByte) - eachByte) | (w - ' '*eachByte)) &^ w & (0x80 * eachByte)
			if at += bits.TrailingZeros64(found) / 8; found == 0 {
				continue
			}
		}
		switch c := text[at]; {
		case c == '"':
			return at + 1
		case c == '\\':
			_, size := decodeEscape(text[at:])
			if size == 1 {
				return -1
			}
			at, d.escapes = at+size, true
		case c < ' ':
			return -1
		default:
			at++
		}
	}
	return -1
}

func wordEnd(text []byte, at int, word string) int {
	if end := at + len(word); end <= len(text) && string(text[at:end]) == word {
		return end
	}
	return -1
}

func numberEnd(text []byte, at int) int {
	if byteAt(text, at) == '-' {
		at++
	}
	if byteAt(text, at) == '0' {
		at++
	} else {
		at = digitsEnd(text, at)
	}
	if byteAt(text, at) == '.' {
		at = digitsEnd(text, at+1)
	}
	if byteAt(text, at)|0x20 == 'e' {
		if sign := byteAt(text, at+1); sign == '+' || sign == '-' {
			at++
		}
		at = digitsEnd(text, at+1)
	}
	return at
}

func digitsEnd(text []byte, start int) int {
	at := start
	for at < len(text) && text[at]-'0' <= 9 {
		at++
	}
	if at == start {
		return -1
	}
	return at
}

// decodeEscape reads the escape at the start of text. A backslash that begins none stands for itself, with size 1.
func decodeEscape(text []byte) (r rune, size int) {
	if r = codeUnit(text); r < 0 {
		if i := strings.IndexByte(`"\/bfnrt`, byteAt(text, 1)); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2
		}
		return '\\', 1
	}
	if utf16.IsSurrogate(r) {
		if r = utf16.DecodeRune(r, codeUnit(text[6:])); r != utf8.RuneError {
			return r, 12
		}
	}
	return r, 6
}

// codeUnit reads \uXXXX, or returns -1.
func codeUnit(text []byte) (r rune) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	for _, c := range text[2:6] {
		if c-'0' > 9 && (c|0x20)-'a' > 5 {
			return -1
		}
		r = r<<4 | rune(c&15+9*(c>>6))
	}
	return r
}

func (d *document) raw(index int32) []byte { return d.text[d.tokens[index].start:d.tokens[index].end] }

// content returns a string without quotes and escapes. It is valid until the next call.
func (d *document) content(index int32) []byte {
	return d.unescape(d.text[d.tokens[index].start+1 : d.tokens[index].end-1])
}

// unescape resolves the escapes in a part of the text. The result is valid until the next call.
func (d *document) unescape(text []byte) []byte {
	if !d.escapes || !hasEscape(text) {
		return text
	}
	for d.scratch = d.scratch[:0]; ; {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			d.scratch = append(d.scratch, text...)
			return d.scratch
		}
		r, size := decodeEscape(text[at:])
		d.scratch, text = utf8.AppendRune(append(d.scratch, text[:at]...), r), text[at+size:]
	}
}

// member returns the last value of an object with a name, or zero, and the total size of the object's names.
func (d *document) member(object int32, name string) (found int32, searched int) {
	for i, end := object+1, d.tokens[object].next; i < end; i = d.tokens[i+1].next {
		quoted := d.raw(i)
		searched += len(quoted)
		if size := len(quoted) - 2; size < len(name) || size > escapeBytes*len(name) || size > 0 && quoted[1] != name[0] && quoted[1] != '\\' {
			continue
		}
		if string(d.content(i)) == name {
			found = i + 1
		}
	}
	return found, searched
}

// element returns the value at a position of an array, or zero.
func (d *document) element(array int32, position int) int32 {
	for i := array + 1; i < d.tokens[array].next; i = d.tokens[i].next {
		if position--; position < 0 {
			return i
		}
	}
	return 0
}
