package recordjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"ringlog/internal/base/jsonbytes"
)

const binaryHint = `; put binary data into "key_base64" and "value_base64"`

// indexDepthMax bounds the recursion where Limits does not.
const indexDepthMax = 512

var errEncoding = errors.New("the text is not valid UTF-8" + binaryHint)

// Limits bound the nesting of a value and the headers of all records of a Scanner. Zero is no limit.
type Limits struct{ Depth, Headers int }

// Scanner reads JSON in one pass and unescapes strings in place. Unlike encoding/json, it rejects invalid UTF-8 and
// unpaired surrogates instead of replacing them, which would change the stored bytes.
type Scanner struct {
	data     []byte
	at       int
	newlines int // before at

	limits      Limits
	headerCount int
}

// NewScanner returns a scanner that overwrites data.
func NewScanner(data []byte, limits Limits) *Scanner { return &Scanner{data: data, limits: limits} }

// Line returns the number of the current line, from 1.
func (s *Scanner) Line() int { return s.newlines + 1 }

// Peek skips white space and returns the next byte, or 0 at the end.
func (s *Scanner) Peek() byte {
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

// AtEnd reports whether only white space is left.
func (s *Scanner) AtEnd() bool { return s.Peek() == 0 && s.at == len(s.data) }

// take consumes c if it is next.
func (s *Scanner) take(c byte) bool {
	found := s.Peek() == c
	if found {
		s.at++
	}
	return found
}

// Expected returns the error for a text that does not continue with what.
func (s *Scanner) Expected(what string) error {
	if s.AtEnd() {
		return fmt.Errorf("expected %s, but the JSON ends", what)
	}
	found, _ := utf8.DecodeRune(s.data[s.at:])
	return fmt.Errorf("expected %s, found %q%s", what, found, syntaxHint(s.data, s.at))
}

// syntaxHint names the common ways in which text is almost JSON at a position.
func syntaxHint(text []byte, at int) string {
	switch before, rest := bytes.TrimSpace(text[:at]), text[at:]; {
	case bytes.HasPrefix(rest, []byte("NaN")), bytes.HasPrefix(rest, []byte("Infinity")):
		return "; JSON has no NaN or Infinity, write null or leave the field out"
	case bytes.HasSuffix(before, []byte(",")) && bytes.IndexAny(rest, "}]") == 0:
		return "; remove the trailing comma"
	case bytes.IndexAny(rest, "/#`") == 0:
		return "; remove comments and Markdown fences"
	}
	return ""
}

// malformed describes the fault in a value that is not valid JSON.
func malformed(raw []byte) error {
	err, hint := json.Unmarshal(raw, new(json.RawMessage)), ""
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		hint = syntaxHint(raw, max(min(int(syntax.Offset), len(raw))-1, 0))
	}
	return fmt.Errorf("malformed value: %w%s", err, hint)
}

// Array calls element when the scanner is at each one.
func (s *Scanner) Array(element func() error) error { return s.list('[', ']', element) }

// list calls element for each entry between two brackets.
func (s *Scanner) list(open, end byte, element func() error) error {
	if !s.take(open) {
		return s.Expected(strconv.QuoteRune(rune(open)))
	}
	if s.take(end) {
		return nil
	}
	for {
		if err := element(); err != nil || s.take(end) {
			return err
		}
		if !s.take(',') {
			return s.Expected("',' or " + strconv.QuoteRune(rune(end)))
		}
	}
}

// Object calls member with each name, when the scanner is at its value.
func (s *Scanner) Object(member func(name []byte) error) error {
	return s.list('{', '}', func() error {
		name, err := s.text()
		if err != nil {
			return err
		}
		if !s.take(':') {
			return s.Expected("':'")
		}
		return member(name)
	})
}

// text reads a string. The result is never nil without an error.
func (s *Scanner) text() ([]byte, error) {
	if !s.take('"') {
		return nil, s.Expected("a string in double quotes")
	}
	rest := s.data[s.at:]
	plain := jsonbytes.PlainASCII(rest)
	if jsonbytes.ByteAt(rest, plain) == '"' {
		s.at += plain + 1
		return rest[:plain:plain], nil
	}
	written, read := jsonbytes.Unescape(rest[plain:])
	written, read = plain+written, plain+read
	s.at += read
	switch {
	case !jsonbytes.ValidUTF8(rest[plain:written]):
		return nil, errEncoding
	case read == len(rest):
		return nil, errors.New("a string does not end")
	case rest[read] == '"':
		s.at++
		return rest[:written:written], nil
	case rest[read] != '\\':
		return nil, fmt.Errorf("a string contains an unescaped %q", rest[read])
	}
	if _, size := jsonbytes.DecodeEscape(rest[read:]); size > 1 {
		return nil, errors.New("a string contains an unpaired surrogate" + binaryHint)
	}
	return nil, errors.New(`a string contains an invalid escape; write a backslash as \\`)
}

// Content reads any value: nil for null, the characters of a string, and otherwise the JSON text as it was sent.
func (s *Scanner) Content() ([]byte, error) {
	if s.Peek() == '"' {
		return s.text()
	}
	raw, err := s.raw()
	if string(raw) == "null" {
		return nil, nil
	}
	return raw, err
}

// raw reads any value as the JSON text that was sent.
func (s *Scanner) raw() ([]byte, error) {
	s.Peek()
	rest := s.data[s.at:]
	index := jsonbytes.Index{DepthMax: cmp.Or(s.limits.Depth, indexDepthMax) - 1}
	end := index.Scan(rest)
	if end < 0 || end < len(rest) && !endsValue(rest[end]) {
		var err error
		if end, err = s.diagnose(); err != nil {
			return nil, err
		}
	}
	raw := rest[:end:end]
	if !jsonbytes.ValidUTF8(raw) {
		return nil, errEncoding
	}
	s.at, s.newlines = s.at+len(raw), s.newlines+bytes.Count(raw, []byte{'\n'})
	return raw, nil
}

// diagnose finds the fault of the next value, or its end if it is only too deep for an Index.
func (s *Scanner) diagnose() (end int, err error) {
	raw, err := s.delimit()
	switch {
	case err != nil:
		return 0, err
	case len(raw) == 0:
		return 0, s.Expected("a value")
	case !json.Valid(raw):
		return 0, malformed(raw)
	}
	return len(raw), nil
}

func endsValue(c byte) bool { return c == ',' || c == '}' || c == ']' || c <= ' ' }

// delimit returns the unchecked text of the next value.
func (s *Scanner) delimit() ([]byte, error) {
	rest, depth, quoted := s.data[s.at:], 0, false
	for i := 0; i < len(rest); i++ {
		switch c := rest[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			if depth++; s.limits.Depth > 0 && depth > s.limits.Depth {
				return nil, fmt.Errorf("a value is nested more than %d levels deep", s.limits.Depth)
			}
		case depth == 0 && endsValue(c):
			return rest[:i:i], nil
		case c == '}' || c == ']':
			depth--
		}
	}
	return rest, nil
}
