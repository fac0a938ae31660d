package lab

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"ringlog/internal/base/flattoml"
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

// Load reads a built-in workload, a TOML file or an OpenMessaging Benchmark YAML file, and applies "key=value" overrides.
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

// commandLine is the origin of an override.
const commandLine = "command line"

func parse(path string, text []byte, overrides []string) (Workload, error) {
	w := defaultWorkload(strings.TrimSuffix(filepath.Base(path), ".toml"))
	var origins map[string]string
	var imported *ombFile
	var err error
	if isYAML(path, text) {
		origins, imported, err = w.decodeOpenMessaging(path, text)
	} else {
		origins, err = w.decode(path, text)
	}
	if err != nil {
		return w, err
	}
	for _, override := range overrides {
		key, value, found := strings.Cut(override, "=")
		if !found {
			return w, fmt.Errorf("%q is not key=value", override)
		}
		if key = canonicalKey(key); key == "rate" || key == "rates" {
			w.Rate, w.Rates, origins["rate"] = 0, nil, commandLine
		}
		origins[key] = commandLine
		if err := w.set(key, overrideValue(value)); err != nil {
			return w, fmt.Errorf("%s: %w", origins[key], err)
		}
	}
	if err := w.adoptPayloadSizes(origins); err != nil {
		return w, err
	}
	if imported != nil {
		imported.finish(&w)
	}
	if w.unsupportedKeys("raw") != nil {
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
	entries, syntax := flattoml.Parse(text)
	if syntax != nil {
		return nil, fmt.Errorf("%s:%d: %w", path, syntax.Line, syntax)
	}
	origins = map[string]string{}
	for _, entry := range entries {
		key, origin := canonicalKey(entry.Name()), fmt.Sprintf("%s:%d", path, entry.Line)
		switch {
		case entry.IsTable || len(entry.Key) > 1:
			return nil, fmt.Errorf("%s: %q: a workload has top-level keys only, no tables", origin, key)
		case origins[key] != "":
			return nil, fmt.Errorf("%s: %s is already set at %s", origin, key, origins[key])
		}
		if err := w.set(key, entry); err != nil {
			return nil, fmt.Errorf("%s: %w", origin, err)
		}
		origins[key] = origin
	}
	if len(origins) == 0 {
		return nil, fmt.Errorf("%s sets no keys", path)
	}
	if w.PayloadFile != "" && !filepath.IsAbs(w.PayloadFile) {
		w.PayloadFile = filepath.Join(filepath.Dir(path), w.PayloadFile)
	}
	return origins, nil
}

// overrideValue reads a TOML string or list, and takes anything else as it is.
func overrideValue(text string) flattoml.Entry {
	text = strings.TrimSpace(text)
	if entries, err := flattoml.Parse([]byte("key = " + text)); err == nil && len(entries) == 1 && strings.ContainsAny(text[:1], `"'[`) {
		return entries[0]
	}
	return flattoml.Entry{Values: []string{text}}
}

// TOML returns the workload as a file that Load accepts.
func (w Workload) TOML() string {
	text, _ := toml.Marshal(w) // every field has an encoding
	return string(text)
}
