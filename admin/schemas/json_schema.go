package schemas

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// subschemasMax bounds the time to compile, which is quadratic.
const subschemasMax = 10_000

// jsonSchema validates records. It is also the validator's loader.
type jsonSchema struct {
	sources    []source
	root       *jsonschema.Schema
	subschemas int
	meter      validationMeter
}

func (r *Registry) loadJSONSchema(ctx context.Context, key schemaKey) (*jsonSchema, error) {
	s := new(jsonSchema)
	root, err := r.get(ctx, key.path())
	if err == nil {
		s.sources, _, err = r.sources(ctx, "schema-"+key.String()+".json", root)
	}
	if err != nil {
		return nil, err
	}
	return s, r.compile(ctx, func() (err error) {
		compiler := jsonschema.NewCompiler()
		compiler.DefaultDraft(jsonschema.Draft7) // as in Confluent's registry
		compiler.UseLoader(s)
		s.meter.attach(compiler)
		if s.root, err = compiler.Compile("registry:///" + s.sources[len(s.sources)-1].name); err != nil {
			return fmt.Errorf("invalid JSON Schema: %.400s", err)
		}
		return nil
	})
}

// Load returns the reference whose name is the longest end of an address. It reads no file and no URL.
func (s *jsonSchema) Load(address string) (any, error) {
	var best source
	for _, candidate := range s.sources {
		if strings.HasSuffix("/"+address, "/"+strings.TrimLeft(candidate.name, "./")) && len(candidate.name) > len(best.name) {
			best = candidate
		}
	}
	if best.name == "" {
		return nil, errors.New("it is not among the schema's references")
	}
	n, err := parseJSON([]byte(best.text), schemaBytesMax)
	if err != nil {
		return nil, err
	}
	if s.countSubschemas(n); s.subschemas > subschemasMax {
		return nil, fmt.Errorf("it has more than %d subschemas", subschemasMax)
	}
	return jsonschema.UnmarshalJSON(strings.NewReader(best.text))
}

func (s *jsonSchema) countSubschemas(n *node) {
	if n.kind == objectNode || n.kind == boolNode {
		s.subschemas++
	}
	for _, child := range n.children {
		s.countSubschemas(child)
	}
}

func (s *jsonSchema) encode(n *node) (_ []byte, err error) {
	defer recoverSchema(&err)
	s.meter.reset()
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(n.raw))
	if err == nil {
		err = s.root.Validate(value)
	}
	if invalid, is := errors.AsType[*jsonschema.ValidationError](err); is {
		cause := deepestCause(invalid)
		for _, name := range cause.InstanceLocation {
			n = n.child(name)
		}
		err = n.errorf("%.300s", cause.ErrorKind.LocalizedString(message.NewPrinter(language.English)))
	}
	if err != nil {
		return nil, err
	}
	return decodeJSON(n.raw)
}

// deepestCause picks, among failed alternatives, the one that matched furthest into the value.
func deepestCause(err *jsonschema.ValidationError) *jsonschema.ValidationError {
	deepest := err
	for i, cause := range err.Causes {
		if cause = deepestCause(cause); i == 0 || len(cause.InstanceLocation) >= len(deepest.InstanceLocation) {
			deepest = cause
		}
	}
	return deepest
}
