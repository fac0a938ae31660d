package schemas

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protoLinker builds descriptors as leniently as a registry does. protoc would reject what registries print:
// options that are not imported, and map entries that are written out.
type protoLinker struct {
	texts map[string]string // not yet linked
	files protoregistry.Files
	types map[protoreflect.FullName]descriptorpb.FieldDescriptorProto_Type
	// implicit has the map entries that the text does not write out.
	implicit  map[protoreflect.FullName]bool
	nameBytes int64
}

// loadProtobuf compiles the last source. Imports resolve to the other sources and to built-in ones, never to files.
func (r *Registry) loadProtobuf(ctx context.Context, sources []source, e *entry) error {
	l := protoLinker{texts: maps.Clone(confluentProtos), types: map[protoreflect.FullName]descriptorpb.FieldDescriptorProto_Type{}, implicit: map[protoreflect.FullName]bool{}}
	for _, s := range sources {
		l.texts[s.name] = s.text
	}
	return r.compile(ctx, func() error {
		file, err := l.link(sources[len(sources)-1].name)
		if errors.Is(err, errSchemaTooLarge) {
			return err
		} else if err != nil {
			return fmt.Errorf("invalid Protobuf schema: %.300s", err)
		}
		const expansion = 16 // of text by compiling, roughly; the cache counts text
		e.bytes += int(l.nameBytes / expansion)
		e.protobuf = &protoSchema{file, l.implicit}
		e.decode = e.protobuf.decode
		return nil
	})
}

func (l *protoLinker) link(name string) (protoreflect.FileDescriptor, error) {
	if linked, err := l.files.FindFileByPath(name); err == nil {
		return linked, nil
	}
	file, err := l.read(name)
	if err != nil {
		return nil, err
	}
	for _, imported := range file.Dependency {
		if _, err := l.link(imported); err != nil {
			return nil, err
		}
	}
	file.Name, file.Service, file.Extension, file.SourceCodeInfo = &name, nil, nil, nil
	if err := checkOneofs(file); err != nil {
		return nil, err
	}
	l.qualifyTypes(file)
	linked, err := protodesc.NewFile(file, &l.files)
	if err != nil { // an entry that breaks the rules for maps is still a message
		walkMessages(file, func(name protoreflect.FullName, m *descriptorpb.DescriptorProto) {
			if m.Options != nil && !l.implicit[name] {
				m.Options.MapEntry = nil
			}
		})
		if linked, err = protodesc.NewFile(file, &l.files); err != nil {
			return nil, err
		}
	}
	return linked, l.files.RegisterFile(linked)
}

func (l *protoLinker) read(name string) (*descriptorpb.FileDescriptorProto, error) {
	text, found := l.texts[name]
	delete(l.texts, name)
	if strings.HasPrefix(name, "google/protobuf/") || !found && strings.HasPrefix(name, "google/type/") {
		if builtin, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil {
			return protodesc.ToFileDescriptorProto(builtin), nil
		}
	}
	if !found {
		return nil, fmt.Errorf("import %q does not exist or imports itself", name)
	}
	serialized, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return l.parse(name, plainStrings(text))
	}
	file := new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{RecursionLimit: depthMax}).Unmarshal(serialized, file); err != nil {
		return nil, err
	}
	return file, l.charge(descriptorNameBytes(file.ProtoReflect(), len(file.GetPackage())))
}

func (l *protoLinker) charge(nameBytes int64) error {
	if l.nameBytes += nameBytes; l.nameBytes > nameBytesMax {
		return errSchemaTooLarge
	}
	return nil
}

func (l *protoLinker) parse(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	if size, err := fullNameBytes(text); err != nil || l.charge(size) != nil {
		return nil, errSchemaTooLarge
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	result, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	walkMessages(result.FileDescriptorProto(), func(name protoreflect.FullName, m *descriptorpb.DescriptorProto) {
		if m.GetOptions().GetMapEntry() { // written options are not interpreted yet
			l.implicit[name] = true
		}
	})
	_, err = options.InterpretUnlinkedOptions(result)
	return result.FileDescriptorProto(), err
}

// plainStrings overwrites escapes and line breaks in string literals, of which a registry accepts more than the
// parser. They occur in options and defaults, which do not affect decoding.
func plainStrings(text string) string {
	out, quote := []byte(text), byte(0)
	for i := 0; i < len(out); i++ {
		switch c := out[i]; {
		case quote == 0 && c == '/':
			i += skippedBytes(text[i:]) - 1
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0 || c == quote:
			quote = 0
		case c == '\\':
			copy(out[i:], "__")
		case c == '\n':
			out[i] = '_'
		}
	}
	return string(out)
}

func walkMessages(file *descriptorpb.FileDescriptorProto, visit func(protoreflect.FullName, *descriptorpb.DescriptorProto)) {
	var walk func(protoreflect.FullName, []*descriptorpb.DescriptorProto)
	walk = func(scope protoreflect.FullName, messages []*descriptorpb.DescriptorProto) {
		for _, m := range messages {
			name := scope.Append(protoreflect.Name(m.GetName()))
			visit(name, m)
			walk(name, m.NestedType)
		}
	}
	walk(protoreflect.FullName(file.GetPackage()), file.MessageType)
}

// qualifyTypes resolves relative type names. protodesc would take a field for the type of the same name.
func (l *protoLinker) qualifyTypes(file *descriptorpb.FileDescriptorProto) {
	addEnums := func(scope protoreflect.FullName, enums []*descriptorpb.EnumDescriptorProto) {
		for _, enum := range enums {
			l.types[scope.Append(protoreflect.Name(enum.GetName()))] = descriptorpb.FieldDescriptorProto_TYPE_ENUM
		}
	}
	addEnums(protoreflect.FullName(file.GetPackage()), file.EnumType)
	walkMessages(file, func(name protoreflect.FullName, m *descriptorpb.DescriptorProto) {
		l.types[name], m.Extension = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE, nil
		addEnums(name, m.EnumType)
	})
	walkMessages(file, func(name protoreflect.FullName, m *descriptorpb.DescriptorProto) {
		for _, field := range m.Field {
			if field.DefaultValue = nil; field.TypeName != nil {
				l.qualify(field, name)
			}
		}
	})
}

func (l *protoLinker) qualify(field *descriptorpb.FieldDescriptorProto, scope protoreflect.FullName) {
	relative, absolute := strings.CutPrefix(field.GetTypeName(), ".")
	if absolute {
		scope = ""
	}
	for range 2 * depthMax {
		name := scope.Append(protoreflect.Name(relative))
		kind, found := l.types[name]
		if found {
			if field.TypeName = new("." + string(name)); field.Type == nil {
				field.Type = &kind
			}
		}
		if found || scope == "" {
			return
		}
		scope = scope.Parent()
	}
}
