package schemas

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// stepsMax bounds the work for one record. Nested unions can otherwise take exponential time.
const stepsMax = 500_000

var errTooComplex = errors.New("the record is too large or too complex for its schema to be checked")

// avroWriter writes JSON in Avro's binary encoding.
type avroWriter struct {
	out   []byte
	steps int
	// inDefault is set within a field's default, where each character of a string stands for a byte.
	inDefault bool
}

func (t *avroType) encode(n *node) ([]byte, error) {
	var w avroWriter
	if t.kind == "bytes" { // see read
		return w.bytesOf(t, n)
	}
	err := w.value(t, n, 0)
	return w.out, err
}

func (w *avroWriter) count(n int) { w.out = binary.AppendVarint(w.out, int64(n)) }

func (w *avroWriter) text(text string) {
	w.count(len(text))
	w.out = append(w.out, text...)
}

func (w *avroWriter) value(t *avroType, n *node, depth int) error {
	w.steps += 1 + len(n.children) + (len(n.text)+len(t.names)+len(t.children))/16
	switch {
	case w.steps > stepsMax || depth > depthMax || len(w.out) > outputBytesMax:
		return errTooComplex
	case t.kind == "union":
		return w.union(t, n, depth)
	case !t.takes(n.kind):
		return n.expected(t.branchName())
	}
	switch t.kind {
	case "boolean":
		if w.out = append(w.out, 0); n.text == "true" {
			w.out[len(w.out)-1] = 1
		}
	case "int", "long", "float", "double":
		return w.number(t, n)
	case "string":
		w.text(n.text)
	case "bytes", "fixed":
		return w.binary(t, n)
	case "enum":
		i := slices.Index(t.names, n.text)
		if i < 0 {
			return n.expected(oneOf(t.names))
		}
		w.count(i)
	case "record":
		return w.record(t, n, depth)
	case "array", "map":
		return w.block(t, n, depth)
	}
	return nil
}

// takes reports whether some JSON values of a kind have this type.
func (t *avroType) takes(kind nodeKind) bool {
	switch t.kind {
	case "null":
		return kind == nullNode
	case "boolean":
		return kind == boolNode
	case "int", "long":
		return kind == numberNode || kind == stringNode && avroTimes[t.logical] != nil
	case "float", "double":
		return kind == numberNode || kind == stringNode
	case "record", "map":
		return kind == objectNode
	case "array":
		return kind == arrayNode
	}
	return kind == stringNode || kind == numberNode && t.isDecimal()
}

func (t *avroType) isDecimal() bool {
	return t.logical == "decimal" && (t.kind == "bytes" || t.kind == "fixed") && t.scale >= 0 && t.scale <= scaleMax && t.size <= decimalBytesMax
}

func (t *avroType) branchName() string { return cmp.Or(t.name, t.kind) }

func (w *avroWriter) number(t *avroType, n *node) (err error) {
	var integer int64
	switch {
	case t.kind == "float":
		value, err := w.float(n, 32)
		w.out = binary.LittleEndian.AppendUint32(w.out, math.Float32bits(float32(value)))
		return err
	case t.kind == "double":
		value, err := w.float(n, 64)
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(value))
		return err
	case n.kind == stringNode:
		if integer, err = avroTimes[t.logical].parse(n); t.kind == "int" && integer != int64(int32(integer)) {
			err = n.expected("a 32-bit integer")
		}
	case t.kind == "int":
		integer, err = n.signed(32)
	default:
		integer, err = n.signed(64)
	}
	w.out = binary.AppendVarint(w.out, integer)
	return err
}

// float rounds a default, as Avro's libraries do.
func (w *avroWriter) float(n *node, bits int) (float64, error) {
	if w.inDefault && n.kind == numberNode {
		return strconv.ParseFloat(n.text, bits)
	}
	return n.float(bits)
}

func (w *avroWriter) binary(t *avroType, n *node) error {
	data, err := w.bytesOf(t, n)
	if t.kind == "bytes" {
		w.count(len(data))
	} else if err == nil && len(data) != t.size {
		err = n.errorf("expected %d bytes, got %d", t.size, len(data))
	}
	w.out = append(w.out, data...)
	return err
}

func (w *avroWriter) bytesOf(t *avroType, n *node) (data []byte, err error) {
	text := n.text
	switch {
	case w.inDefault && n.kind == stringNode:
		for _, r := range text {
			data = append(data, byte(r))
		}
		return data, nil
	case t.isDecimal():
		return t.decimal(n)
	case t.logical == "uuid":
		text = strings.ReplaceAll(text, "-", "")
	}
	if data, err = hex.DecodeString(text); err != nil || n.kind != stringNode {
		return nil, n.expected("a string of hexadecimal bytes")
	}
	return data, nil
}

func (t *avroType) decimal(n *node) ([]byte, error) {
	if n.kind != numberNode {
		return nil, n.expected("a number")
	}
	value := rational(n.text)
	if !value.Mul(value, new(big.Rat).SetInt(powerOfTen(t.scale))).IsInt() {
		return nil, n.expected(fmt.Sprintf("at most %d decimal places", t.scale))
	}
	if t.precision > 0 && digits(value.Num()) > t.precision {
		return nil, n.expected(fmt.Sprintf("at most %d digits before the point", t.precision-t.scale))
	}
	return twosComplement(value.Num(), t.size), nil
}

func (w *avroWriter) block(t *avroType, n *node, depth int) error {
	if len(n.children) > 0 {
		w.count(len(n.children))
	}
	for _, child := range n.children {
		if t.kind == "map" {
			w.text(child.name)
		}
		if err := w.value(t.children[0], child, depth+1); err != nil {
			return err
		}
	}
	w.count(0)
	return nil
}

func (w *avroWriter) record(t *avroType, n *node, depth int) (err error) {
	values := make([]*node, len(t.names))
	for _, child := range n.children {
		i, known := t.fields[child.name]
		if !known {
			return child.errorf("unknown field; expected %s", oneOf(t.names))
		}
		values[i] = child
	}
	for i := 0; i < len(values) && err == nil; i++ {
		switch {
		case values[i] != nil:
			err = w.value(t.children[i], values[i], depth+1)
		case t.defaults[i] == nil:
			err = n.child(t.names[i]).errorf("the field is missing and has no default")
		default:
			if err = w.fallback(t.children[i], t.defaults[i], depth+1); err != nil && !errors.Is(err, errTooComplex) {
				err = n.child(t.names[i]).errorf("the field is missing and its default is invalid")
			}
		}
	}
	return err
}

func (w *avroWriter) fallback(t *avroType, text []byte, depth int) error {
	w.steps += len(text)
	n, err := parseJSON(text, schemaBytesMax)
	if err != nil {
		return err
	}
	defer func(outer bool) { w.inDefault = outer }(w.inDefault)
	w.inDefault = true
	return w.value(t, n, depth)
}

// converts reports whether a reader gets something other than the JSON value: bytes for "cafe", or 0.10000000149 for 0.1.
func (t *avroType) converts(kind nodeKind) bool {
	return t.kind == "float" || kind == stringNode && t.kind != "string" && t.kind != "enum"
}

// union writes the branch that {"type": value} names, or else the first that holds the value exactly.
// Branches that convert it come last, except in a default.
func (w *avroWriter) union(t *avroType, n *node, depth int) (failure error) {
	start := len(w.out)
	settles := func(i int, value *node) bool {
		w.out = w.out[:start]
		w.count(i)
		err := w.value(t.children[i], value, depth+1)
		settled := err == nil || errors.Is(err, errTooComplex)
		if settled || failure == nil {
			failure = err
		}
		return settled
	}
	var names []string
	for i, branch := range t.children {
		names = append(names, branch.branchName())
		if n.kind == objectNode && len(n.children) == 1 && !w.inDefault && n.children[0].name == names[i] && settles(i, n.children[0]) {
			return failure
		}
	}
	for _, converting := range []bool{false, true} {
		for i, branch := range t.children {
			if branch.takes(n.kind) && (w.inDefault || branch.converts(n.kind)) == converting && settles(i, n) {
				return failure
			}
		}
	}
	return cmp.Or(failure, n.expected(oneOf(names)))
}
