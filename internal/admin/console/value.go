package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"ringlog/internal/admin/schemas"
)

// The formats that a request can ask for.
const (
	formatAuto = ""
	formatText = "text"
	formatJSON = "json"
	formatHex  = "hex"
)

// shown is a key, value or header as text.
type shown struct {
	// Format is null, text, json, hex, avro or protobuf.
	Format    string `json:"format"`
	Text      string `json:"text"`
	Size      int    `json:"size"`
	Truncated bool   `json:"truncated,omitempty"`
	Schema    uint32 `json:"schema_id,omitempty"`
	// Note says why it is not decoded.
	Note string `json:"note,omitempty"`
}

// show renders at most limit bytes of text. JSON is never parsed into numbers, so 64-bit integers stay exact.
func show(e excerpt, format string, limit int, multiline bool) shown {
	if e.Size < 0 {
		return shown{Format: "null"}
	}
	data, whole := e.Data, len(e.Data) == e.Size
	s := shown{Format: formatText, Size: e.Size}
	start := bytes.TrimLeft(data, " \t\r\n")
	structured := len(start) > 0 && (start[0] == '{' || start[0] == '[')
	switch {
	case whole && (format == formatJSON || format == formatAuto && structured) && utf8.Valid(data) && json.Valid(data):
		s.Format = formatJSON
		s.Text, s.Truncated = layOutJSON(data, limit, multiline)
	case format == formatHex || format != formatText && !isText(data, whole):
		s.Format, data = formatHex, data[:min(len(data), limit/4)]
		if s.Text, s.Truncated = hex.EncodeToString(data), len(data) < e.Size; multiline {
			s.Text = hex.Dump(data)
		}
	default:
		data = data[:min(len(data), limit)]
		s.Text, s.Truncated = strings.Map(visibleRune, string(data)), len(data) < e.Size
	}
	return s
}

// visibleRune replaces control characters, including those that reverse the direction of text.
func visibleRune(r rune) rune {
	if r != '\n' && r != '\t' && r != '\r' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
		return utf8.RuneError
	}
	return r
}

// isText allows data that is not whole to end inside a character.
func isText(data []byte, whole bool) bool {
	for len(data) > 0 && (whole || utf8.FullRune(data)) {
		r, size := utf8.DecodeRune(data)
		if r == utf8.RuneError && size == 1 || unicode.IsControl(r) && visibleRune(r) != r {
			return false
		}
		data = data[size:]
	}
	return true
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
	return strings.Map(visibleRune, string(out)), len(bytes.TrimSpace(data[i:])) > 0
}

// presenter renders the records of one request.
type presenter struct {
	ctx       context.Context
	format    string
	limit     int
	multiline bool
	decoder   schemas.Decoder
}

func (c *Console) newPresenter(r *request, limit int, multiline bool) (*presenter, error) {
	format := r.text("format")
	if !slices.Contains([]string{formatAuto, formatText, formatJSON, formatHex}, format) {
		return nil, invalid("format must be text, json or hex")
	}
	return &presenter{r.ctx, format, limit, multiline, schemas.Decoder{Registry: c.Registry}}, nil
}

// show decodes data that names a schema, if there is a registry.
func (p *presenter) show(e excerpt) shown {
	id, framed := schemas.ID(e.Data)
	plain := show(e, p.format, p.limit, p.multiline)
	if !framed || p.decoder.Registry == nil || p.format == formatText || p.format == formatHex {
		return plain
	}
	if len(e.Data) < e.Size && len(e.Data) <= schemas.RecordBytesMax {
		plain.Note = "too large to decode in a list; open the record"
		return plain
	}
	text, format, err := p.decoder.Decode(p.ctx, e.Data)
	if err != nil {
		plain.Note = err.Error()
		return plain
	}
	decoded := shown{Format: format, Size: e.Size, Schema: id}
	decoded.Text, decoded.Truncated = layOutJSON(text, p.limit, p.multiline)
	return decoded
}

type recordRow struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// Timestamp is in Unix milliseconds.
	Timestamp   int64       `json:"timestamp"`
	Key         shown       `json:"key"`
	Value       shown       `json:"value"`
	Headers     []headerRow `json:"headers"`
	HeaderCount int         `json:"header_count"`
	Error       string      `json:"error,omitempty"`
}

type headerRow struct {
	Name  shown `json:"name"`
	Value shown `json:"value"`
}

func (p *presenter) row(partition int32, r *scannedRecord) recordRow {
	row := recordRow{Partition: partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: p.show(r.Key), Value: p.show(r.Value),
		Headers: []headerRow{}, HeaderCount: r.HeaderCount, Error: r.Error}
	for _, h := range r.Headers {
		row.Headers = append(row.Headers, headerRow{show(h[0], formatText, headerBytesMax, false), show(h[1], formatAuto, headerBytesMax, false)})
	}
	return row
}

// Time is the record's timestamp as text.
func (r recordRow) Time() string { return formatMillis(r.Timestamp) }
