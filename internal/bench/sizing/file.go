package sizing

import (
	"embed"
	"errors"
	"fmt"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"ringlog/internal/base/textfile"
)

//go:embed presets/*.toml
var presets embed.FS

// Assignment is the unparsed value of a field and its source.
type Assignment struct{ Name, Text, Source string }

// Preset returns the inputs of a built-in example.
func Preset(name string) ([]Assignment, error) {
	text, err := presets.ReadFile("presets/" + strings.ToLower(name) + ".toml")
	if err != nil {
		return nil, fmt.Errorf("unknown preset %q: use 1gbps, 25gbps or tiered", name)
	}
	return parseTOML("preset "+name, text)
}

// ReadFile reads inputs from TOML. Tables such as [hardware] only group keys.
func ReadFile(path string) ([]Assignment, error) {
	text, err := textfile.Read(path, 1<<20)
	if err != nil {
		return nil, err
	}
	return parseTOML(path, text)
}

func parseTOML(source string, text []byte) (found []Assignment, err error) {
	var parser unstable.Parser
	at := func(r unstable.Range) string { return fmt.Sprintf("%s:%d", source, parser.Shape(r).Start.Line) }
	seen := map[string]bool{}
	for parser.Reset(text); parser.NextExpression(); {
		node := parser.Expression()
		if node.Kind != unstable.KeyValue {
			continue
		}
		a := Assignment{Text: valueText(node.Value())}
		for key := node.Key(); key.Next(); {
			a.Name, a.Source = strings.ReplaceAll(string(key.Node().Data), "-", "_"), at(key.Node().Raw)
		}
		if seen[a.Name] {
			return nil, fmt.Errorf("%s: %q is set twice", a.Source, a.Name)
		}
		if node.Value().Kind == unstable.Array && a.Name != "nic" {
			return nil, fmt.Errorf("%s: %q takes one value", a.Source, a.Name)
		}
		seen[a.Name], found = true, append(found, a)
	}
	if syntax, ok := errors.AsType[*unstable.ParserError](parser.Error()); ok {
		if len(syntax.Highlight) > 0 {
			source = at(parser.Range(syntax.Highlight))
		}
		return nil, fmt.Errorf(`%s: %w (values with units need quotes, as in "7d")`, source, syntax)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s sets no input", source)
	}
	return found, parser.Error()
}

func valueText(node *unstable.Node) string {
	if node.Kind != unstable.Array {
		return string(node.Data)
	}
	var elements []string
	for child := node.Children(); child.Next(); {
		elements = append(elements, string(child.Node().Data))
	}
	return strings.Join(elements, ",")
}
