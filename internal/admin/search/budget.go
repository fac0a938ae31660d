package search

import (
	"context"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	// workMax bounds one evaluation. Reading a byte counts 1, and an operation stepWork.
	workMax  = 64 << 20
	stepWork = 64
	// allocatedBytesMax bounds the values that one evaluation creates. An element of a list counts valueBytes.
	allocatedBytesMax = 8 << 20
	valueBytes        = 64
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
