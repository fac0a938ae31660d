package search

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// isSet reports whether e is a list of constants without bytes, which CEL turns into a Go map for the operator in.
func isSet(e ast.Expr) bool {
	return isConstant(e) && !slices.ContainsFunc(e.AsList().Elements(), func(e ast.Expr) bool {
		_, binary := e.AsLiteral().(types.Bytes)
		return binary
	})
}

// hashable replaces bytes, whose lookup in a set would panic, with a value that no set contains.
type hashable struct{ node }

func (h hashable) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	result := h.node.Exec(frame)
	if _, binary := result.(types.Bytes); binary {
		return types.BytesType
	}
	return result
}

func (h hashable) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, h.Exec)
}
