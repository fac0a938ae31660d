package search

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"ringlog/internal/base/jsonbytes"
)

const pathBytesMax = 256

// Path selects a part of a JSON value. The zero Path selects all of it.
type Path struct{ steps []string }

// ParsePath reads a path such as customer.name, items[0].sku or labels["app.kubernetes.io/name"].
func ParsePath(text string) (Path, error) {
	var path Path
	for rest := text; rest != ""; {
		step, after, ok := cutStep(rest)
		if !ok || len(text) > pathBytesMax || after != "" && after[0] != '.' && after[0] != '[' {
			return Path{}, fmt.Errorf(`invalid field %.60q: expected a path such as customer.name, items[0] or labels["a.b"]`, text)
		}
		path.steps, rest = append(path.steps, step), after
	}
	return path, nil
}

func cutStep(text string) (step, rest string, ok bool) {
	if text[0] != '[' {
		text = strings.TrimPrefix(text, ".")
		end := strings.IndexAny(text+".", ".[")
		return text[:end], text[end:], end > 0
	}
	if quoted, err := strconv.QuotedPrefix(text[1:]); err == nil {
		step, err = strconv.Unquote(quoted)
		rest, ok = strings.CutPrefix(text[1+len(quoted):], "]")
		return step, rest, ok && err == nil
	}
	step, rest, ok = strings.Cut(text[1:], "]")
	return step, rest, ok && jsonbytes.DigitsEnd([]byte(step), 0) == len(step)
}

// Field is what a Path selected.
type Field struct {
	// JSON is a part of the input, or nil if the field is missing.
	JSON []byte
	// Text is a string without quotes and escapes, or the JSON of any other value.
	Text string
}

// Extract returns one Field for each path. Text that is not JSON has no fields; JSON beyond the limits is an error.
func Extract(text []byte, paths ...Path) ([]Field, error) {
	fields := make([]Field, len(paths))
	var d document
	if err := d.parse(text); errors.Is(err, errMalformed) {
		return fields, nil
	} else if err != nil {
		return fields, err
	}
	for i, path := range paths {
		fields[i] = path.find(&d)
	}
	return fields, nil
}

func (p Path) find(d *document) Field {
	var at int32
	for _, step := range p.steps {
		if kind := d.raw(at)[0]; kind == '{' {
			at, _ = d.member(at, step)
		} else if position, err := strconv.Atoi(step); kind == '[' && err == nil && position >= 0 {
			at = d.element(at, position)
		} else {
			at = 0
		}
		if at == 0 {
			return Field{}
		}
	}
	if d.raw(at)[0] == '"' {
		return Field{d.raw(at), string(d.content(at))}
	}
	return Field{d.raw(at), string(d.raw(at))}
}
