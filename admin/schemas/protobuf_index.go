package schemas

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoSchema is a compiled file. A record names one of its messages by a path of indexes, in which serializers count
// map entries differently:
//   - Java counts the messages of the schema's text, so only entries that are written out.
//   - Python, Go and .NET count those of the descriptor, so all entries.
//   - Java with normalize.schemas counts no entry.
type protoSchema struct {
	file     protoreflect.FileDescriptor
	implicit map[protoreflect.FullName]bool // see protoLinker
}

// protoMessage is a message with its encoded path, as Java counts.
type protoMessage struct {
	descriptor protoreflect.MessageDescriptor
	indexes    []byte
}

// candidates reads a path, and returns the messages that it can mean in the order above.
func (s *protoSchema) candidates(data []byte) (found []protoreflect.MessageDescriptor, payload []byte) {
	for _, zigzag := range []bool{true, false} { // false is use.deprecated.format of Python and .NET
		path, payload := readIndexes(data, zigzag)
		for _, skip := range []func(protoreflect.MessageDescriptor) bool{
			func(m protoreflect.MessageDescriptor) bool { return s.implicit[m.FullName()] },
			func(protoreflect.MessageDescriptor) bool { return false },
			protoreflect.MessageDescriptor.IsMapEntry,
		} {
			if m := follow(s.file.Messages(), path, skip); m != nil && !m.IsMapEntry() && !slices.Contains(found, m) {
				found = append(found, m)
			}
		}
		if found != nil {
			return found, payload
		}
	}
	return nil, nil
}

// readIndexes returns no path if it is malformed.
func readIndexes(data []byte, zigzag bool) (path []uint64, rest []byte) {
	for len(path) == 0 || uint64(len(path)) <= path[0] { // the length comes first
		value, n := binary.Uvarint(data)
		if n <= 0 || zigzag && value%2 == 1 || len(path) > depthMax {
			return nil, nil
		}
		if zigzag {
			value /= 2
		}
		path, data = append(path, value), data[n:]
	}
	if path[0] == 0 { // short for the first message
		return path, data
	}
	return path[1:], data
}

func follow(messages protoreflect.MessageDescriptors, path []uint64, skip func(protoreflect.MessageDescriptor) bool) protoreflect.MessageDescriptor {
	for i, counted := 0, uint64(0); i < messages.Len() && len(path) > 0; i++ {
		switch m := messages.Get(i); {
		case skip(m):
		case counted < path[0]:
			counted++
		case len(path) == 1:
			return m
		default:
			return follow(m.Messages(), path[1:], skip)
		}
	}
	return nil
}

// messages yields what a record can hold.
func (s *protoSchema) messages(yield func(protoMessage) bool) {
	var walk func(protoreflect.MessageDescriptors, []byte, int64) bool
	walk = func(list protoreflect.MessageDescriptors, outer []byte, depth int64) bool {
		for i, index := 0, int64(0); i < list.Len(); i++ {
			m, path := list.Get(i), binary.AppendVarint(slices.Clip(outer), index)
			indexes := path
			if depth > 1 || index > 0 {
				indexes = append(binary.AppendVarint(nil, depth), path...)
			}
			if !m.IsMapEntry() && (!yield(protoMessage{m, indexes}) || !walk(m.Messages(), path, depth+1)) {
				return false
			}
			if !s.implicit[m.FullName()] {
				index++
			}
		}
		return true
	}
	walk(s.file.Messages(), nil, 1)
}

// choose resolves a Choice.Message.
func (s *protoSchema) choose(choice string) (protoMessage, error) {
	name, indexes, given := strings.Cut(choice, "@")
	m, err := s.find(name)
	if err != nil || !given {
		return m, err
	}
	m.indexes, err = hex.DecodeString(indexes)
	if candidates, rest := s.candidates(m.indexes); err != nil || len(rest) > 0 || !slices.Contains(candidates, m.descriptor) {
		return m, fmt.Errorf("%.40q are not the indexes of message %.200s", indexes, m.descriptor.FullName())
	}
	return m, nil
}

// find returns the message with a name, with or without the package, or the first for "".
func (s *protoSchema) find(name string) (protoMessage, error) {
	var names []string
	for m := range s.messages {
		full := m.descriptor.FullName()
		if name == "" || string(full) == name || full == s.file.Package().Append(protoreflect.Name(name)) {
			return m, nil
		}
		names = append(names, string(full))
	}
	return protoMessage{}, fmt.Errorf("the schema has no message %.200q; expected %s", name, oneOf(names))
}
