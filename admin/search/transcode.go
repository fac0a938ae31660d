package search

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"
)

const (
	transcodedBytesMax = 2 << 20
	transcodedDepthMax = 64
)

var (
	errTooLarge  = errors.New("the data is too large or too deeply nested to decode")
	errMalformed = errors.New("the data is malformed")
)

// transcoder writes MessagePack or CBOR as JSON. It builds no tree, so fields keep their order and a declared length
// allocates nothing.
type transcoder struct {
	format  Format
	in, out []byte
	depth   int
}

func transcode(data []byte, format Format) ([]byte, error) {
	t := transcoder{format: format, in: data, out: make([]byte, 0, min(2*len(data), 64<<10))}
	err := t.value()
	if err == nil && len(t.in) > 0 {
		err = errors.New("more data follows the first value")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", format, err)
	}
	return t.out, nil
}

// guessBinary recognizes only CBOR's magic number and a map whose first key is a string. Almost any short byte
// sequence is some other value in both formats.
func guessBinary(data []byte) Format {
	within := func(at int, low, high byte) bool { return at < len(data) && low <= data[at] && data[at] <= high }
	packedName := func(at int) bool { return within(at, 0xa1, 0xbf) || within(at, 0xd9, 0xd9) }
	cborName := func(at int) bool { return within(at, 0x61, 0x78) }
	switch {
	case len(data) < 4 || data[0] < 0x81:
		return Auto
	case data[0] <= 0x8f && packedName(1), data[0] == 0xde && packedName(3), data[0] == 0xdf && packedName(5):
		return MessagePack
	case (within(0, 0xa1, 0xb7) || data[0] == 0xbf) && cborName(1), data[0] == 0xb8 && cborName(2), data[0] == 0xb9 && cborName(3),
		string(data[:3]) == "\xd9\xd9\xf7":
		return CBOR
	}
	return Auto
}

func (t *transcoder) value() (err error) {
	switch t.depth++; {
	case t.depth > transcodedDepthMax || len(t.out) > transcodedBytesMax:
		err = errTooLarge
	case len(t.in) == 0:
		err = errMalformed
	case t.format == CBOR:
		err = t.cborValue()
	default:
		err = t.messagePackValue()
	}
	t.depth--
	return err
}

// container writes an array or an object. A negative count reads up to CBOR's break code.
func (t *transcoder) container(brackets string, count int64) error {
	t.out = append(t.out, brackets[0])
	for i := int64(0); i < count || count < 0 && !t.cborBreak(); i++ {
		if i > 0 {
			t.out = append(t.out, ',')
		}
		if brackets == "{}" {
			if err := t.name(); err != nil {
				return err
			}
			t.out = append(t.out, ':')
		}
		if err := t.value(); err != nil {
			return err
		}
	}
	t.out = append(t.out, brackets[1])
	return nil
}

// name writes a map's key, in quotes if it is not a string.
func (t *transcoder) name() error {
	start := len(t.out)
	if err := t.value(); err != nil || t.out[start] == '"' {
		return err
	}
	name := bytes.Clone(t.out[start:])
	t.out = t.out[:start]
	return t.text(name)
}

func (t *transcoder) text(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("a string is not UTF-8")
	}
	t.out = append(t.out, '"')
	for _, c := range text {
		switch {
		case len(t.out) > transcodedBytesMax:
			return errTooLarge
		case c == '"' || c == '\\':
			t.out = append(t.out, '\\', c)
		case c == '\n':
			t.out = append(t.out, '\\', 'n')
		case c < ' ':
			t.out = fmt.Appendf(t.out, `\u%04x`, c)
		default:
			t.out = append(t.out, c)
		}
	}
	t.out = append(t.out, '"')
	return nil
}

func (t *transcoder) binary(data []byte) error {
	if len(t.out)+base64.StdEncoding.EncodedLen(len(data)) > transcodedBytesMax {
		return errTooLarge
	}
	t.out = append(base64.StdEncoding.AppendEncode(append(t.out, '"'), data), '"')
	return nil
}

func (t *transcoder) float(f float64, bits int) {
	switch size := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		t.out = fmt.Appendf(t.out, `"%v"`, f)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		t.out = strconv.AppendFloat(t.out, f, 'e', -1, bits)
	default:
		t.out = strconv.AppendFloat(t.out, f, 'f', -1, bits)
	}
}

func (t *transcoder) take(size uint64) (data []byte, err error) {
	if size > uint64(len(t.in)) {
		return nil, errMalformed
	}
	data, t.in = t.in[:size], t.in[size:]
	return data, nil
}

// unsigned reads a big-endian number.
func (t *transcoder) unsigned(size uint64) (n uint64, err error) {
	data, err := t.take(size)
	for _, b := range data {
		n = n<<8 | uint64(b)
	}
	return n, err
}
