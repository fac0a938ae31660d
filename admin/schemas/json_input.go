package schemas

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

type nodeKind uint8

const (
	nullNode nodeKind = iota
	boolNode
	numberNode
	stringNode
	arrayNode
	objectNode
)

// nodesMax bounds the values in a JSON text, and so its memory.
const nodesMax = 100_000

// node is a JSON value that keeps the order of members, the digits of numbers and its place in the text.
type node struct {
	kind     nodeKind
	raw      []byte
	text     string // of a scalar
	name     string // in the parent: a member's name or an index
	parent   *node
	children []*node
}

// parseJSON rejects what encoding/json would change silently: repeated members and invalid Unicode.
func parseJSON(text []byte, bytesMax int) (*node, error) {
	if len(text) > bytesMax {
		return nil, fmt.Errorf("the JSON is larger than %d KiB", bytesMax>>10)
	}
	if !utf8.Valid(text) {
		return nil, errors.New("the JSON is not UTF-8")
	}
	if syntax, is := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); is {
		return nil, fmt.Errorf("invalid JSON in line %d: %w", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), syntax)
	}
	p, root := jsonParser{text: text, tokens: json.NewDecoder(bytes.NewReader(text))}, new(node)
	p.tokens.UseNumber()
	return root, p.value(root, 0)
}

// jsonParser reads a text that is known to be valid.
type jsonParser struct {
	text   []byte
	tokens *json.Decoder
	nodes  int
}

func (p *jsonParser) value(n *node, depth int) error {
	if p.nodes++; p.nodes > nodesMax || depth > depthMax {
		return errors.New("the JSON has too many values or is too deeply nested")
	}
	start := p.tokens.InputOffset()
	token, err := p.tokens.Token()
	switch token := token.(type) {
	case bool:
		n.kind, n.text = boolNode, strconv.FormatBool(token)
	case string:
		n.kind, n.text = stringNode, token
	case json.Number:
		if n.kind, n.text = numberNode, string(token); !numberSyntax().MatchString(n.text) {
			return n.errorf("the number has too many digits")
		}
	case json.Delim:
		if n.kind = arrayNode; token == '{' {
			n.kind = objectNode
		}
		err = p.children(n, depth)
	}
	n.raw = bytes.TrimLeft(p.text[start:p.tokens.InputOffset()], " \t\r\n,:")
	if replaced := strings.Count(n.text, "\ufffd"); replaced > 0 && replaced > bytes.Count(n.raw, []byte("\ufffd"))+bytes.Count(bytes.ToLower(n.raw), []byte(`\ufffd`)) {
		return n.errorf("the string has an unpaired surrogate")
	}
	return err
}

func (p *jsonParser) children(n *node, depth int) error {
	seen := map[string]bool{}
	for p.tokens.More() {
		child := &node{parent: n, name: strconv.Itoa(len(n.children))}
		if n.kind == objectNode {
			name := node{parent: n}
			if err := p.value(&name, depth); err != nil {
				return err
			}
			if child.name = name.text; seen[child.name] {
				return child.errorf("the field is repeated")
			}
			seen[child.name] = true
		}
		if err := p.value(child, depth+1); err != nil {
			return err
		}
		n.children = append(n.children, child)
	}
	_, err := p.tokens.Token()
	return err
}

// child returns a member or an element. If there is none, it returns a null at that place.
func (n *node) child(name string) *node {
	for _, child := range n.children {
		if child.name == name {
			return child
		}
	}
	return &node{parent: n, name: name}
}

func (n *node) path() string {
	switch {
	case n.parent == nil:
		return ""
	case n.parent.kind == arrayNode:
		return n.parent.path() + "[" + n.name + "]"
	}
	return fmt.Sprintf("%s.%.80s", n.parent.path(), n.name)
}

// fieldError is a value that does not fit its schema.
type fieldError struct {
	at     *node
	reason string
}

func (e *fieldError) Error() string {
	if e.at.parent == nil {
		return e.reason
	}
	return strings.TrimPrefix(e.at.path(), ".") + ": " + e.reason
}

func (n *node) errorf(format string, arguments ...any) error {
	return &fieldError{n, fmt.Sprintf(format, arguments...)}
}

func (n *node) expected(what string) error {
	return n.errorf("expected %.300s, got %.40s", what, n.raw)
}

// oneOf lists the first of some names for an error.
func oneOf(names []string) string {
	const namesMax = 12
	if len(names) > namesMax {
		names = append(names[:namesMax:namesMax], "...")
	}
	text := "one of"
	for _, name := range names {
		text += fmt.Sprintf(" %.80s,", name)
	}
	return strings.TrimSuffix(text, ",")
}
