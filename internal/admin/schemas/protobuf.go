package schemas

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// builtinProtos are imports that the registry provides itself, and so lists in no schema's references.
var builtinProtos = map[string]string{
	"confluent/meta.proto": `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
		message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; }
		extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
		extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`,
	"confluent/type/decimal.proto": `syntax = "proto3"; package confluent.type;
		message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	"google/type/date.proto": `syntax = "proto3"; package google.type;
		message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`,
	"google/type/timeofday.proto": `syntax = "proto3"; package google.type;
		message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`,
	"google/type/money.proto": `syntax = "proto3"; package google.type;
		message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }`,
}

// loadProtobuf compiles one schema at a time, and only one of a bounded size.
func (r *Registry) loadProtobuf(ctx context.Context, sources []source, e *entry) (err error) {
	var names int64
	for _, s := range sources {
		size, err := fullNameBytes(s.text)
		if names += size; err != nil || names > nameBytesMax {
			return errSchemaTooLarge
		}
	}
	select {
	case r.compiling <- struct{}{}:
		defer func() { <-r.compiling }()
	case <-ctx.Done():
		return fmt.Errorf("%w: another schema is being compiled", ErrUnavailable)
	}
	const expansion = 16 // of text by compiling, roughly; the cache counts text
	e.bytes += int(names / expansion)
	e.decode, err = compileProtobuf(context.WithoutCancel(ctx), sources) // canceled, it would continue in the background
	return err
}

// compileProtobuf compiles the last source. Imports resolve to the other sources only, never to files.
func compileProtobuf(ctx context.Context, sources []source) (func([]byte) ([]byte, error), error) {
	texts := maps.Clone(builtinProtos)
	for _, s := range sources {
		texts[s.name] = s.text
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(texts)}),
		MaxParallelism: 1,
	}
	files, err := compiler.Compile(ctx, sources[len(sources)-1].name)
	if err != nil {
		return nil, fmt.Errorf("invalid Protobuf schema: %.300s", err)
	}
	return func(data []byte) ([]byte, error) {
		descriptor, data, err := selectMessage(files[0].Messages(), data)
		if err != nil {
			return nil, err
		}
		message := dynamicpb.NewMessage(descriptor)
		if err := (proto.UnmarshalOptions{RecursionLimit: depthMax, AllowPartial: true}).Unmarshal(data, message); err != nil {
			return nil, err
		}
		if budget := outputBytesMax; !fits(message, &budget) {
			return nil, errTooLarge
		}
		text, err := protojson.MarshalOptions{UseProtoNames: true, AllowPartial: true, Resolver: new(opaqueTypes)}.Marshal(message)
		if err != nil {
			return nil, err
		}
		return decodeJSON(text) // protojson varies its spacing
	}, nil
}

// selectMessage reads the path of indexes that precedes the payload and names its message type.
func selectMessage(messages protoreflect.MessageDescriptors, data []byte) (message protoreflect.MessageDescriptor, rest []byte, err error) {
	next := func() int64 {
		value, n := binary.Varint(data)
		if n <= 0 {
			return -1
		}
		data = data[n:]
		return value
	}
	count := next()
	for i := int64(0); i < max(count, 1); i++ {
		index := count // an empty path means the first message
		if count > 0 {
			index = next()
		}
		if index < 0 || index >= int64(messages.Len()) {
			return nil, nil, errors.New("the record names no message of the schema")
		}
		message = messages.Get(int(index))
		messages = message.Messages()
	}
	return message, data, nil
}

// opaqueTypes shows only the type of a google.protobuf.Any. Decoding its content would escape the nesting limit.
type opaqueTypes struct{ protoregistry.Types }

func (*opaqueTypes) FindMessageByURL(string) (protoreflect.MessageType, error) {
	return new(emptypb.Empty).ProtoReflect().Type(), nil
}

// fits charges the names in a message to budget. Unlike values, their size is not bounded by that of the record.
func fits(message protoreflect.Message, budget *int) bool {
	charge := func(field protoreflect.FieldDescriptor, value protoreflect.Value) {
		if field.Message() != nil {
			fits(value.Message(), budget)
		} else if enum := field.Enum(); enum != nil {
			if symbol := enum.Values().ByNumber(value.Enum()); symbol != nil {
				*budget -= len(symbol.Name())
			}
		}
	}
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch *budget -= len(field.Name()); {
		case field.IsList():
			for i := range value.List().Len() {
				charge(field, value.List().Get(i))
			}
		case field.IsMap():
			value.Map().Range(func(_ protoreflect.MapKey, element protoreflect.Value) bool {
				charge(field.MapValue(), element)
				return true
			})
		default:
			charge(field, value)
		}
		return *budget >= 0
	})
	return *budget >= 0
}
