package lab

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"ringlog/internal/base/textfile"
)

//go:embed workloads/*.toml
var builtins embed.FS

// Builtins returns the names of the built-in workloads.
func Builtins() (names []string) {
	entries, _ := builtins.ReadDir("workloads") // embedded
	for _, entry := range entries {
		names = append(names, strings.TrimSuffix(entry.Name(), ".toml"))
	}
	return names
}

// Load reads a built-in workload or a TOML file and applies "key=value" overrides.
func Load(name string, overrides ...string) (Workload, error) {
	text, err := builtins.ReadFile("workloads/" + name + ".toml")
	if err != nil {
		text, err = textfile.Read(name, 1<<20)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return Workload{}, fmt.Errorf("%q is neither a file nor a built-in workload (%s)", name, strings.Join(Builtins(), ", "))
	}
	if err != nil {
		return Workload{}, err
	}
	return parse(name, text, overrides)
}

func parse(path string, text []byte, overrides []string) (Workload, error) {
	w := defaultWorkload(strings.TrimSuffix(filepath.Base(path), ".toml"))
	origins, err := w.decode(path, text)
	if err != nil {
		return w, err
	}
	for _, override := range overrides {
		key, value, found := strings.Cut(override, "=")
		if !found {
			return w, fmt.Errorf("%q is not key=value", override)
		}
		if key = strings.TrimSpace(key); key == "rate" || key == "rates" {
			w.Rate, w.Rates = 0, nil
		}
		origins[key] = "command line"
		if w.set(key, value) == nil {
			continue
		}
		if err := w.set(key, strconv.Quote(value)); err != nil {
			return w, fmt.Errorf("%s: %w", origins[key], err)
		}
	}
	if w.needsLibrary() {
		w.Protocol = cmp.Or(w.Protocol, "kafka")
	}
	w.Protocol = cmp.Or(w.Protocol, "raw")
	for _, rule := range w.rules() {
		if !rule.ok {
			err = errors.Join(err, fmt.Errorf("%s: %s: %s", cmp.Or(origins[rule.key], path), rule.key, rule.message))
		}
	}
	return w, err
}

// decode applies a file one key at a time and returns the file and line of each key.
func (w *Workload) decode(path string, text []byte) (origins map[string]string, err error) {
	if syntax, ok := errors.AsType[*toml.DecodeError](toml.Unmarshal(text, new(struct{}))); ok {
		line, _ := syntax.Position()
		return nil, fmt.Errorf("%s:%d: %w", path, line, syntax)
	}
	origins = map[string]string{}
	var parser unstable.Parser
	for parser.Reset(text); parser.NextExpression(); {
		node := parser.Expression()
		parts := node.Key()
		parts.Next()
		key := string(parts.Node().Data)
		origins[key] = fmt.Sprintf("%s:%d", path, parser.Shape(parts.Node().Raw).Start.Line)
		if node.Kind != unstable.KeyValue || parts.Next() {
			return nil, fmt.Errorf("%s: %q: a workload has top-level keys only, no tables", origins[key], key)
		}
		_, value, _ := strings.Cut(string(parser.Raw(node.Raw)), "=")
		if err := w.set(key, value); err != nil {
			return nil, fmt.Errorf("%s: %w", origins[key], err)
		}
	}
	if len(origins) == 0 {
		return nil, fmt.Errorf("%s sets no keys", path)
	}
	return origins, parser.Error()
}

// expected describes the field types for error messages.
var expected = map[reflect.Kind]string{
	reflect.Int: "an integer", reflect.Int64: "an integer", reflect.Float64: "a number", reflect.String: "a string",
	reflect.Slice: `a list, such as rates = [100, 200] or topic_config = ["name=value"]`,
}

// set assigns a TOML value to a key.
func (w *Workload) set(key, value string) error {
	var keys []string
	for field := range reflect.TypeFor[Workload]().Fields() {
		if name := field.Tag.Get("toml"); name != key {
			keys = append(keys, name)
			continue
		}
		if value = strings.TrimSpace(value); strings.HasPrefix(value, "{") {
			return fmt.Errorf("%s: cannot be a table", key)
		}
		err := toml.Unmarshal([]byte(key+" = "+value), w)
		if err == nil {
			return nil
		}
		if kind, ok := expected[field.Type.Kind()]; ok {
			return fmt.Errorf("%s: %s is not %s", key, value, kind)
		}
		return fmt.Errorf("%s: %s", key, strings.TrimPrefix(err.Error(), "toml: "))
	}
	return fmt.Errorf("unknown key %q (valid keys: %s)", key, strings.Join(keys, ", "))
}

// TOML returns the workload as a file that Load accepts.
func (w Workload) TOML() string {
	text, _ := toml.Marshal(w) // every field has an encoding
	return string(text)
}
