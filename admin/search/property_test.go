package search

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"cel.dev/cel-go/common/types"
	"github.com/fxamacker/cbor/v2"
	"github.com/tinylib/msgp/msgp"
)

type generator struct{ *rand.Rand }

func newGenerator() generator { return generator{rand.New(rand.NewPCG(3, 4))} }

func (g generator) text() string {
	letters := []rune("aabnU0 ,:{\"\\\n\x01üÜЖ東🎁")
	text := make([]rune, g.IntN(1+g.IntN(12)))
	for i := range text {
		text[i] = letters[g.IntN(len(letters))]
	}
	return string(text)
}

func (g generator) object(depth int) map[string]any {
	return map[string]any{"a": g.value(depth), "b" + g.text(): g.value(depth)}
}

func (g generator) value(depth int) any {
	switch kind := g.IntN(4); {
	case depth > 0 && kind == 0:
		return g.object(depth - 1)
	case depth > 0 && kind == 1:
		return []any{g.value(depth - 1), g.value(depth - 1)}[:g.IntN(3)]
	}
	return []any{nil, true, int64(g.Uint64()) >> g.IntN(64), g.NormFloat64(), "a", g.text(), g.text()}[g.IntN(7)]
}

// store writes JSON with some characters escaped.
func (g generator) store(value any) (stored []byte) {
	text, _ := json.Marshal(value)
	for _, r := range string(text) {
		if r < 0x80 && r != 'a' || g.IntN(2) == 0 {
			stored = append(stored, string(r)...)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			stored = fmt.Appendf(stored, `\u%04x`, unit)
		}
	}
	return stored
}

func (g generator) part(text string) string {
	runes := []rune(text)
	runes = runes[g.IntN(len(runes)):]
	return string(runes[:1+g.IntN(min(len(runes), 20))])
}

func (g generator) corrupt(data []byte, with byte) []byte {
	data[g.IntN(len(data))] = with
	return data[:min(len(data), g.IntN(4*len(data)))]
}

func TestAnyPartOfShownJSONIsFound(t *testing.T) {
	g := newGenerator()
	for range 3000 {
		content := "x" + g.text()
		stored := g.store([]any{g.object(2), content})
		var indented bytes.Buffer
		if err := json.Indent(&indented, stored, "", "  "); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{g.part(indented.String()), g.part(content)} {
			expectOutcome(t, Query{Text: strings.ToUpper(text)}, nil, Record{Value: stored}, "true")
			expectOutcome(t, Query{Value: []byte(text)}, nil, Record{Value: stored}, "true")
			expectOutcome(t, Query{Text: text + "z"}, nil, Record{Value: stored}, "false")
			if strings.TrimSpace(text) != "" && compile(t, Query{Text: text}, nil).Ranges(ValuePart, indented.String(), JSON) == nil {
				t.Fatalf("%q is not highlighted in %s", text, stored)
			}
		}
	}
}

func TestParserAgreesWithEncodingJSON(t *testing.T) {
	const replacements = "\"\\{}[]:,0-+.eEu \n\x00\xff"
	g := newGenerator()
	var d document
	for range 10000 {
		text := g.corrupt(g.store(g.value(3)), replacements[g.IntN(len(replacements))])
		if err := d.parse(text); (err == nil) != json.Valid(text) {
			t.Fatalf("%q: %v", text, err)
		}
	}
}

func TestExpressionsAgreeWithPlainCEL(t *testing.T) {
	g := newGenerator()
	env, _ := loadEnvironment()
	for _, source := range []string{
		`value.a == "a"`, `!(value.a.a == "a")`, `value.a > 0`, `has(value.a.a)`, `!has(value.b)`, `value.a == value.b`, `size(value.a) == 2`,
		`"a" in value.a`, `value.a.exists(x, x.a == "a" || x == null)`, `value.exists_one(k, value[k] == true)`, `value.a[1] != null`,
		`(value.a + value.a).size() > 2`, `value.a.map(x, {"k": [x]}).filter(m, m.k[0] == "a") != []`, `type(value.a) == string && value.a.matches("ü|🎁")`,
		`(has(value.b) ? value.b : value.a).a == "a"`, `value[value.a] == "a"`, `value.a in ["a", "b"]`, `!(value.b in ["a", "b"])`,
	} {
		checked, _ := env.Compile(source)
		reference, err := env.Program(checked)
		if err != nil {
			t.Fatal(err)
		}
		m, outcomes := compile(t, Query{Expression: source}, nil), map[bool]bool{}
		for range 500 {
			value := g.object(2)
			want, _, _ := reference.Eval(map[string]any{"value": value})
			got, err := m.Match(t.Context(), Record{Value: g.store(value)})
			if _, mistyped := err.(*TypeError); mistyped && types.IsError(want) {
				err = nil
			}
			if outcomes[got] = true; err != nil || got != (want == types.True) {
				t.Errorf("%s on %v: %v, %v; want %v", source, value, got, err, want)
				break
			}
		}
		if len(outcomes) < 2 {
			t.Errorf("%s has only one outcome", source)
		}
	}
}

func TestBinaryFormatsAgreeWithTheirEncoders(t *testing.T) {
	g := newGenerator()
	parse := func(text []byte) (value any) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&value); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		return value
	}
	for range 2000 {
		value := g.object(3)
		packed, _ := msgp.AppendIntf(nil, value)
		concise, _ := cbor.Marshal(value)
		for format, data := range map[Format][]byte{MessagePack: packed, CBOR: concise} {
			d, err := Decode(t.Context(), nil, nil, data, Auto)
			if err != nil || d.Format != format || !reflect.DeepEqual(parse(d.Data), parse(g.store(value))) {
				t.Fatalf("%s %x: %s %q, %v", format, data, d.Format, d.Data, err)
			}
			data = g.corrupt(data, byte(g.Uint32()))
			if d, err := Decode(t.Context(), nil, nil, data, format); err == nil && !validJSON(d.Data) {
				t.Fatalf("%s %x: invalid JSON %q", format, data, d.Data)
			}
		}
	}
}
