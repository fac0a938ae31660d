package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"ringlog/admin/schemas"
	"ringlog/admin/search"
)

// shown is a key, value or header as text.
type shown struct {
	// Format is null, text, json, hex, avro, protobuf, msgpack, cbor or int.
	Format    string `json:"format"`
	Text      string `json:"text"`
	Size      int    `json:"size"`
	Truncated bool   `json:"truncated,omitempty"`
	Schema    uint32 `json:"schema_id,omitempty"`
	// Note says why it is not decoded.
	Note string `json:"note,omitempty"`
	// Pieces are the text around the matches of a search. Those at odd positions are the matches.
	Pieces []string `json:"highlight,omitempty"`
}

// show renders at most limit bytes of text, without a schema registry.
func show(e excerpt, format search.Format, limit int, multiline bool) shown {
	return decode(context.Background(), nil, nil, e, format).render(limit, multiline)
}

// decodedExcerpt is an excerpt in readable form.
type decodedExcerpt struct {
	search.Decoded
	stored excerpt
	err    error
}

var errCut = errors.New("too large to decode on this page")

// decode treats an excerpt that is cut as text or hex.
func decode(ctx context.Context, registry *schemas.Decoder, header []byte, e excerpt, format search.Format) decodedExcerpt {
	d := decodedExcerpt{Decoded: search.Decoded{Format: format, Data: e.Data}, stored: e}
	switch {
	case !e.cut():
		d.Decoded, d.err = search.Decode(ctx, registry, header, e.Data, format)
	case format == search.Text || format == search.Hex:
	case search.IsText(wholeRunes(e.Data)):
		d.Format = search.Text
	default:
		_, framed := schemas.Frame(header, e.Data)
		if d.Format = search.Hex; format != search.Auto || framed && registry != nil && registry.Registry != nil {
			d.err = errCut
		}
	}
	return d
}

// wholeRunes drops a last character that is incomplete.
func wholeRunes(data []byte) []byte {
	for i := max(0, len(data)-utf8.UTFMax); i < len(data); i++ {
		if !utf8.FullRune(data[i:]) {
			return data[:i]
		}
	}
	return data
}

// render never parses JSON into numbers, so 64-bit integers stay exact.
func (d decodedExcerpt) render(limit int, multiline bool) shown {
	if d.stored.Size < 0 {
		return shown{Format: string(search.Null)}
	}
	s := shown{Format: string(d.Format), Size: d.stored.Size, Schema: d.Schema}
	if d.err != nil {
		s.Note = fmt.Sprintf("%.*s", reasonRunesMax, d.err)
	}
	switch d.Format {
	case search.Null:
	case search.Hex:
		data := d.Data[:min(len(d.Data), limit/4)]
		if s.Text, s.Truncated = hex.EncodeToString(data), len(data) < s.Size; multiline {
			s.Text = hex.Dump(data)
		}
	case search.Text:
		data := d.Data[:min(len(d.Data), limit)]
		s.Text, s.Truncated = strings.Map(search.VisibleRune, string(data)), len(data) < s.Size
	default:
		s.Text, s.Truncated = layOutJSON(d.Data, limit, multiline)
	}
	return s
}

// layOutJSON replaces the spacing of valid JSON. Unlike json.Indent it stops at a limit, which deep nesting needs.
func layOutJSON(data []byte, limit int, multiline bool) (text string, truncated bool) {
	var out []byte
	depth, quoted := 0, false
	lineBreak := func() {
		if multiline {
			out = append(append(out, '\n'), strings.Repeat("  ", depth)...)
		}
	}
	i := 0
	for ; i < len(data) && len(out) < limit; i++ {
		switch c := data[i]; {
		case quoted && c == '\\':
			out, i = append(out, c, data[i+1]), i+1
		case c == '"':
			out, quoted = append(out, c), !quoted
		case quoted:
			out = append(out, c)
		case c == '{' || c == '[':
			out = append(out, c)
			if rest := bytes.TrimLeft(data[i+1:], " \t\r\n"); rest[0] == '}' || rest[0] == ']' {
				out, i = append(out, rest[0]), len(data)-len(rest)
			} else {
				depth++
				lineBreak()
			}
		case c == '}' || c == ']':
			depth--
			lineBreak()
			out = append(out, c)
		case c == ':' || c == ',' && !multiline:
			out = append(out, c, ' ')
		case c == ',':
			out = append(out, c)
			lineBreak()
		case c > ' ':
			out = append(out, c)
		}
	}
	return strings.Map(search.VisibleRune, string(out)), len(bytes.TrimSpace(data[i:])) > 0
}
