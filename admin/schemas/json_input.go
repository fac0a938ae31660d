package schemas

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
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
	p, root := jsonParser{text: text, tokens: jsontext.NewDecoder(bytes.NewBuffer(text))}, new(node)
	err := p.value(root, 0)
	if err == nil && len(bytes.TrimLeft(text[p.tokens.InputOffset():], " \t\r\n")) == 0 {
		return root, nil
	}
	if syntax, is := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); is {
		return nil, fmt.Errorf("invalid JSON in line %d: %w", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), syntax)
	}
	return nil, err
}

// jsonParser builds nodes from tokens. Its errors assume valid syntax; parseJSON replaces them otherwise.
type jsonParser struct {
	text   []byte
	tokens *jsontext.Decoder
	nodes  int
}

func (p *jsonParser) value(n *node, depth int) error {
	if p.nodes++; p.nodes > nodesMax || depth > depthMax {
		return errors.New("the JSON has too many values or is too deeply nested")
	}
	start := p.tokens.InputOffset()
	token, err := p.tokens.ReadToken()
	if syntax, is := errors.AsType[*jsontext.SyntacticError](err); is && syntax.Err == jsontext.ErrDuplicateName {
		n.name = syntax.JSONPointer.LastToken()
		return n.errorf("the field is repeated")
	} else if err != nil { // the only other fault that valid syntax in UTF-8 can have
		return n.errorf("the string has an unpaired surrogate")
	}
	switch token.Kind() {
	case 't', 'f':
		n.kind, n.text = boolNode, token.String()
	case '"':
		n.kind, n.text = stringNode, token.String()
	case '0':
		if n.kind, n.text = numberNode, token.String(); !numberSyntax().MatchString(n.text) {
			return n.errorf("the number has too many digits")
		}
	case '[':
		n.kind = arrayNode
		err = p.children(n, depth, ']')
	case '{':
		n.kind = objectNode
		err = p.children(n, depth, '}')
	}
	n.raw = bytes.TrimLeft(p.text[start:p.tokens.InputOffset()], " \t\r\n,:")
	return err
}

func (p *jsonParser) children(n *node, depth int, closing jsontext.Kind) error {
	for p.tokens.PeekKind() != closing {
		child := &node{parent: n}
		if n.kind == arrayNode {
			child.name = strconv.Itoa(len(n.children))
		} else if err := p.value(child, depth); err != nil {
			return err
		} else {
			*child = node{parent: n, name: child.text}
		}
		if err := p.value(child, depth+1); err != nil {
			return err
		}
		n.children = append(n.children, child)
	}
	_, err := p.tokens.ReadToken()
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
