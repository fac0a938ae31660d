package search

import (
	"fmt"
	"strconv"
	"time"

	"github.com/tinylib/msgp/msgp"
)

func (t *transcoder) messagePackValue() (err error) {
	var data []byte
	var count uint32
	switch msgp.NextType(t.in[:1]) {
	case msgp.MapType:
		if count, t.in, err = msgp.ReadMapHeaderBytes(t.in); err == nil {
			return t.container("{}", int64(count))
		}
	case msgp.ArrayType:
		if count, t.in, err = msgp.ReadArrayHeaderBytes(t.in); err == nil {
			return t.container("[]", int64(count))
		}
	case msgp.StrType:
		if data, t.in, err = msgp.ReadStringZC(t.in); err == nil {
			return t.text(data)
		}
	case msgp.BinType:
		if data, t.in, err = msgp.ReadBytesZC(t.in); err == nil {
			return t.binary(data)
		}
	case msgp.IntType:
		var n int64
		n, t.in, err = msgp.ReadInt64Bytes(t.in)
		t.out = strconv.AppendInt(t.out, n, 10)
	case msgp.UintType:
		var n uint64
		n, t.in, err = msgp.ReadUint64Bytes(t.in)
		t.out = strconv.AppendUint(t.out, n, 10)
	case msgp.Float32Type:
		var f float32
		f, t.in, err = msgp.ReadFloat32Bytes(t.in)
		t.float(float64(f), 32)
	case msgp.Float64Type:
		var f float64
		f, t.in, err = msgp.ReadFloat64Bytes(t.in)
		t.float(f, 64)
	case msgp.BoolType:
		var b bool
		b, t.in, err = msgp.ReadBoolBytes(t.in)
		t.out = strconv.AppendBool(t.out, b)
	case msgp.NilType:
		t.in, t.out = t.in[1:], append(t.out, "null"...)
	case msgp.ExtensionType:
		return t.messagePackExtension()
	default:
		return errMalformed
	}
	if err != nil {
		return errMalformed
	}
	return nil
}

// messagePackExtension writes a timestamp in RFC 3339, and any other extension as its type and data.
func (t *transcoder) messagePackExtension() (err error) {
	const ext8, fixext1, timestampType = 0xc7, 0xd4, -1
	whole, code := t.in, t.in[0]
	var size uint64
	if t.in = t.in[1:]; code >= fixext1 {
		size = 1 << (code - fixext1)
	} else if size, err = t.unsigned(1 << (code - ext8)); err != nil {
		return err
	}
	data, err := t.take(1 + size)
	if err != nil {
		return err
	}
	if int8(data[0]) == timestampType {
		if at, _, err := msgp.ReadTimeBytes(whole); err == nil {
			return t.text(at.UTC().AppendFormat(nil, time.RFC3339Nano))
		}
	}
	t.out = fmt.Appendf(t.out, `{"type":%d,"data":`, int8(data[0]))
	err = t.binary(data[1:])
	t.out = append(t.out, '}')
	return err
}
