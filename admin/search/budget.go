package search

import (
	"context"
	"regexp"
	"regexp/syntax"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

const (
	// workMax bounds one evaluation. Reading a byte counts 1, and an operation stepWork.
	workMax  = 64 << 20
	stepWork = 64
	// allocatedBytesMax bounds the values that one evaluation creates. An element of a list counts valueBytes.
	allocatedBytesMax = 8 << 20
	valueBytes        = 64
	mapBytes          = 384
	// cancelCheckWork is the work between two checks of the context.
	cancelCheckWork = 64 << 10
)

// budget ends an evaluation with the panic that cel.Program.Eval turns into an error.
type budget struct {
	ctx               context.Context
	worked, allocated int
}

func (b *budget) work(amount int) {
	before := b.worked
	if b.worked += amount; b.worked > workMax {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded, Message: "the expression exceeds its cost limit"})
	}
	if before/cancelCheckWork != b.worked/cancelCheckWork && b.ctx.Err() != nil {
		panic(interpreter.EvalCancelledError{Cause: interpreter.ContextCancelled, Message: "the search was cancelled"})
	}
}

func (b *budget) allocate(size int) {
	if b.allocated += size; b.allocated > allocatedBytesMax {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded, Message: "the expression exceeds its memory limit"})
	}
}

func (b *budget) newString(text []byte) ref.Val {
	b.allocate(len(text))
	return types.String(text)
}

// byteSize is zero for anything but a string or bytes.
func byteSize(v ref.Val) int {
	switch v := v.(type) {
	case types.String:
		return len(v)
	case types.Bytes:
		return len(v)
	}
	return 0
}

// read charges for a pass over a string or bytes.
func (b *budget) read(v ref.Val) { b.work(byteSize(v)) }

// iterate charges for the start of a loop: CEL copies all keys of a map, even if the loop ends at the first.
func (b *budget) iterate(v ref.Val) {
	b.read(v)
	if members, ok := v.(traits.Mapper); ok {
		b.work(stepWork * int(members.Size().(types.Int)))
	}
}

// copy charges for a shallow copy.
func (b *budget) copy(v ref.Val) {
	switch v := v.(type) {
	case traits.Lister:
		b.allocate(valueBytes * int(v.Size().(types.Int)))
	case traits.Mapper:
		b.allocate(mapBytes + 2*valueBytes*int(v.Size().(types.Int)))
	default:
		b.allocate(byteSize(v))
	}
}

// compare charges for a pass over all that a value contains, which is far more than its memory if it shares parts.
func (b *budget) compare(v ref.Val) {
	switch b.work(stepWork + byteSize(v)); v := v.(type) {
	case *object:
		b.work(v.source.weight(v.index))
	case traits.Iterable:
		for elements := v.Iterator(); elements.HasNext() == types.True; {
			element := elements.Next()
			b.compare(element)
			if members, ok := v.(traits.Mapper); ok {
				b.compare(members.Get(element))
			}
		}
	}
}

// wideRange finds the end of a range beyond ASCII.
var wideRange = regexp.MustCompile(`-(\\x\{|[^[:ascii:]])`)

// regexParseSize charges, in instructions, for what is slow to parse: a named class is copied at each use, and after the
// flag (?i) a range is folded one character at a time.
func regexParseSize(pattern string) int {
	const classSize, foldedRangeSize = 10, 100
	size := classSize * strings.Count(strings.ToLower(pattern), `\p`)
	if strings.Contains(pattern, "(?") {
		size += foldedRangeSize * len(wideRange.FindAllStringIndex(pattern, -1))
	}
	return size
}

// regexSize estimates the instructions of a pattern without compiling it, which can take a hundred megabytes.
func regexSize(pattern string) (int, error) {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0, err
	}
	var size func(*syntax.Regexp) int
	size = func(r *syntax.Regexp) int {
		total := 1 + len(r.Rune)/64 // a class such as \pL has hundreds of ranges
		if r.Op == syntax.OpLiteral {
			total = len(r.Rune)
		}
		for _, sub := range r.Sub {
			total += size(sub)
		}
		return total * max(1, r.Min, r.Max)
	}
	return size(parsed), nil
}
