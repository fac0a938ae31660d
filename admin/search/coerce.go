package search

import (
	"errors"
	"fmt"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// CEL never converts an operand, but JSON has one number type and no time type, and headers are text. This file puts
// conversions around the operands of functions, and replaces binary operators with those of operation.go.
//
// CEL yields an error as a value, which spreads to the result unless && or || decides without it. An absent field or a
// null is no match. Every other error becomes a TypeError.

// TypeError is the error of Match for a record on whose values the expression failed. Unlike a record that could not be
// examined, it counts as no match: the caller warns and continues.
type TypeError struct{ cause error }

func (e *TypeError) Error() string { return fmt.Sprintf("%.200s", e.cause.Error()) }

var errNull = errors.New("the operand is null")

// isAbsence reports whether err stands for a null, or for a missing field or element. CEL exports no type for these.
func isAbsence(err *types.Err) bool {
	if err.Unwrap() == errNull {
		return true
	}
	message := err.Error()
	return strings.HasPrefix(message, "no such key") || strings.HasPrefix(message, "index out of bounds")
}

// coerce must see a call before the meter does, so that the meter charges for the converted operands.
func (e *expression) coerce(r *rewriter, expr ast.Expr) {
	if expr.Kind() == ast.ComprehensionKind {
		r.convert(expr.AsComprehension().IterRange(), notNull)
	}
	if expr.Kind() != ast.CallKind {
		return
	}
	name, operands := expr.AsCall().FunctionName(), operandsOf(expr.AsCall())
	if apply := binaryOperators[name]; apply != nil {
		r.operations[expr.ID()] = newOperation(e, name, apply, operands)
		return
	}
	convert := notNull
	switch name {
	case operators.Index, operators.NotStrictlyFalse, overloads.TypeConvertDyn, overloads.TypeConvertType:
		return
	case operators.Conditional:
		operands = operands[:1]
	case operators.LogicalOr:
		convert = e.alternative
	case operators.Negate:
		convert = func(v ref.Val) ref.Val { return notNull(parsed(v, parseNumber)) }
	case overloads.Contains:
		r.operations[expr.ID()] = newOperation(e, name, (*operation).contains, operands)
		convert = e.asText
	case overloads.StartsWith, overloads.EndsWith, overloads.Matches, overloads.TypeConvertString, "lower", "upper":
		convert = e.asText
	case overloads.TypeConvertTimestamp:
		convert = asRFC3339
	default:
		if strings.HasPrefix(name, "get") { // such as getHours
			r.convert(operands[0], func(v ref.Val) ref.Val { return notNull(parsed(v, parseTimeOrDuration)) })
			operands = operands[1:]
		}
	}
	for _, operand := range operands {
		r.convert(operand, convert)
	}
}

func notNull(v ref.Val) ref.Val {
	if _, null := v.(types.Null); null {
		return types.WrapErr(errNull)
	}
	return v
}

// alternative records the type error of an operand of ||, which passes on only its first error.
func (e *expression) alternative(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Bool, types.Null:
	case *types.Err:
		e.noteFailure(v)
	default:
		e.noteFailure(types.NewErr("cannot apply || to %s", v.Type().TypeName()).(*types.Err))
	}
	return notNull(v)
}

func (e *expression) noteFailure(err *types.Err) {
	if e.failure == nil && !isAbsence(err) {
		e.failure = &TypeError{err}
	}
}

// asText converts the operand of a string function. An array inside a document stays a list.
func (e *expression) asText(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Bytes:
		return e.budget.newString(v)
	case types.Double:
		var t transcoder
		t.float(float64(v), 64)
		return types.String(t.out)
	case types.Int, types.Uint, types.Bool:
		return v.ConvertToType(types.StringType)
	case *object:
		if t, ok := v.source.(*tree); ok {
			return t.asText(v.index)
		}
	case traits.Lister:
		for part, whole := range e.contents {
			if whole == ref.Val(v) {
				return e.trees[part].asText(0)
			}
		}
	}
	return notNull(v)
}

func (r *rewriter) convert(e ast.Expr, convert func(ref.Val) ref.Val) {
	if !isConstant(e) {
		r.wrap(e, func(planned node) node { return &converted{planned, convert} })
	}
}

// converted changes the result of an operand.
type converted struct {
	node
	convert func(ref.Val) ref.Val
}

func (c *converted) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	return c.convert(c.node.Exec(frame))
}

func (c *converted) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, c.Exec)
}
