package schemas

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// avroType is a node of a schema. Recursive schemas form cycles.
type avroType struct {
	kind             string // a primitive, record, enum, array, map, fixed or union
	logical          string
	names            []string    // of a record's fields, or an enum's symbols
	children         []*avroType // fields, union branches, or the element type
	size             int
	scale, precision int
	name             string            // the full name, if it has one
	fields           map[string]int    // indexes into names
	defaults         []json.RawMessage // by field; nil for none
}

var avroPrimitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// avroNames holds the named types by full name.
type avroNames map[string]*avroType

// compileAvro compiles the last source, which may use the named types of the others.
func compileAvro(sources []source) (*avroType, error) {
	var root *avroType
	names := avroNames{}
	for _, s := range sources {
		var err error
		if root, err = names.parse(json.RawMessage(strings.TrimSpace(s.text)), "", 0); err != nil {
			return nil, fmt.Errorf("invalid Avro schema: %.300s", err)
		}
	}
	return root, nil
}

func (names avroNames) parse(text json.RawMessage, namespace string, depth int) (*avroType, error) {
	if depth > depthMax {
		return nil, errors.New("too deeply nested")
	}
	var name string
	var branches []json.RawMessage
	switch {
	case len(text) == 0:
		return nil, errors.New("a type is missing")
	case text[0] == '"' && json.Unmarshal(text, &name) == nil:
		return names.resolve(name, namespace)
	case text[0] == '[' && json.Unmarshal(text, &branches) == nil:
		t := &avroType{kind: "union"}
		return t, names.parseChildren(t, branches, namespace, depth)
	}
	return names.parseObject(text, namespace, depth)
}

func (names avroNames) resolve(name, namespace string) (*avroType, error) {
	if slices.Contains(avroPrimitives, name) {
		return &avroType{kind: name}, nil
	}
	if t := names[namespace+"."+name]; t != nil && !strings.Contains(name, ".") {
		return t, nil
	}
	if t := names[name]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("unknown type %q", name)
}

func (names avroNames) parseChildren(t *avroType, texts []json.RawMessage, namespace string, depth int) error {
	for _, text := range texts {
		child, err := names.parse(text, namespace, depth+1)
		if err != nil {
			return err
		}
		t.children = append(t.children, child)
	}
	return nil
}

func (names avroNames) parseObject(text json.RawMessage, namespace string, depth int) (*avroType, error) {
	var object struct {
		Type, Items, Values    json.RawMessage
		Name, LogicalType      string
		Namespace              *string
		Symbols                []string
		Size, Scale, Precision json.Number
		Fields                 []struct {
			Name          string
			Type, Default json.RawMessage
		}
	}
	if err := json.Unmarshal(text, &object); err != nil {
		return nil, err
	}
	size, _ := object.Size.Int64()
	scale, _ := object.Scale.Int64()
	precision, _ := object.Precision.Int64()
	t := &avroType{logical: object.LogicalType, names: object.Symbols, size: int(size), scale: int(scale), precision: int(precision)}
	_ = json.Unmarshal(object.Type, &t.kind) // otherwise it is a schema itself
	var children []json.RawMessage
	switch t.kind {
	case "record", "error", "enum", "fixed":
		if object.Namespace != nil {
			namespace = *object.Namespace
		}
		if dot := strings.LastIndexByte(object.Name, '.'); dot >= 0 {
			namespace, object.Name = object.Name[:dot], object.Name[dot+1:]
		}
		if len(namespace) > 1024 {
			return nil, errors.New("a namespace is too long")
		}
		t.name = strings.TrimPrefix(namespace+"."+object.Name, ".")
		names[t.name] = t
		if t.kind == "record" || t.kind == "error" {
			t.kind, t.names, t.fields = "record", nil, map[string]int{}
			for i, field := range object.Fields {
				t.fields[field.Name], t.defaults = i, append(t.defaults, field.Default)
				t.names, children = append(t.names, field.Name), append(children, field.Type)
			}
		}
	case "array":
		children = append(children, object.Items)
	case "map":
		children = append(children, object.Values)
	default:
		if !slices.Contains(avroPrimitives, t.kind) {
			return names.parse(object.Type, namespace, depth+1)
		}
	}
	return t, names.parseChildren(t, children, namespace, depth)
}
