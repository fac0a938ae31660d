package schemas

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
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
	// fieldVisitsMax bounds the work for unset fields, which take no input and no output.
	fieldVisitsMax = 4 << 20
)

// protoPrinter writes Protobuf's JSON mapping with zero values. Unlike protojson it bounds its output and prints
// decimals as numbers. It leaves the content of an Any encoded, which would escape the nesting limit.
type protoPrinter struct {
	jsonWriter
	name protoreflect.FullName
	// lossy says that the JSON lacks a part of the data.
	lossy bool
	// incomplete says that a required field is missing.
	incomplete bool
	// rival is another message that the data fits as well.
	rival   protoreflect.FullName
	indexes []byte
	visits  int
	err     error
}

// decode puts a warning into the JSON, so that it reaches every page, export and terminal.
func (s *protoSchema) decode(data []byte) ([]byte, error) {
	p := s.print(data)
	if doubt := p.doubt(); doubt != nil && p.err == nil && bytes.HasSuffix(p.out.Bytes(), []byte("}")) {
		p.out.Truncate(p.out.Len() - 1)
		p.member("@warning")
		p.text(doubt.Error())
		p.out.WriteByte('}')
	}
	return p.out.Bytes(), p.err
}

// editable returns the Choice.Message that writes the same message and indexes as in data.
func (s *protoSchema) editable(data []byte) (string, error) {
	p := s.print(data)
	if err := cmp.Or(p.err, p.doubt()); err != nil {
		return "", err
	}
	m, err := s.find(string(p.name))
	if !bytes.Equal(m.indexes, p.indexes) {
		return fmt.Sprintf("%s@%x", p.name, p.indexes), err
	}
	return string(p.name), err
}

// print chooses the first of the candidates that the data fits best.
func (s *protoSchema) print(data []byte) (best *protoPrinter) {
	candidates, payload := s.candidates(data)
	for _, descriptor := range candidates {
		p := &protoPrinter{name: descriptor.FullName(), indexes: data[:len(data)-len(payload)]}
		switch p.err = p.record(descriptor, payload); {
		case errors.Is(p.err, errTooLarge): // it may still be the right one
			return p
		case best == nil || p.misfit() < best.misfit():
			best = p
		case p.misfit() == best.misfit():
			best.rival = p.name
		}
	}
	return cmp.Or(best, &protoPrinter{err: errors.New("the record names no message of the schema")})
}

func (p *protoPrinter) misfit() int {
	switch {
	case p.err != nil:
		return 2
	case p.lossy || p.incomplete:
		return 1
	}
	return 0
}

// doubt says why the JSON may differ from what the producer wrote.
func (p *protoPrinter) doubt() error {
	switch {
	case p.rival != "":
		return fmt.Errorf("read as %.200s, but it may be %.200s: serializers number messages after a map differently", p.name, p.rival)
	case p.lossy:
		return errLossy
	}
	return nil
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

func (p *protoPrinter) full() bool { return p.out.Len() > outputBytesMax || p.visits > fieldVisitsMax }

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
		p.visits++
		if field := fields.Get(i); !field.HasPresence() || m.Has(field) {
			p.member(memberName(field))
			p.field(field, m.Get(field))
		} else if field.Cardinality() == protoreflect.Required {
			p.incomplete = true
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
