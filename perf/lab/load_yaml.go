package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"ringlog/internal/base/units"
	"ringlog/meta"
)

var (
	ombLine   = regexp.MustCompile(`(?m)^partitionsPerTopic *:`)
	codeFence = regexp.MustCompile("(?m)^```.*")
	// placeholder is ${name:-default}, in files that a script fills in.
	placeholder = regexp.MustCompile(`^\$\{\w+:-([^{}]*)\}$`)
)

// isYAML also looks at the text, because a pipe has no extension.
func isYAML(path string, text []byte) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".yaml" || extension == ".yml" || extension != ".toml" && ombLine.Match(text)
}

// caveat reports an imported key that is not honored. Overriding the workload's key withdraws it.
type caveat struct{ key, text string }

// yamlFile hands out the values of a YAML mapping, and collects errors and caveats with their lines.
// In its methods, name is the key in the file, and key is the workload's key that it sets, if any.
type yamlFile struct {
	path    string
	names   []string // in the order of the file
	entries map[string]yamlEntry
	used    map[string]bool
	origins map[string]string
	caveats []caveat
	err     error
}

type yamlEntry struct {
	line  int
	value *yaml.Node
}

func parseYAML(path string, text []byte) (*yamlFile, error) {
	f := &yamlFile{path: path, entries: map[string]yamlEntry{}, used: map[string]bool{}, origins: map[string]string{}}
	text = codeFence.ReplaceAll(bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" ")), nil) // as pasted from a web page
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return f, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if err := f.add(document.Content[0]); err != nil {
			return nil, err
		}
	}
}

func (f *yamlFile) add(root *yaml.Node) error {
	if root.Tag != "!!null" && (root.Kind != yaml.MappingNode || f.names != nil) {
		return fmt.Errorf(`%s:%d: a workload is one document of "key: value" lines`, f.path, root.Line)
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		name, value := root.Content[i], root.Content[i+1]
		if first, found := f.entries[name.Value]; found {
			return fmt.Errorf("%s:%d: %q is already set at line %d", f.path, name.Line, name.Value, first.line)
		}
		if value.Alias != nil {
			value = value.Alias
		}
		f.names, f.entries[name.Value] = append(f.names, name.Value), yamlEntry{name.Line, value}
	}
	return nil
}

func (f *yamlFile) position(name string) string {
	if entry, found := f.entries[name]; found {
		return fmt.Sprint(f.path, ":", entry.line)
	}
	return f.path
}

func (f *yamlFile) fail(name, reason string) {
	f.err = errors.Join(f.err, fmt.Errorf("%s: %s: %s", f.position(name), name, reason))
}

func (f *yamlFile) caveat(name, key, reason string) {
	f.caveats = append(f.caveats, caveat{key, fmt.Sprintf("%s: %q is not honored: %s", filepath.Base(f.position(name)), name, reason)})
}

func (f *yamlFile) require(names ...string) {
	for _, name := range names {
		if _, found := f.entries[name]; found {
			continue
		}
		reason := "an OpenMessaging workload needs this key"
		if similar, ok := meta.Nearest(name, f.names); ok {
			reason += fmt.Sprintf("; line %d has %q", f.entries[similar].line, similar)
		}
		f.fail(name, reason)
	}
}

func (f *yamlFile) reportUnused() {
	for _, name := range f.names {
		if !f.used[name] {
			f.caveat(name, "", "it has no effect on this run")
		}
	}
}

// text returns "" for a value that is absent or null.
func (f *yamlFile) text(name, key string) string {
	entry, found := f.entries[name]
	if !found {
		return ""
	}
	f.used[name], f.origins[key] = true, f.position(name)+": "+name
	if entry.value.Kind != yaml.ScalarNode {
		f.fail(name, "takes one value")
	}
	if entry.value.Tag == "!!null" {
		return ""
	}
	text := strings.TrimSpace(entry.value.Value)
	if match := placeholder.FindStringSubmatch(text); match != nil {
		f.caveat(name, key, "variables are not expanded, so the default in "+text+" applies")
		return match[1]
	}
	return text
}

func (f *yamlFile) number(name, key string, absent, high float64) float64 {
	text := f.text(name, key)
	if _, found := f.entries[name]; !found {
		return absent
	}
	value, err := units.Number(text)
	if err != nil {
		f.fail(name, err.Error())
	} else if value < 0 || value > high {
		f.fail(name, fmt.Sprintf("%s is not between 0 and %.0f", text, high))
	}
	return value
}

func (f *yamlFile) count(name, key string) int {
	value := f.number(name, key, 0, math.MaxInt32)
	if value != math.Trunc(value) {
		f.fail(name, fmt.Sprint(value, " is not an integer"))
	}
	return int(value)
}

func (f *yamlFile) flag(name string) bool {
	text := f.text(name, "")
	on, err := units.Switch(text)
	if text != "" && err != nil {
		f.fail(name, err.Error())
	}
	return on
}
