package search

import (
	"cmp"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// wrapFunction is not a name that an expression can use.
const wrapFunction = "@wrap"

// node is a step of a planned CEL program.
type node = interpreter.InterpretableV2

// rewriter puts nodes of this package around parts of an expression.
type rewriter struct {
	lastID   int64
	wrappers map[int64]func(planned node) node
	// operations replace the calls with these ids.
	operations map[int64]*operation
}

// rewrite adds the conversions, the meter and the shortcuts to a checked expression. Its program needs the returned decorator.
func rewrite(checked *ast.AST, owner *expression) (_ interpreter.InterpretableDecoratorV2, err error) {
	r := &rewriter{lastID: ast.MaxID(checked), wrappers: map[int64]func(node) node{}, operations: map[int64]*operation{}}
	m, shortcuts := &meter{budget: &owner.budget, rewriter: r}, findShortcuts(checked.Expr())
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		owner.coerce(r, e)
		err = cmp.Or(err, m.visit(e))
		if s := shortcuts[e.ID()]; s != nil {
			r.wrap(e, func(planned node) node { s.node = planned; return s })
		}
	}))
	return r.decorate, err
}

// eraseLoopTypes gives the loop variables of a parsed expression the type dyn. Otherwise each .map(a, {a: a}) doubles the
// size of a type, and the checker has no limit on time or memory.
func eraseLoopTypes(parsed *ast.AST) {
	r := &rewriter{lastID: ast.MaxID(parsed)}
	ast.PostOrderVisit(parsed.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.ComprehensionKind {
			r.call(overloads.TypeConvertDyn, e.AsComprehension().IterRange())
		}
	}))
}

// operandsOf includes the target of a method.
func operandsOf(call ast.CallExpr) []ast.Expr {
	if call.IsMemberFunction() {
		return append([]ast.Expr{call.Target()}, call.Args()...)
	}
	return call.Args()
}

func (r *rewriter) wrap(e ast.Expr, wrapper func(planned node) node) {
	r.call(wrapFunction, e)
	r.wrappers[r.lastID] = wrapper
}

// call turns e into a call with e as its operand, which keeps the id under which the checker described it.
func (r *rewriter) call(function string, e ast.Expr) {
	factory := ast.NewExprFactory()
	operand := factory.NewUnspecifiedExpr(e.ID())
	operand.SetKindCase(e)
	r.lastID++
	e.SetKindCase(factory.NewLiteral(0, types.NullValue)) // so that only e is renumbered
	e.RenumberIDs(func(int64) int64 { return r.lastID })
	e.SetKindCase(factory.NewCall(r.lastID, function, operand))
}

func (r *rewriter) decorate(planned node) (node, error) {
	if call, ok := planned.(interpreter.InterpretableCall); ok && call.Function() == wrapFunction {
		return r.wrappers[call.ID()](call.Args()[0]), nil
	} else if ok && call.Function() == overloads.TypeConvertDyn { // which matters only to the checker
		return call.Args()[0], nil
	} else if o := r.operations[planned.ID()]; ok && o != nil {
		o.node, o.operands = planned, call.Args()
		return o, nil
	}
	return planned, nil
}
