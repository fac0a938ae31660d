package schemas

import (
	"cmp"
	"errors"
	"regexp"
	"regexp/syntax"
	"runtime"
	"slices"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// stackFramesMax ends chains of references. A stack overflow would end the process.
	stackFramesMax = 4096

	patternBytesMax  = 8 << 10
	instructionsMax  = 200_000 // of all patterns of a schema
	matchCostPerStep = 1024    // in instructions times bytes of text
)

// validationTime ends a validation whose steps are slow, such as those with large enums. Tests lengthen it.
var validationTime = 5 * time.Second

var (
	errValidationTime = errors.New("validation takes too long")
	errPatternSize    = errors.New("the patterns are too large")
)

// validationMeter bounds the work of the JSON Schema validator, which only a panic can stop.
type validationMeter struct {
	steps, calls int
	deadline     time.Time
	patterns     map[string]*meteredPattern
	instructions int
}

func (m *validationMeter) attach(compiler *jsonschema.Compiler) {
	m.reset()
	m.patterns = map[string]*meteredPattern{}
	compiler.UseRegexpEngine(m.compilePattern)
	compiler.AssertVocabs()
	compiler.RegisterVocabulary(&jsonschema.Vocabulary{URL: "urn:ringlog:steps", Compile: func(c *jsonschema.CompilerContext, _ map[string]any) (jsonschema.SchemaExt, error) {
		m.instrument(c.Enqueue(nil)) // the subschema that was just compiled
		return nil, nil
	}})
}

func (m *validationMeter) reset() { m.steps, m.deadline = 0, time.Now().Add(validationTime) }

func (m *validationMeter) charge(steps int) {
	m.steps, m.calls = m.steps+steps, m.calls+1
	if m.steps > stepsMax/2 || m.calls%256 == 0 && runtime.Callers(stackFramesMax, make([]uintptr, 1)) > 0 {
		panic(errTooComplex)
	}
	if time.Now().After(m.deadline) {
		panic(errValidationTime)
	}
}

// instrument charges for a subschema in its format check, the only callback that runs before the validator recurses.
// The charge includes its direct subschemas, which can fail before their own check.
func (m *validationMeter) instrument(s *jsonschema.Schema) {
	if s.Enum != nil { // it would be searched before the format check
		s.AllOf, s.Enum = slices.Insert(s.AllOf, 0, &jsonschema.Schema{Location: s.Location, Enum: s.Enum}), nil
	}
	format := cmp.Or(s.Format, &jsonschema.Format{Validate: func(any) error { return nil }})
	steps := 1 + len(s.AllOf) + len(s.AnyOf) + len(s.OneOf) + len(s.Dependencies) + len(s.DependentSchemas) + len(s.DependentRequired) + len(s.Required)/16
	s.Format = &jsonschema.Format{Name: format.Name, Validate: func(value any) error {
		m.charge(steps)
		switch value := value.(type) {
		case []any:
			m.charge(len(value))
		case map[string]any:
			m.charge(len(value))
		case string:
			if format.Name == "regex" {
				_, err := parsePattern(value)
				return err
			}
		}
		return format.Validate(value)
	}}
}

type meteredPattern struct {
	*regexp.Regexp
	meter        *validationMeter
	instructions int
}

func (p *meteredPattern) MatchString(text string) bool {
	p.meter.charge(1 + p.instructions*len(text)/matchCostPerStep)
	return p.Regexp.MatchString(text)
}

func (m *validationMeter) compilePattern(text string) (jsonschema.Regexp, error) {
	if p := m.patterns[text]; p != nil {
		return p, nil
	}
	tree, err := parsePattern(text)
	if err != nil {
		return nil, err
	}
	p := &meteredPattern{meter: m, instructions: estimateInstructions(tree)}
	if m.instructions += p.instructions; m.instructions > instructionsMax {
		panic(errPatternSize)
	}
	if p.Regexp, err = regexp.Compile(text); err != nil {
		return nil, err
	}
	m.patterns[text] = p
	return p, nil
}

func parsePattern(text string) (*syntax.Regexp, error) {
	if len(text) > patternBytesMax {
		return nil, errPatternSize
	}
	return syntax.Parse(text, syntax.Perl)
}

func estimateInstructions(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	if tree.Op == syntax.OpCharClass { // one instruction with a table
		size = 1 + len(tree.Rune)/64
	}
	for _, part := range tree.Sub {
		size += estimateInstructions(part)
	}
	return size * max(1, tree.Min, tree.Max)
}
