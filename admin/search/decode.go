package search

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"

	"ringlog/admin/schemas"
	"ringlog/internal/base/jsonbytes"
)

// Format is the encoding of a key or value.
type Format string

// The formats that can be chosen. Auto never yields an integer, since any bytes of the right length would be one.
const (
	Auto        Format = ""
	Text        Format = "text"
	JSON        Format = "json"
	Hex         Format = "hex"
	Registry    Format = "registry"
	MessagePack Format = "msgpack"
	CBOR        Format = "cbor"
	Integer     Format = "int"
)

// Null is the format of a decoded key or value that is absent.
const Null Format = "null"

// Formats returns the names that ParseFormat accepts.
func Formats() []string {
	return []string{"auto", string(Text), string(JSON), string(Hex), string(Registry), string(MessagePack), string(CBOR), string(Integer)}
}

// ParseFormat also accepts the empty name for Auto.
func ParseFormat(name string) (Format, error) {
	if name == "" || name == "auto" {
		return Auto, nil
	}
	if !slices.Contains(Formats(), name) {
		return Auto, fmt.Errorf("unknown format %.40q: expected auto, text, json, hex, registry, msgpack, cbor or int", name)
	}
	return Format(name), nil
}

// Decoded is a key or value in readable form.
type Decoded struct {
	// Format is null, text, hex, json, avro, protobuf, msgpack, cbor or int.
	Format Format
	// Data is valid JSON if IsJSON, and otherwise the original bytes. It may share memory with the input.
	Data []byte
	// Schema is the registry's schema id, or zero.
	Schema uint32
}

// IsJSON reports whether Data is JSON text.
func (d Decoded) IsJSON() bool { return d.Format != Null && d.Format != Text && d.Format != Hex }

var errNoRegistry = errors.New("the data names a schema, but no schema registry is configured")

// Decode decodes a whole key or value; nil is null. The registry may be nil. With an error, the result is still usable:
// it is the data as text or hex. header is from Record.SchemaHeader, or nil.
func Decode(ctx context.Context, registry *schemas.Decoder, header, data []byte, format Format) (Decoded, error) {
	decoded, err := convert(ctx, registry, header, data, format)
	return classify(decoded, format), err
}

// classify completes a result of convert.
func classify(decoded Decoded, format Format) Decoded {
	switch data := decoded.Data; {
	case decoded.Format != Auto:
	case mayBeJSON(data, format) && validJSON(data):
		decoded.Format = JSON
	case IsText(data):
		decoded.Format = Text
	default:
		decoded.Format = Hex
	}
	return decoded
}

// convert turns binary formats into JSON. It returns other data as Auto, because telling JSON, text and hex apart
// takes a pass that most searches do not need.
func convert(ctx context.Context, registry *schemas.Decoder, header, data []byte, format Format) (Decoded, error) {
	frame, framed := schemas.Frame(header, data)
	id, _ := schemas.ID(frame)
	connected := registry != nil && registry.Registry != nil
	decoded := Decoded{Format: format}
	var err error
	switch {
	case data == nil:
		decoded.Format = Null
	case format == Text || format == Hex:
		decoded.Data = data
	case format == Integer:
		decoded.Data, err = decodeInteger(data)
	case format == MessagePack || format == CBOR:
		decoded.Data, err = transcode(data, format)
	case framed && connected:
		var name string
		decoded.Data, name, err = registry.Decode(ctx, frame)
		decoded.Format, decoded.Schema = Format(name), id
	case format == Registry && framed:
		err = errNoRegistry
	case format == Registry:
		err = errors.New("the data does not begin with a schema id")
	default:
		if decoded.Format = guessBinary(data); decoded.Format == Auto || format == JSON {
			return Decoded{Data: data}, nil
		}
		if decoded.Data, err = transcode(data, decoded.Format); err != nil && !errors.Is(err, errTooLarge) {
			return Decoded{Data: data}, nil
		}
	}
	if err != nil {
		return Decoded{Data: data}, err
	}
	return decoded, nil
}

func mayBeJSON(data []byte, format Format) bool {
	at := jsonbytes.SkipSpace(data, 0)
	return format == JSON || at < len(data) && (data[at] == '{' || data[at] == '[')
}

// decodeInteger reads what Kafka's ShortSerializer, IntegerSerializer and LongSerializer write.
func decodeInteger(data []byte) ([]byte, error) {
	if len(data) != 2 && len(data) != 4 && len(data) != 8 {
		return nil, fmt.Errorf("an integer has 2, 4 or 8 bytes, not %d", len(data))
	}
	n := int64(int8(data[0]))
	for _, b := range data[1:] {
		n = n<<8 | int64(b)
	}
	return strconv.AppendInt(nil, n, 10), nil
}

// IsText reports whether data is UTF-8 without control characters other than tabs and line breaks.
func IsText(data []byte) bool {
	for i, c := range data {
		if c-' ' >= 0x7f-' ' && (c < utf8.RuneSelf && !jsonbytes.IsSpace(c) || c == 0xc2 && i+1 < len(data) && data[i+1] < 0xa0) {
			return false
		}
	}
	return utf8.Valid(data)
}

// VisibleRune replaces control characters, including those that reverse the direction of text.
func VisibleRune(r rune) rune {
	if r != '\n' && r != '\t' && r != '\r' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
		return utf8.RuneError
	}
	return r
}

func hasEscape(data []byte) bool { return bytes.IndexByte(data, '\\') >= 0 }
