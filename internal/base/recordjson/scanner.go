package httpapi

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// depthMax bounds the nesting of a JSON value.
const depthMax = 64

var errEncoding = errors.New("the text is not valid UTF-8; send binary data in a _base64 field")

// scanner reads JSON in one pass and unescapes strings in place. Unlike encoding/json, it rejects invalid UTF-8 and
// unpaired surrogates instead of replacing them, which would change the stored bytes.
type scanner struct {
	data     []byte
	at       int
	newlines int // before at
}

// peek skips white space and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.data); s.at++ {
		switch c := s.data[s.at]; c {
		case '\n':
			s.newlines++
		case ' ', '\t', '\r':
		default:
			return c
		}
	}
	return 0
}

func (s *scanner) atEnd() bool { return s.peek() == 0 && s.at == len(s.data) }

// take consumes c if it is next.
func (s *scanner) take(c byte) bool {
	found := s.peek() == c
	if found {
		s.at++
	}
	return found
}

func (s *scanner) expected(what string) error {
	if s.atEnd() {
		return fmt.Errorf("expected %s, but the body ends", what)
	}
	found, _ := utf8.DecodeRune(s.data[s.at:])
	return fmt.Errorf("expected %s, found %q", what, found)
}

// list calls element for each entry between two brackets.
func (s *scanner) list(open, end byte, element func() error) error {
	if !s.take(open) {
		return s.expected(strconv.QuoteRune(rune(open)))
	}
	if s.take(end) {
		return nil
	}
	for {
		if err := element(); err != nil || s.take(end) {
			return err
		}
		if !s.take(',') {
			return s.expected("',' or " + strconv.QuoteRune(rune(end)))
		}
	}
}

// object calls member with each name, when the scanner is at its value.
func (s *scanner) object(member func(name []byte) error) error {
	return s.list('{', '}', func() error {
		name, err := s.text()
		if err != nil {
			return err
		}
		if !s.take(':') {
			return s.expected("':'")
		}
		return member(name)
	})
}

// text reads a string. The result is never nil without an error.
func (s *scanner) text() ([]byte, error) {
	if !s.take('"') {
		return nil, s.expected("a string in double quotes")
	}
	for start, end := s.at, s.at; ; {
		plain := s.data[s.at : s.at+plainPrefix(s.data[s.at:])]
		if !utf8.Valid(plain) {
			return nil, errEncoding
		}
		if end != s.at {
			copy(s.data[end:], plain)
		}
		switch end, s.at = end+len(plain), s.at+len(plain); {
		case s.at == len(s.data):
			return nil, errors.New("a string does not end")
		case s.data[s.at] == '"':
			s.at++
			return s.data[start:end:end], nil
		case s.data[s.at] != '\\':
			return nil, fmt.Errorf("a string contains an unescaped %q", s.data[s.at])
		}
		r, err := s.escape()
		if err != nil {
			return nil, err
		}
		end += utf8.EncodeRune(s.data[end:], r) // never longer than its escape
	}
}

func (s *scanner) escape() (rune, error) {
	if s.at+1 < len(s.data) {
		if i := strings.IndexByte(`"\/bfnrt`, s.data[s.at+1]); i >= 0 {
			s.at += 2
			return rune("\"\\/\b\f\n\r\t"[i]), nil
		}
	}
	r, ok := s.codeUnit()
	if !ok {
		return 0, errors.New(`a string contains an invalid escape; write a backslash as \\`)
	}
	if utf16.IsSurrogate(r) {
		low, _ := s.codeUnit()
		if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
			return 0, errors.New("a string contains an unpaired surrogate")
		}
	}
	return r, nil
}

// codeUnit reads a \u escape.
func (s *scanner) codeUnit() (r rune, ok bool) {
	digits, found := bytes.CutPrefix(s.data[s.at:], []byte(`\u`))
	if !found || len(digits) < 4 {
		return 0, false
	}
	n, err := strconv.ParseUint(string(digits[:4]), 16, 16)
	if err == nil {
		s.at += 6
	}
	return rune(n), err == nil
}

// content reads any value: nil for null, the characters of a string, and otherwise the JSON text as it was sent.
func (s *scanner) content() ([]byte, error) {
	if s.peek() == '"' {
		return s.text()
	}
	raw, err := s.delimit()
	switch {
	case err != nil:
		return nil, err
	case len(raw) == 0:
		return nil, s.expected("a value")
	case !json.Valid(raw):
		return nil, fmt.Errorf("malformed value: %w", json.Unmarshal(raw, new(json.RawMessage)))
	case !utf8.Valid(raw):
		return nil, errEncoding
	}
	s.at, s.newlines = s.at+len(raw), s.newlines+bytes.Count(raw, []byte{'\n'})
	if string(raw) == "null" {
		return nil, nil
	}
	return raw, nil
}

// delimit returns the unchecked text of the next value, which is not a string.
func (s *scanner) delimit() ([]byte, error) {
	rest, depth, quoted := s.data[s.at:], 0, false
	for i := 0; i < len(rest); i++ {
		switch c := rest[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			if depth++; depth > depthMax {
				return nil, fmt.Errorf("a value is nested more than %d levels deep", depthMax)
			}
		case depth == 0 && (c == ',' || c == '}' || c == ']' || c <= ' '):
			return rest[:i:i], nil
		case c == '}' || c == ']':
			depth--
		}
	}
	return rest, nil
}

// plainPrefix returns how many bytes at the start of text need no escape in a JSON string.
func plainPrefix(text []byte) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(text); n += 8 {
		word := binary.LittleEndian.Uint64(text[n:])
		// A subtraction sets the high bit of the first byte that is below ' ' or equals '"' or '\\'.
		if special := ((word - ' '*ones) | ((word ^ '"'*ones) - ones) | ((word ^ '\\'*ones) - ones)) &^ word & highs; special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}
