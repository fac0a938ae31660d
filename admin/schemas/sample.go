package schemas

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"uuid"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

const sampleBytesMax = 32 << 10

// sampler writes a record with placeholder values.
type sampler struct{ protoPrinter }

// Sample returns JSON with the schema's fields, to be filled in. Recursive and very large parts are null or empty.
func (e *Encoder) Sample() (_ []byte, err error) {
	defer recoverSchema(&err)
	var s sampler
	e.format.sample(&s)
	return s.out.Bytes(), nil
}

// expands reports whether a type is written out within the enclosing ones.
func expands[T comparable](s *sampler, t T, outer []T) bool {
	return s.out.Len() < sampleBytesMax && len(outer) < depthMax/2 && !slices.Contains(outer, t)
}

func (t *avroType) sample(s *sampler) { s.avro(t, nil) }

func (s *sampler) avro(t *avroType, outer []*avroType) {
	inner := append(outer, t)
	usable := slices.IndexFunc(t.children, func(child *avroType) bool { return child.kind != "null" && expands(s, child, inner) })
	switch {
	case !expands(s, t, outer):
		s.out.WriteString("null")
	case t.kind == "record":
		s.out.WriteByte('{')
		for i, name := range t.names {
			s.member(name)
			s.avro(t.children[i], inner)
		}
		s.out.WriteByte('}')
	case t.kind == "union" && usable >= 0:
		s.avro(t.children[usable], inner)
	case t.kind == "array" && usable >= 0:
		s.out.WriteByte('[')
		s.avro(t.children[0], inner)
		s.out.WriteByte(']')
	case t.isDecimal():
		s.out.WriteByte('0')
	case t.logical == "uuid":
		s.text(uuid.Nil().String())
	default: // zero bytes decode to the zero value
		r := avroReader{data: make([]byte, 256)}
		if r.value(t, depthMax); r.err != nil {
			r.out.Reset()
		}
		s.out.WriteString(cmp.Or(r.out.String(), "null"))
	}
}

func (m protoMessage) sample(s *sampler) { s.message(m.descriptor, nil) }

func (s *sampler) message(m protoreflect.MessageDescriptor, outer []protoreflect.MessageDescriptor) {
	zero := dynamicpb.NewMessage(m)
	if hasOwnJSON(m) || m.FullName() == decimalMessage {
		s.protoPrinter.message(zero)
		return
	}
	outer = append(outer, m)
	s.out.WriteByte('{')
	for i := 0; i < m.Fields().Len() && s.out.Len() < sampleBytesMax; i++ {
		field := m.Fields().Get(i)
		if oneof := field.ContainingOneof(); oneof != nil && oneof.Fields().Get(0) != field {
			continue
		}
		switch s.member(memberName(field)); {
		case field.Message() == nil || field.IsMap():
			s.field(field, zero.Get(field))
		case !expands(s, field.Message(), outer):
			s.out.WriteString("null")
		case field.IsList():
			s.out.WriteByte('[')
			s.message(field.Message(), outer)
			s.out.WriteByte(']')
		default:
			s.message(field.Message(), outer)
		}
	}
	s.out.WriteByte('}')
}

func (j *jsonSchema) sample(s *sampler) { s.json(j.root, nil) }

var jsonZeros = map[string]string{"string": `""`, "integer": "0", "number": "0", "boolean": "false", "array": "[]", "object": "{}"}

func (s *sampler) json(t *jsonschema.Schema, outer []*jsonschema.Schema) {
	inner, given := append(outer, t), cmp.Or(t.Const, t.Default)
	if given == nil && t.Enum != nil && len(t.Enum.Values) > 0 {
		given = &t.Enum.Values[0]
	}
	alternatives := slices.DeleteFunc(slices.Concat([]*jsonschema.Schema{t.Ref}, t.OneOf, t.AnyOf, t.AllOf), func(a *jsonschema.Schema) bool {
		return a == nil || a.Types != nil && strings.Join(a.Types.ToStrings(), "") == "null"
	})
	switch {
	case !expands(s, t, outer):
		s.out.WriteString("null")
	case given != nil:
		text, _ := json.Marshal(*given) // it came from JSON
		s.out.Write(text)
	case len(t.Properties) > 0:
		s.out.WriteByte('{')
		for _, name := range slices.Sorted(maps.Keys(t.Properties)) {
			s.member(name)
			s.json(t.Properties[name], inner)
		}
		s.out.WriteByte('}')
	case len(alternatives) > 0:
		s.json(alternatives[0], inner)
	default:
		zero := "null"
		for _, name := range cmp.Or(t.Types, new(jsonschema.Types)).ToStrings() {
			zero = cmp.Or(jsonZeros[name], zero)
		}
		s.out.WriteString(zero)
	}
}
