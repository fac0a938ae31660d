package schemas

import (
	"cmp"
	"encoding/base64"
	"math/big"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// encode reverses protoPrinter. protojson would round numbers, and its errors name no path.
func (m protoMessage) encode(n *node) (_ []byte, err error) {
	defer recoverSchema(&err)
	message := dynamicpb.NewMessage(m.descriptor)
	if err := setMessage(message, n); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(message)
}

func setMessage(m protoreflect.Message, n *node) error {
	descriptor, fields := m.Descriptor(), m.Descriptor().Fields()
	switch {
	case hasOwnJSON(descriptor):
		return setBuiltin(m, n)
	case descriptor.FullName() == decimalMessage && n.kind != objectNode:
		return setDecimal(m, n)
	case n.kind != objectNode:
		return n.expected("an object")
	}
	seen := map[protoreflect.Descriptor]string{}
	for _, child := range n.children {
		field := cmp.Or(fields.ByTextName(child.name), fields.ByJSONName(child.name))
		if descriptor.FullName() == anyMessage && child.name == "@type" {
			field = fields.ByName("type_url")
		}
		if field == nil {
			return child.errorf("unknown field; expected %s", oneOf(namesOf(fields.Len(), fields.Get)))
		}
		if child.kind == nullNode && (field.Message() == nil || field.Message().FullName() != "google.protobuf.Value") {
			continue
		}
		slot := cmp.Or[protoreflect.Descriptor](field.ContainingOneof(), field)
		if other, taken := seen[slot]; taken {
			return child.errorf("cannot be set together with %.80s", other)
		}
		seen[slot] = child.name
		if err := setField(m, field, child); err != nil {
			return err
		}
	}
	for i := range descriptor.RequiredNumbers().Len() {
		if field := fields.ByNumber(descriptor.RequiredNumbers().Get(i)); !m.Has(field) {
			return n.child(field.TextName()).errorf("the field is required")
		}
	}
	return nil
}

func namesOf[D protoreflect.Descriptor](count int, get func(int) D) (names []string) {
	for i := range count {
		names = append(names, string(get(i).Name()))
	}
	return names
}

func setBuiltin(m protoreflect.Message, n *node) error {
	if wrapped := m.Descriptor().Fields().ByName("value"); wrapped != nil {
		return setField(m, wrapped, n)
	}
	if protojson.Unmarshal(n.raw, m.Interface()) != nil {
		var example sampler
		example.message(m.Descriptor(), nil)
		return n.expected("a " + string(m.Descriptor().Name()) + " such as " + example.out.String())
	}
	return checkDoubles(n)
}

// checkDoubles checks the numbers of a Struct.
func checkDoubles(n *node) (err error) {
	if n.kind == numberNode {
		_, err = n.float(64)
	}
	for i := 0; i < len(n.children) && err == nil; i++ {
		err = checkDoubles(n.children[i])
	}
	return err
}

// setDecimal takes the scale and the precision from the digits as they are written.
func setDecimal(m protoreflect.Message, n *node) error {
	parts := numberSyntax().FindStringSubmatch(n.text)
	if parts == nil {
		return n.expected("a number")
	}
	unscaled, _ := new(big.Int).SetString(parts[1]+parts[2], 10)
	exponent, _ := strconv.Atoi(parts[3]) // 0 if absent
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("value"), protoreflect.ValueOf(twosComplement(unscaled, 0)))
	m.Set(fields.ByName("precision"), protoreflect.ValueOf(uint32(digits(unscaled))))
	m.Set(fields.ByName("scale"), protoreflect.ValueOf(int32(len(parts[2])-exponent)))
	return nil
}

func setField(m protoreflect.Message, field protoreflect.FieldDescriptor, n *node) (err error) {
	value := m.NewField(field)
	switch {
	case field.IsList():
		err = setList(value.List(), field, n)
	case field.IsMap():
		err = setMap(value.Map(), field, n)
	default:
		value, err = protoValue(field, value, n)
	}
	if err == nil {
		m.Set(field, value)
	}
	return err
}

func setList(list protoreflect.List, field protoreflect.FieldDescriptor, n *node) error {
	if n.kind != arrayNode {
		return n.expected("an array")
	}
	for _, child := range n.children {
		element, err := protoValue(field, list.NewElement(), child)
		if err != nil {
			return err
		}
		list.Append(element)
	}
	return nil
}

func setMap(entries protoreflect.Map, field protoreflect.FieldDescriptor, n *node) error {
	if n.kind != objectNode {
		return n.expected("an object")
	}
	for _, child := range n.children {
		key, badKey := protoValue(field.MapKey(), field.MapKey().Default(), &node{kind: stringNode, raw: []byte(child.name), text: child.name, name: child.name, parent: n})
		value, badValue := protoValue(field.MapValue(), entries.NewValue(), child)
		if err := cmp.Or(badKey, badValue); err != nil {
			return err
		}
		if entries.Has(key.MapKey()) {
			return child.errorf("the key is repeated")
		}
		entries.Set(key.MapKey(), value)
	}
	return nil
}

// protoValue converts n to the type of zero.
func protoValue(field protoreflect.FieldDescriptor, zero protoreflect.Value, n *node) (protoreflect.Value, error) {
	switch zero.Interface().(type) {
	case int32:
		value, err := n.signed(32)
		return protoreflect.ValueOf(int32(value)), err
	case int64:
		value, err := n.signed(64)
		return protoreflect.ValueOf(value), err
	case uint32:
		value, err := n.unsigned(32)
		return protoreflect.ValueOf(uint32(value)), err
	case uint64:
		value, err := n.unsigned(64)
		return protoreflect.ValueOf(value), err
	case float32:
		value, err := n.float(32)
		return protoreflect.ValueOf(float32(value)), err
	case float64:
		value, err := n.float(64)
		return protoreflect.ValueOf(value), err
	case bool:
		if n.text == "true" || n.text == "false" {
			return protoreflect.ValueOf(n.text == "true"), nil
		}
	case string:
		if n.kind == stringNode {
			return protoreflect.ValueOf(n.text), nil
		}
	case []byte:
		if data, err := base64.StdEncoding.Strict().DecodeString(n.text + strings.Repeat("=", -len(n.text)&3)); err == nil && n.kind == stringNode {
			return protoreflect.ValueOf(data), nil
		}
		return zero, n.expected("a string in base64")
	case protoreflect.EnumNumber:
		return enumValue(field.Enum(), n)
	case protoreflect.Message:
		return zero, setMessage(zero.Message(), n)
	}
	return zero, n.expected(field.Kind().String())
}

func enumValue(enum protoreflect.EnumDescriptor, n *node) (protoreflect.Value, error) {
	symbols := enum.Values()
	if symbol := symbols.ByName(protoreflect.Name(n.text)); symbol != nil {
		return protoreflect.ValueOf(symbol.Number()), nil
	}
	number, err := n.signed(32)
	if err != nil || enum.IsClosed() && symbols.ByNumber(protoreflect.EnumNumber(number)) == nil {
		err = n.expected(oneOf(namesOf(symbols.Len(), symbols.Get)))
	}
	return protoreflect.ValueOf(protoreflect.EnumNumber(number)), err
}
