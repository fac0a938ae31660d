// Package flattoml reads TOML files that are lists of keys and values: broker settings, plans and
// workloads. Values are returned as text, so that they are parsed like the flags of the same name.
package flattoml

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2/unstable"
)

// Entry is a key with its value, or a table header.
type Entry struct {
	Line    int
	Key     []string // the dotted parts
	IsTable bool     // a header such as [hardware]
	IsList  bool
	Values  []string // one, unless IsList
	Err     error    // the value has no text form
}

// Name returns the key with its dots.
func (e Entry) Name() string { return strings.Join(e.Key, ".") }

// SyntaxError reports text that is not TOML.
type SyntaxError struct {
	Line    int
	Message string
}

func (e *SyntaxError) Error() string { return e.Message }

// Parse returns the entries up to the first syntax error. It does not check for repeated keys.
func Parse(text []byte) (entries []Entry, _ *SyntaxError) {
	text = plainPunctuation(text)
	var parser unstable.Parser
	for parser.Reset(text); parser.NextExpression(); {
		node := parser.Expression()
		entry := Entry{IsTable: node.Kind != unstable.KeyValue}
		for key := node.Key(); key.Next(); {
			entry.Key, entry.Line = append(entry.Key, string(key.Node().Data)), parser.Shape(key.Node().Raw).Start.Line
		}
		if !entry.IsTable {
			entry.IsList = node.Value().Kind == unstable.Array
			entry.Values, entry.Err = values(node.Value())
		}
		entries = append(entries, entry)
	}
	if err := parser.Error(); err != nil {
		return entries, locate(text, err)
	}
	return entries, nil
}

func values(node *unstable.Node) (texts []string, err error) {
	text := string(node.Data)
	switch node.Kind {
	case unstable.String, unstable.Bool:
		return []string{text}, nil
	case unstable.Integer:
		number, err := strconv.ParseInt(text, 0, 64)
		if err != nil {
			return nil, fmt.Errorf("%s is not a number of 64 bits", text)
		}
		return []string{strconv.FormatInt(number, 10)}, nil
	case unstable.Float:
		return []string{strings.ReplaceAll(text, "_", "")}, nil
	case unstable.Array:
		for children := node.Children(); children.Next(); {
			items, err := values(children.Node())
			if err != nil {
				return nil, err
			}
			texts = append(texts, items...)
		}
		return texts, nil
	}
	return nil, fmt.Errorf("a value of kind %s is not supported", strings.ToLower(node.Kind.String()))
}

// locate adds the line to an error of the parser, and corrects its message: the parser names the
// first byte of a character, and does not know why a value lacks quotes.
func locate(text []byte, err error) *SyntaxError {
	at, message := len(text), err.Error()
	if syntax, ok := errors.AsType[*unstable.ParserError](err); ok && len(syntax.Highlight) > 0 {
		at = min(max(cap(text)-cap(syntax.Highlight), 0), len(text)) // Highlight is a slice of text
	}
	if character, size := utf8.DecodeRune(text[at:]); size > 1 {
		message = strings.Replace(message, fmt.Sprintf("%#U", text[at]), fmt.Sprintf("%#U", character), 1)
	} else if size == 1 && character == utf8.RuneError {
		message = fmt.Sprintf("byte 0x%02X is not UTF-8; save the file as UTF-8", text[at])
	}
	if start := bytes.LastIndexByte(text[:at], '\n') + 1; unquoted.Match(text[start:min(at+1, len(text))]) {
		message += `; TOML strings need quotes, and so do numbers with units or commas, as in "7d"`
	}
	return &SyntaxError{1 + bytes.Count(text[:at], []byte("\n")), message}
}
