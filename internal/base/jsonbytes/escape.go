package jsonbytes

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// EscapeBytes is the most text that one byte of a string can take.
	EscapeBytes = len(`\u0000`)
	// denseBytes is how much is translated byte by byte after an escape, since one is seldom alone.
	denseBytes = 128

	// shortCharacters can be written as a backslash and the letter at the same place of shortLetters.
	shortCharacters = "\"\\/\b\f\n\r\t"
	shortLetters    = `"\/bfnrt`
)

// Escaper writes the content of JSON strings. It copies plain runs, and translates the text around escapes through a
// table without any branch, so text with many quotes is not much slower than text with few.
type Escaper struct {
	// table has the text of each byte, and the length of that text in the highest byte.
	table [256]uint64
	wide  []wideEscape
}

type wideEscape struct{ raw, escaped []byte }

// NewEscaper returns an Escaper that writes the control characters in short as \n is written, and the others by number.
// It also escapes the characters in wide, which must lie between U+0080 and U+FFFF.
func NewEscaper(short, wide string) *Escaper {
	e := new(Escaper)
	for c := range 256 {
		var entry [8]byte
		text := []byte{byte(c)}
		if c == '"' || c == '\\' || strings.IndexByte(short, byte(c)) >= 0 {
			text = []byte{'\\', shortLetters[strings.IndexByte(shortCharacters, byte(c))]}
		} else if c < ' ' {
			text = fmt.Appendf(nil, `\u%04x`, c)
		}
		entry[7] = byte(copy(entry[:], text))
		e.table[c] = word(entry[:])
	}
	for _, r := range wide {
		e.wide = append(e.wide, wideEscape{utf8.AppendRune(nil, r), fmt.Appendf(nil, `\u%04x`, r)})
	}
	return e
}

// Append appends valid UTF-8 with escapes, but without quotes around it. It may overwrite the spare capacity of dst.
func (e *Escaper) Append(dst, text []byte) []byte {
	from := len(dst)
	for rest := text; ; {
		plain := plainPrefix(rest)
		dst = append(dst, rest[:plain]...)
		if plain == len(rest) {
			break
		}
		end := min(plain+denseBytes, len(rest))
		dst = e.translate(dst, rest[plain:end])
		rest = rest[end:]
	}
	for _, w := range e.wide {
		if bytes.IndexByte(text, w.raw[0]) >= 0 && bytes.Contains(text, w.raw) {
			dst = append(dst[:from], bytes.ReplaceAll(dst[from:], w.raw, w.escaped)...)
		}
	}
	return dst
}

// translate appends at most denseBytes of text. Each store writes a whole entry, and the next overwrites the excess.
func (e *Escaper) translate(dst, text []byte) []byte {
	const mask = 1<<10 - 1 // exceeds denseBytes*EscapeBytes, and saves the bounds check
	dst = slices.Grow(dst, mask+8)
	out, n := (*[mask + 8]byte)(dst[len(dst):cap(dst)]), uint64(0)
	for _, c := range text {
		entry := e.table[c]
		binary.LittleEndian.PutUint64(out[n&mask:n&mask+8], entry)
		n += entry >> 56
	}
	return dst[:len(dst)+int(n)]
}

// unescaped has the character of each letter in shortLetters, and otherwise zero.
var unescaped = func() (table [256]byte) {
	for i := range len(shortLetters) {
		table[shortLetters[i]] = shortCharacters[i]
	}
	return table
}()

// Unescape resolves in place the escapes of the string whose content begins text. It stops at the closing quote, a
// control character, an invalid escape, an unpaired surrogate or the end. It has then turned text[:read] into
// text[:written], and has not changed the rest. It does not check the encoding.
func Unescape(text []byte) (written, read int) {
	read = plainPrefix(text)
	for written = read; read+1 < len(text) && text[read] == '\\'; {
		if c := unescaped[text[read+1]]; c != 0 {
			text[written] = c
			written, read = written+1, read+2
		} else if r, size := DecodeEscape(text[read:]); size > 1 && (r != utf8.RuneError || codeUnit(text[read:]) == r) {
			written += utf8.EncodeRune(text[written:], r) // never longer than its escape
			read += size
		} else {
			break
		}
		found := uint64(0)
		for found == 0 && written+8 <= read && read+8 <= len(text) { // a whole word can be stored without reaching unread text
			w := word(text[read:])
			binary.LittleEndian.PutUint64(text[written:], w)
			found = special(w)
			plain := bits.TrailingZeros64(found) / 8
			written, read = written+plain, read+plain
		}
		if found == 0 {
			plain := copy(text[written:], text[read:read+plainPrefix(text[read:])])
			written, read = written+plain, read+plain
		}
	}
	return written, read
}

// DecodeEscape reads the escape at the start of text. A backslash that begins none stands for itself, with size 1. An
// unpaired surrogate is utf8.RuneError.
func DecodeEscape(text []byte) (r rune, size int) {
	if c := unescaped[ByteAt(text, 1)]; c != 0 {
		return rune(c), 2
	}
	if r = codeUnit(text); r < 0 {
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
