package schemas

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

const (
	anyMessage     = "google.protobuf.Any"
	decimalMessage = "confluent.type.Decimal"
)

// protoPrinter writes Protobuf's JSON mapping with zero values. Unlike protojson it bounds its output and prints
// decimals as numbers. It leaves the content of an Any encoded, which would escape the nesting limit.
type protoPrinter struct {
	jsonWriter
	name protoreflect.FullName
	// lossy says that the JSON lacks a part of the data.
	lossy bool
	err   error
}

func (s *protoSchema) decode(data []byte) ([]byte, error) {
	p := s.print(data)
	return p.out.Bytes(), p.err
}

// editable returns the name of the message in data.
func (s *protoSchema) editable(data []byte) (string, error) {
	p := s.print(data)
	if p.lossy {
		return "", errLossy
	}
	return string(p.name), p.err
}

// print prefers the first candidate that accounts for all of the data.
func (s *protoSchema) print(data []byte) (best *protoPrinter) {
	candidates, payload := s.candidates(data)
	for _, descriptor := range candidates {
		p := &protoPrinter{name: descriptor.FullName()}
		if p.err = p.record(descriptor, payload); p.err == nil && !p.lossy {
			return p
		}
		if best == nil || best.err != nil && p.err == nil {
			best = p
		}
	}
	return cmp.Or(best, &protoPrinter{err: errors.New("the record names no message of the schema")})
}

func (p *protoPrinter) record(descriptor protoreflect.MessageDescriptor, payload []byte) (err error) {
	defer recoverSchema(&err)
	m := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{RecursionLimit: depthMax, AllowPartial: true}).Unmarshal(payload, m); err != nil {
		return err
	}
	if p.message(m); p.full() {
		return errTooLarge
	}
	return nil
}

func (p *protoPrinter) full() bool { return p.out.Len() > outputBytesMax }

// hasOwnJSON reports whether a message is one of the built-in types that are not written as their fields.
func hasOwnJSON(m protoreflect.MessageDescriptor) bool {
	file, builtin := strings.CutPrefix(m.ParentFile().Path(), "google/protobuf/")
	return builtin && slices.Contains([]string{"timestamp.proto", "duration.proto", "wrappers.proto", "struct.proto", "field_mask.proto"}, file)
}

func (p *protoPrinter) message(m protoreflect.Message) {
	descriptor, fields := m.Descriptor(), m.Descriptor().Fields()
	p.lossy = p.lossy || len(m.GetUnknown()) > 0
	if descriptor.FullName() == decimalMessage {
		if text, ok := formatDecimal(m.Get(fields.ByName("value")).Bytes(), int(m.Get(fields.ByName("scale")).Int())); ok {
			p.out.WriteString(text)
			return
		}
	} else if hasOwnJSON(descriptor) {
		if text, err := protojson.Marshal(m.Interface()); err == nil && json.Compact(&p.out, text) == nil {
			return
		}
		p.lossy = true // out of range: its fields are shown, but cannot be encoded again
	}
	p.out.WriteByte('{')
	for i := 0; i < fields.Len() && !p.full(); i++ {
		if field := fields.Get(i); !field.HasPresence() || m.Has(field) {
			p.member(memberName(field))
			p.field(field, m.Get(field))
		}
	}
	p.out.WriteByte('}')
}

func memberName(field protoreflect.FieldDescriptor) string {
	if field.FullName() == anyMessage+".type_url" {
		return "@type"
	}
	return field.TextName()
}

func (p *protoPrinter) field(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch {
	case field.IsList():
		p.out.WriteByte('[')
		for i := 0; i < value.List().Len() && !p.full(); i++ {
			p.element()
			p.value(field, value.List().Get(i))
		}
		p.out.WriteByte(']')
	case field.IsMap():
		var keys []protoreflect.MapKey
		for key := range value.Map().Range {
			keys, p.lossy = append(keys, key), p.lossy || !utf8.ValidString(key.String())
		}
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
		p.out.WriteByte('{')
		for i := 0; i < len(keys) && !p.full(); i++ {
			p.member(keys[i].String())
			p.value(field.MapValue(), value.Map().Get(keys[i]))
		}
		p.out.WriteByte('}')
	default:
		p.value(field, value)
	}
}

func (p *protoPrinter) value(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		p.message(v)
	case string:
		p.lossy = p.lossy || !utf8.ValidString(v)
		p.text(v)
	case []byte:
		p.text(base64.StdEncoding.EncodeToString(v))
	case int64, uint64:
		p.text(value.String())
	case float32, float64:
		if text, err := json.Marshal(v); err == nil {
			p.out.Write(text)
		} else {
			p.text(cmp.Or(map[float64]string{math.Inf(1): "Infinity", math.Inf(-1): "-Infinity"}[value.Float()], "NaN"))
		}
	case protoreflect.EnumNumber:
		if symbol := field.Enum().Values().ByNumber(v); symbol != nil {
			p.text(string(symbol.Name()))
		} else {
			p.out.WriteString(value.String())
		}
	default:
		p.out.WriteString(value.String())
	}
}
