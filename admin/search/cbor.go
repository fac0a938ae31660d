package search

import (
	"math/big"
	"strconv"

	"github.com/fxamacker/cbor/v2"
)

// The major types of RFC 8949.
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

const (
	cborIndefinite = -1
	bignumBytesMax = 1 << 10
)

// cborHead reads a major type and its argument. The length is the argument as a count, or cborIndefinite.
func (t *transcoder) cborHead() (major, argument uint64, length int64, err error) {
	first, err := t.unsigned(1)
	switch major, argument = first>>5, first&31; {
	case argument == 31 && cborBytes <= major && major <= cborMap:
		return major, 0, cborIndefinite, nil
	case argument > 27:
		err = errMalformed
	case argument >= 24:
		argument, err = t.unsigned(1 << (argument - 24))
	}
	return major, argument, int64(min(argument, 1<<62)), err
}

func (t *transcoder) cborBreak() bool {
	found := len(t.in) > 0 && t.in[0] == 0xff
	if found {
		t.in = t.in[1:]
	}
	return found
}

func (t *transcoder) cborValue() error {
	whole := t.in
	major, argument, length, err := t.cborHead()
	if err != nil {
		return err
	}
	switch major {
	case cborUnsigned:
		t.out = strconv.AppendUint(t.out, argument, 10)
	case cborNegative:
		n := new(big.Int).SetUint64(argument)
		t.out = n.Not(n).Append(t.out, 10)
	case cborBytes, cborText:
		data, err := t.cborString(major, length)
		if err != nil {
			return err
		}
		if major == cborBytes {
			return t.binary(data)
		}
		return t.text(data)
	case cborArray:
		return t.container("[]", length)
	case cborMap:
		return t.container("{}", length)
	case cborTag:
		if argument != 2 && argument != 3 { // all tags but those of big integers are dropped
			return t.value()
		}
		var n big.Int
		window := whole[:min(len(whole), bignumBytesMax)]
		rest, err := cbor.UnmarshalFirst(window, &n)
		if err != nil && len(window) < len(whole) {
			return errTooLarge
		}
		t.in, t.out = whole[len(window)-len(rest):], n.Append(t.out, 10)
		return err
	case cborSimple:
		return t.cborSimpleValue(whole[:len(whole)-len(t.in)])
	}
	return nil
}

func (t *transcoder) cborString(major uint64, length int64) (joined []byte, err error) {
	if length != cborIndefinite {
		return t.take(uint64(length))
	}
	for !t.cborBreak() {
		kind, size, length, err := t.cborHead()
		if err != nil || kind != major || length == cborIndefinite {
			return nil, errMalformed
		}
		chunk, err := t.take(size)
		if err != nil {
			return nil, err
		}
		if len(joined)+len(chunk) > transcodedBytesMax {
			return nil, errTooLarge
		}
		joined = append(joined, chunk...)
	}
	return joined, nil
}

func (t *transcoder) cborSimpleValue(item []byte) error {
	switch item[0] {
	case 0xf4, 0xf5:
		t.out = strconv.AppendBool(t.out, item[0] == 0xf5)
	case 0xf6, 0xf7: // null and undefined
		t.out = append(t.out, "null"...)
	case 0xf9, 0xfa, 0xfb:
		var f float64
		err := cbor.Unmarshal(item, &f)
		t.float(f, max(32, 8*(len(item)-1)))
		return err
	default:
		return errMalformed
	}
	return nil
}
