package schemas

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// nameBytesMax bounds the full names in a Protobuf schema and its references together.
	nameBytesMax = 16 << 20
	// packageBytesMax is the compiler's limit for a package name.
	packageBytesMax = 512
	// oneofFieldsMax bounds the time to read a member of a oneof, which clears all others.
	oneofFieldsMax = 1024
)

var errSchemaTooLarge = errors.New("the schema has too many long names or is too deeply nested")

// fullNameBytes estimates from above the size of the names that the compiler builds: each declaration repeats those of
// its enclosing ones, so a short text can take gigabytes. It also rejects deep nesting, on which the compiler recurses.
func fullNameBytes(text string) (int64, error) {
	var declarations, depth, deepest, dots, run, longest int
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' {
			run++
			longest = max(longest, run)
			continue
		}
		run = 0
		switch c {
		case '/', '"', '\'':
			i += skippedBytes(text[i:]) - 1
		case '{':
			declarations, depth, dots = declarations+1, depth+1, 0
		case '[', '<':
			depth++
		case '}', ']', '>':
			depth = max(depth-1, 0)
		case '=':
			declarations, dots = declarations+1, 0
		case ';', ',', ':':
			dots = 0
		case '.': // each part of an option's name is a level
			dots++
		}
		if deepest = max(deepest, depth); depth+dots > depthMax {
			return 0, errSchemaTooLarge
		}
	}
	return int64(declarations) * int64(packageBytesMax+(deepest+1)*(longest+1)), nil
}

// skippedBytes returns the length of the comment or string at the start of text, or 1 for a lone slash.
func skippedBytes(text string) int {
	through := func(end string) int {
		_, rest, _ := strings.Cut(text[2:], end)
		return len(text) - len(rest)
	}
	switch {
	case strings.HasPrefix(text, "//"):
		return through("\n")
	case strings.HasPrefix(text, "/*"):
		return through("*/")
	case text[0] == '/':
		return 1
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0], '\n':
			return i + 1
		}
	}
	return len(text)
}

func checkOneofs(file *descriptorpb.FileDescriptorProto) (err error) {
	walkMessages(file, func(name protoreflect.FullName, m *descriptorpb.DescriptorProto) {
		members := map[int32]int{}
		for _, field := range m.Field {
			if field.OneofIndex == nil {
				continue
			}
			if members[*field.OneofIndex]++; members[*field.OneofIndex] == oneofFieldsMax+1 {
				err = fmt.Errorf("a oneof of %.200s has more than %d fields", name, oneofFieldsMax)
			}
		}
	})
	return err
}

// descriptorNameBytes is fullNameBytes for a part of a serialized descriptor, in a scope whose name has a length.
func descriptorNameBytes(part protoreflect.Message, scope int) int64 {
	name := part.Descriptor().Fields().ByName("name")
	if name == nil {
		return 0
	}
	scope += 1 + len(part.Get(name).String())
	size := int64(packageBytesMax + scope)
	for field, value := range part.Range {
		if field.IsList() && field.Message() != nil {
			for i := range value.List().Len() {
				size += descriptorNameBytes(value.List().Get(i).Message(), scope)
			}
		}
	}
	return size
}
