package nativewire

import (
	"fmt"
	"math"
)

// Message is the body of a frame. Its one method lists the fields for both encoding and decoding.
type Message interface{ fields(*Codec) }

// Codec holds the state of one encode or decode call. Reusing it avoids an allocation per call.
// The zero value is ready; it is not safe for concurrent use.
type Codec struct {
	buf      []byte
	decoding bool
	failed   bool
}

var errLongString = fmt.Errorf("%w: a name or value is longer than %d bytes", CodeInvalidRequest, StringBytesMax)

// Append appends the encoding of m to dst. If a string is too long, it appends nothing, and Err says so.
func (c *Codec) Append(dst []byte, m Message) []byte {
	*c = Codec{buf: dst}
	m.fields(c)
	if !c.failed {
		dst = c.buf
	}
	c.buf = nil
	return dst
}

// Err returns why the last Append or AppendFrame appended nothing, or nil.
func (c *Codec) Err() error {
	if c.failed {
		return errLongString
	}
	return nil
}

// AppendFrame is Append for a whole frame. It computes h.Length.
func (c *Codec) AppendFrame(dst []byte, h Header, m Message) []byte {
	start := len(dst)
	dst = c.Append(append(dst, make([]byte, HeaderBytes)...), m)
	if c.failed {
		return dst[:start]
	}
	h.Length = len(dst) - start
	h.Put(dst[start:])
	return dst
}

// Decode decodes all of body into m. Strings are copied; record batches alias body.
func (c *Codec) Decode(body []byte, m Message) error {
	rest, err := c.decodePrefix(body, m)
	if len(rest) > 0 {
		return fmt.Errorf("%w: %d bytes after %T", ErrMalformed, len(rest), m)
	}
	return err
}

// NextSection decodes the first section of a Records body and returns its batches and the remaining sections.
func (c *Codec) NextSection(body []byte, s *Section) (batches, rest []byte, err error) {
	if rest, err = c.decodePrefix(body, s); err != nil {
		return nil, nil, err
	}
	if s.Bytes < 0 || int(s.Bytes) > len(rest) {
		return nil, nil, fmt.Errorf("%w: section of %d bytes", ErrMalformed, s.Bytes)
	}
	return rest[:s.Bytes], rest[s.Bytes:], nil
}

func (c *Codec) decodePrefix(body []byte, m Message) (rest []byte, err error) {
	*c = Codec{buf: body, decoding: true}
	m.fields(c)
	rest, c.buf = c.buf, nil
	if c.failed {
		return nil, fmt.Errorf("%w: truncated %T", ErrMalformed, m)
	}
	return rest, nil
}

func (c *Codec) take(n int) (field []byte) {
	if n > len(c.buf) {
		c.buf, c.failed = nil, true
		return nil
	}
	field, c.buf = c.buf[:n:n], c.buf[n:]
	return field
}

func integer[T ~uint8 | ~int16 | ~uint16 | ~int32 | ~uint32 | ~int64 | ~uint64](c *Codec, v *T, size int) {
	if !c.decoding {
		for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
			c.buf = append(c.buf, byte(uint64(*v)>>shift))
		}
		return
	}
	var n uint64
	for _, b := range c.take(size) {
		n = n<<8 | uint64(b)
	}
	*v = T(n)
}

func (c *Codec) u8(v *uint8)   { integer(c, v, 1) }
func (c *Codec) i16(v *int16)  { integer(c, v, 2) }
func (c *Codec) i32(v *int32)  { integer(c, v, 4) }
func (c *Codec) i64(v *int64)  { integer(c, v, 8) }
func (c *Codec) u64(v *uint64) { integer(c, v, 8) }
func (c *Codec) code(v *Code)  { integer(c, v, 2) }

func (c *Codec) id(v *[16]byte) {
	if c.decoding {
		copy(v[:], c.take(len(v)))
	} else {
		c.buf = append(c.buf, v[:]...)
	}
}

// StringBytesMax is the longest string.
const StringBytesMax = math.MaxUint16

func (c *Codec) str(v *string) {
	if !c.decoding && len(*v) > StringBytesMax {
		c.failed = true
		return
	}
	length := uint16(len(*v))
	integer(c, &length, 2)
	if c.decoding {
		*v = string(c.take(int(length)))
	} else {
		c.buf = append(c.buf, *v...)
	}
}

func (c *Codec) rest(v *[]byte) {
	if c.decoding {
		*v = c.take(len(c.buf))
	} else {
		c.buf = append(c.buf, *v...)
	}
}

// list handles a counted array. elementBytesMin bounds the allocation by the bytes actually present.
func list[T any](c *Codec, v *[]T, elementBytesMin int, element func(*Codec, *T)) {
	count := uint32(len(*v))
	integer(c, &count, 4)
	if c.decoding {
		if count > uint32(len(c.buf)/elementBytesMin) {
			c.buf, c.failed, count = nil, true, 0
		}
		*v = make([]T, count)
	}
	for i := range *v {
		element(c, &(*v)[i])
	}
}

func nested[M Message](c *Codec, m M) { m.fields(c) }
