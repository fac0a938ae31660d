package sizing

import (
	"cmp"
	"embed"
	"fmt"
	"strings"

	"ringlog/internal/base/flattoml"
	"ringlog/internal/base/textfile"
)

//go:embed presets/*.toml
var presets embed.FS

// Assignment is the unparsed value of a field and its source. Without a Basis it counts as given.
type Assignment struct {
	Name, Text, Source string
	Origin
	// Remark is set in place of all else to report on a measurement that gave no value.
	Remark *Remark
}

// Preset returns the inputs of a built-in example.
func Preset(name string) ([]Assignment, error) {
	text, err := presets.ReadFile("presets/" + strings.ToLower(name) + ".toml")
	if err != nil {
		return nil, fmt.Errorf("unknown preset %q: use 1gbps, 25gbps or tiered", name)
	}
	inputs, err := parseTOML("preset "+name, text)
	for i := range inputs {
		inputs[i].Basis = Assumed
	}
	return inputs, err
}

// ReadFile reads inputs from TOML. Tables such as [hardware] only group keys.
func ReadFile(path string) ([]Assignment, error) {
	text, err := textfile.Read(path, 1<<20)
	if err != nil {
		return nil, err
	}
	return parseTOML(path, text)
}

// fieldOfFlag has the flags that are not named after their fields.
var fieldOfFlag = map[string]string{"nodes": "broker_count", "replication_factor": "replicas"}

func parseTOML(source string, text []byte) (found []Assignment, err error) {
	entries, syntax := flattoml.Parse(text)
	if syntax != nil {
		return nil, fmt.Errorf("%s:%d: %w", source, syntax.Line, syntax)
	}
	seen := map[string]bool{}
	for _, entry := range entries {
		if entry.IsTable {
			continue
		}
		name := strings.ReplaceAll(strings.ToLower(entry.Key[len(entry.Key)-1]), "-", "_")
		name = cmp.Or(fieldOfFlag[name], name)
		a := Assignment{Name: name, Text: strings.Join(entry.Values, ", "), Source: fmt.Sprintf("%s:%d", source, entry.Line)}
		switch {
		case entry.Err != nil:
			return nil, fmt.Errorf("%s: %s: %w", a.Source, name, entry.Err)
		case seen[name]:
			return nil, fmt.Errorf("%s: %q is set twice", a.Source, name)
		case entry.IsList && name != "nic":
			return nil, fmt.Errorf("%s: %q takes one value", a.Source, name)
		}
		seen[name], found = true, append(found, a)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s sets no input", source)
	}
	return found, nil
}
