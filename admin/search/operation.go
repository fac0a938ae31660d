package search

import (
	"math"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// operator gets operands that are not errors.
type operator func(o *operation, left, right ref.Val) ref.Val

var binaryOperators = map[string]operator{
	operators.Add:           arithmetic(traits.Adder.Add),
	operators.Subtract:      arithmetic(traits.Subtractor.Subtract),
	operators.Multiply:      arithmetic(traits.Multiplier.Multiply),
	operators.Divide:        arithmetic(traits.Divider.Divide),
	operators.Modulo:        arithmetic(modulo),
	operators.Less:          ordering(-1, -1),
	operators.LessEquals:    ordering(-1, 0),
	operators.Greater:       ordering(1, 1),
	operators.GreaterEquals: ordering(0, 1),
	operators.Equals:        (*operation).equal,
	operators.NotEquals:     (*operation).notEqual,
	operators.In:            (*operation).in,
}

var arithmeticOperators = []string{operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo}

// mixedArithmetic tells the checker that integers and doubles can be combined. The result is dyn, so that it can
// be compared with either.
func mixedArithmetic() (options []cel.EnvOption) {
	for _, name := range arithmeticOperators {
		pairs := [][]*cel.Type{{cel.IntType, cel.DoubleType}, {cel.DoubleType, cel.IntType}}
		if name == operators.Modulo {
			pairs = append(pairs, []*cel.Type{cel.DoubleType, cel.DoubleType})
		}
		for _, pair := range pairs {
			options = append(options, cel.Function(name, cel.Overload(pair[0].String()+name+pair[1].String(), pair, cel.DynType)))
		}
	}
	return options
}

// operation replaces the node that CEL planned for a call with two operands.
type operation struct {
	node
	expression *expression
	name       string
	apply      operator
	operands   []node
	// staysText marks an operand whose string is never parsed: "3" + "4" is not 34, and n + "1" is no sum.
	staysText [2]bool
}

func newOperation(e *expression, name string, apply operator, operands []ast.Expr) *operation {
	o := &operation{expression: e, name: name, apply: apply}
	switch name { // the elements of joined lists are not joined text
	case overloads.Contains:
		return o
	case operators.In:
		operands = operands[:1]
	}
	for i, operand := range operands {
		o.staysText[i] = operand.AsCall().FunctionName() == operators.Add || name == operators.Add && isConstant(operand)
	}
	return o
}

func (o *operation) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	left := o.operands[0].Exec(frame)
	if types.IsError(left) {
		return left
	}
	right := o.operands[1].Exec(frame)
	if types.IsError(right) {
		return right
	}
	return o.apply(o, left, right)
}

func (o *operation) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, o.Exec)
}

// mismatch is the error for operands that the operator does not accept.
func (o *operation) mismatch(left, right ref.Val) ref.Val {
	if left.Type() == types.NullType || right.Type() == types.NullType {
		return types.WrapErr(errNull)
	}
	symbol, isOperator := operators.FindReverse(o.name)
	if !isOperator {
		symbol = o.name + "()"
	}
	return types.NewErr("cannot apply %s to %s and %s", symbol, typeName(left), typeName(right))
}

func typeName(v ref.Val) string {
	return strings.ToLower(strings.TrimPrefix(v.Type().TypeName(), "google.protobuf."))
}

// align parses a string that meets an operand of another type.
func (o *operation) align(left, right ref.Val) (ref.Val, ref.Val) {
	if !o.staysText[0] {
		left = parsedLike(left, right)
	}
	if !o.staysText[1] {
		right = parsedLike(right, left)
	}
	return left, right
}

// parsedPair parses two strings, or neither.
func parsedPair(left, right ref.Val, parse parser) (ref.Val, ref.Val) {
	if isText(left) && isText(right) {
		if l := parsed(left, parse); !isText(l) {
			if r := parsed(right, parse); !isText(r) {
				return l, r
			}
		}
	}
	return left, right
}

func arithmetic[Trait any](calculate func(Trait, ref.Val) ref.Val) operator {
	return func(o *operation, left, right ref.Val) ref.Val {
		l, r := o.align(left, right)
		if o.name != operators.Add && o.staysText == [2]bool{} { // + joins two strings
			l, r = parsedPair(l, r, parseNumber)
			l, r = parsedPair(l, r, parseTime)
		}
		l, r = sameNumberType(l, r)
		operand, ok := l.(Trait)
		if !ok {
			return o.mismatch(left, right)
		}
		result := calculate(operand, r)
		if types.IsError(result) && (!isNumber(l) || !isNumber(r)) {
			return o.mismatch(left, right)
		}
		return result
	}
}

func modulo(left, right ref.Val) ref.Val {
	l, isDouble := left.(types.Double)
	if r, ok := right.(types.Double); ok && isDouble {
		return types.Double(math.Mod(float64(l), float64(r)))
	}
	if l, ok := left.(traits.Modder); ok {
		return l.Modulo(right)
	}
	return types.NoSuchOverloadErr()
}

// sameNumberType keeps two integers exact if one type can hold both, and otherwise converts numbers to doubles.
func sameNumberType(left, right ref.Val) (ref.Val, ref.Val) {
	if left.Type() == right.Type() || !isNumber(left) || !isNumber(right) {
		return left, right
	}
	if left.Type() != types.DoubleType && right.Type() != types.DoubleType {
		for _, to := range [...]ref.Type{types.IntType, types.UintType} {
			if l, r := left.ConvertToType(to), right.ConvertToType(to); !types.IsError(l) && !types.IsError(r) {
				return l, r
			}
		}
	}
	return left.ConvertToType(types.DoubleType), right.ConvertToType(types.DoubleType)
}

// ordering is true if the sign of the comparison is between low and high.
func ordering(low, high types.Int) operator {
	return func(o *operation, left, right ref.Val) ref.Val {
		l, r := o.align(left, right)
		l, r = parsedPair(l, r, parseRFC3339) // as text, their zones and fractions would sort wrongly
		if comparer, ok := l.(traits.Comparer); ok {
			if sign, ok := comparer.Compare(r).(types.Int); ok {
				return types.Bool(low <= sign && sign <= high)
			}
		}
		return o.mismatch(left, right)
	}
}

func (o *operation) equal(left, right ref.Val) ref.Val {
	l, r := o.align(left, right)
	switch {
	case isTime(l) && (isNumber(r) || isText(r)), isTime(r) && (isNumber(l) || isText(l)): // a time in an unknown unit or layout
		return o.mismatch(left, right)
	case o.staysText[0] && isText(l) && isNumber(r), o.staysText[1] && isText(r) && isNumber(l): // + has joined what was meant as a sum
		return o.mismatch(left, right)
	case resemblesDocument(l) && isContainer(r):
		r = o.expression.asText(r)
	case resemblesDocument(r) && isContainer(l):
		l = o.expression.asText(l)
	}
	return types.Equal(l, r)
}

func (o *operation) notEqual(left, right ref.Val) ref.Val {
	result := o.equal(left, right)
	if equal, ok := result.(types.Bool); ok {
		return !equal
	}
	return result
}

func (o *operation) in(wanted, container ref.Val) ref.Val {
	switch container := container.(type) {
	case traits.Mapper:
		if _, binary := wanted.(types.Bytes); binary { // which would panic as the key of a Go map
			return types.False
		}
		return container.Contains(wanted)
	case traits.Lister:
		var otherwise ref.Val = types.False
		for i := range container.Size().(types.Int) {
			if result := o.equal(wanted, container.Get(i)); result == types.True {
				return result
			} else if types.IsError(result) {
				otherwise = result
			}
		}
		return otherwise
	}
	if container.Type() == types.NullType {
		return types.WrapErr(errNull)
	}
	return types.NewErr("cannot apply in to %s", typeName(container))
}

// contains finds text in a string, or an element in a list of scalars.
func (o *operation) contains(whole, part ref.Val) ref.Val {
	switch whole := whole.(type) {
	case types.String:
		if part, ok := part.(types.String); ok {
			return types.Bool(strings.Contains(string(whole), string(part)))
		}
	case traits.Lister:
		o.expression.budget.compare(whole)
		for i := range whole.Size().(types.Int) {
			if isContainer(whole.Get(i)) {
				return o.mismatch(whole, part)
			}
		}
		return o.in(part, whole)
	}
	return o.mismatch(whole, part)
}
