package schemas

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"strconv"
	"uuid"
)

// avroReader writes Avro's binary encoding as JSON, in the order of the schema. After an error it reads zeros.
type avroReader struct {
	jsonWriter
	data []byte
	err  error
	// nameBranches writes the value of a union as {"type": value}.
	nameBranches bool
}

func (t *avroType) decode(data []byte) ([]byte, error) { return t.read(avroReader{data: data}) }

func (t *avroType) read(r avroReader) ([]byte, error) {
	if t.kind == "bytes" { // serializers write these without a length
		r.binary(t, r.data)
	} else if r.value(t, 0); len(r.data) > 0 {
		r.fail(errors.New("the data goes on after the schema ends"))
	}
	return r.out.Bytes(), r.err
}

func (r *avroReader) fail(err error) {
	if r.data = nil; r.err == nil {
		r.err = err
	}
}

func (r *avroReader) long() int64 {
	value, n := binary.Varint(r.data)
	if n <= 0 {
		r.fail(errTruncated)
		return 0
	}
	r.data = r.data[n:]
	return value
}

func (r *avroReader) take(n int64) (taken []byte) {
	if n < 0 || n > int64(len(r.data)) {
		r.fail(errTruncated)
		return make([]byte, 8)
	}
	taken, r.data = r.data[:n], r.data[n:]
	return taken
}

// index reads the number of a union branch or an enum symbol.
func (r *avroReader) index(count int) (int64, bool) {
	i := r.long()
	if i < 0 || i >= int64(count) {
		r.fail(errors.New("a union or enum index is out of range"))
	}
	return i, r.err == nil
}

// value writes at least one byte, so the output limit also ends arrays whose elements take no input.
func (r *avroReader) value(t *avroType, depth int) {
	if depth > depthMax || r.out.Len() > outputBytesMax {
		r.fail(errTooLarge)
	}
	if r.err != nil {
		return
	}
	switch t.kind {
	case "null":
		r.out.WriteString("null")
	case "boolean":
		r.out.WriteString(strconv.FormatBool(r.take(1)[0] != 0))
	case "int", "long":
		r.integer(t.logical, r.long())
	case "float":
		r.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(r.take(4)))), 32)
	case "double":
		r.float(math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))), 64)
	case "string":
		r.text(string(r.take(r.long())))
	case "bytes":
		r.binary(t, r.take(r.long()))
	case "fixed":
		r.binary(t, r.take(int64(t.size)))
	case "enum":
		if i, ok := r.index(len(t.names)); ok {
			r.text(t.names[i])
		}
	case "union":
		if i, ok := r.index(len(t.children)); ok {
			r.branch(t.children[i], depth+1)
		}
	case "record":
		r.out.WriteByte('{')
		for i := 0; i < len(t.names) && r.err == nil; i++ {
			r.member(t.names[i])
			r.value(t.children[i], depth+1)
		}
		r.out.WriteByte('}')
	default:
		r.blocks(t, depth)
	}
}

func (r *avroReader) branch(t *avroType, depth int) {
	if r.nameBranches && t.kind != "null" {
		r.out.WriteByte('{')
		r.member(t.branchName())
		defer r.out.WriteByte('}')
	}
	r.value(t, depth)
}

// blocks reads an array or a map.
func (r *avroReader) blocks(t *avroType, depth int) {
	brackets := "[]"
	if t.kind == "map" {
		brackets = "{}"
	}
	r.out.WriteByte(brackets[0])
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 {
			count = -count
			r.long() // the block's size
		}
		for ; count > 0 && r.err == nil; count-- {
			if t.kind == "map" {
				r.member(string(r.take(r.long())))
			} else {
				r.element()
			}
			r.value(t.children[0], depth+1)
		}
	}
	r.out.WriteByte(brackets[1])
}

func (r *avroReader) integer(logical string, value int64) {
	if t := avroTimes[logical]; t != nil {
		if text, ok := t.format(value); ok {
			r.text(text)
			return
		}
	}
	r.out.WriteString(strconv.FormatInt(value, 10))
}

func (r *avroReader) float(value float64, bits int) {
	if text := strconv.FormatFloat(value, 'g', -1, bits); math.IsNaN(value) || math.IsInf(value, 0) {
		r.text(text)
	} else {
		r.out.WriteString(text)
	}
}

// binary writes a decimal as a number, and other bytes in hexadecimal.
func (r *avroReader) binary(t *avroType, data []byte) {
	if t.isDecimal() && len(data) > 0 {
		if text, ok := formatDecimal(data, t.scale); ok {
			r.out.WriteString(text)
			return
		}
	}
	if t.logical == "uuid" && len(data) == 16 {
		r.text(uuid.UUID(data).String())
	} else {
		r.text(hex.EncodeToString(data))
	}
}
