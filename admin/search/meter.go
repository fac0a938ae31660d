package search

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	regexProgramMax = 2000 // instructions of all patterns of an expression
	timeZoneWork    = 16 << 10
	// substringBytes of the argument of contains() count as one more pass: at worst it is compared at every position.
	substringBytes = 256
)

var errRegexTooLarge = errors.New("the regular expressions are too large")

// meter charges an expression's loops and operands to a budget, before the operation that uses them runs. CEL's own
// cost tracker charges afterwards, and halves the speed of a search.
type meter struct {
	budget    *budget
	rewriter  *rewriter
	regexSize int
}

func (m *meter) visit(e ast.Expr) error {
	switch b := m.budget; e.Kind() {
	case ast.StructKind:
		return errors.New("messages cannot be constructed")
	case ast.ComprehensionKind:
		step := e.AsComprehension().LoopStep()
		work := fixedWork(step)
		m.wrap(step, func(ref.Val) { b.work(work) })
		m.wrap(e.AsComprehension().IterRange(), b.iterate)
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			m.wrap(entry.AsMapEntry().Key(), b.compare)
		}
		m.wrap(e, b.copy)
	case ast.ListKind:
		m.wrap(e, b.copy)
	case ast.CallKind:
		return m.visitCall(e.AsCall())
	}
	return nil
}

func (m *meter) visitCall(call ast.CallExpr) error {
	b, operands := m.budget, operandsOf(call)
	charge := b.read
	switch name := call.FunctionName(); name {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.Conditional, operators.NotStrictlyFalse, overloads.TypeConvertDyn:
		return nil
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals,
		overloads.StartsWith, overloads.EndsWith:
		if slices.ContainsFunc(operands, isConstant) { // the shorter operand bounds the work
			return nil
		}
		charge = b.compare
	case operators.Index:
		operands, charge = operands[1:], b.compare
	case operators.In:
		charge = func(v ref.Val) {
			if _, lazy := v.(*object); !lazy { // which charges for its lookups
				b.compare(v)
			}
		}
	case operators.Add, overloads.TypeConvertString, overloads.TypeConvertBytes, "lower", "upper":
		for _, operand := range operands {
			if !strings.HasPrefix(operand.AsIdent(), "@") { // a macro's accumulator grows in place
				m.wrapAlways(operand, b.copy)
			}
		}
		return nil
	case overloads.Contains:
		var textBytes int
		m.wrapAlways(operands[0], func(v ref.Val) { textBytes = byteSize(v) })
		m.wrapAlways(operands[1], func(v ref.Val) { b.work(textBytes * (1 + byteSize(v)/substringBytes)) })
		return nil
	case overloads.Matches:
		return m.visitMatches(operands[0], operands[1])
	default:
		if strings.HasPrefix(name, "get") && len(operands) == 2 {
			return m.visitTimeZone(operands[1])
		}
	}
	for _, operand := range operands {
		m.wrap(operand, charge)
	}
	return nil
}

func (m *meter) visitMatches(text, pattern ast.Expr) error {
	source, ok := pattern.AsLiteral().(types.String)
	if !ok {
		return errors.New("the pattern of matches() must be a string in quotes")
	}
	if m.regexSize += regexParseSize(string(source)); m.regexSize > regexProgramMax {
		return errRegexTooLarge
	}
	size, err := regexSize(string(source))
	if m.regexSize += size; m.regexSize > regexProgramMax {
		return errRegexTooLarge
	}
	m.wrapAlways(text, func(v ref.Val) { m.budget.work(size * byteSize(v)) })
	return err
}

// visitTimeZone rejects an unknown zone, with which no record would match. CEL loads a zone's file at each use.
func (m *meter) visitTimeZone(zone ast.Expr) error {
	if name, ok := zone.AsLiteral().(types.String); ok && !strings.Contains(string(name), ":") {
		if _, err := time.LoadLocation(string(name)); err != nil {
			return fmt.Errorf(`unknown time zone %q; an offset such as "+01:00" works everywhere`, string(name))
		}
	}
	m.wrapAlways(zone, func(v ref.Val) { m.budget.work(timeZoneWork + byteSize(v)) })
	return nil
}

func isConstant(e ast.Expr) bool {
	return e.Kind() == ast.LiteralKind ||
		e.Kind() == ast.ListKind && !slices.ContainsFunc(e.AsList().Elements(), func(e ast.Expr) bool { return !isConstant(e) })
}

// fixedWork is the work of an expression apart from its variable operands and repetitions.
func fixedWork(e ast.Expr) (work int) {
	ast.PostOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) { work += stepWork + byteSize(e.AsLiteral()) }))
	return work
}

func (m *meter) wrap(e ast.Expr, charge func(ref.Val)) {
	if !isConstant(e) {
		m.wrapAlways(e, charge)
	}
}

func (m *meter) wrapAlways(e ast.Expr, charge func(ref.Val)) {
	m.rewriter.wrap(e, func(planned node) node { return &metered{planned, charge} })
}

// metered charges for the result of an operand.
type metered struct {
	node
	charge func(ref.Val)
}

func (m *metered) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	result := m.node.Exec(frame)
	m.charge(result)
	return result
}

func (m *metered) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, m.Exec)
}
