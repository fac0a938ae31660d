package search

import (
	"cmp"

	"cel.dev/cel-go/common/ast"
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
}

// rewrite adds the meter and the shortcuts to a checked expression. Its program needs the returned decorator.
func rewrite(checked *ast.AST, b *budget) (_ interpreter.InterpretableDecoratorV2, err error) {
	r := &rewriter{lastID: ast.MaxID(checked), wrappers: map[int64]func(node) node{}}
	m, shortcuts := &meter{budget: b, rewriter: r}, findShortcuts(checked.Expr())
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		err = cmp.Or(err, m.visit(e))
		if s := shortcuts[e.ID()]; s != nil {
			r.wrap(e, func(planned node) node { s.node = planned; return s })
		}
	}))
	return r.decorate, err
}

// wrap turns e into a call of wrapFunction. The operand keeps the id under which the checker described it.
func (r *rewriter) wrap(e ast.Expr, wrapper func(planned node) node) {
	factory := ast.NewExprFactory()
	operand := factory.NewUnspecifiedExpr(e.ID())
	operand.SetKindCase(e)
	r.lastID++
	e.SetKindCase(factory.NewLiteral(0, types.NullValue)) // so that only e is renumbered
	e.RenumberIDs(func(int64) int64 { return r.lastID })
	e.SetKindCase(factory.NewCall(r.lastID, wrapFunction, operand))
	r.wrappers[r.lastID] = wrapper
}

func (r *rewriter) decorate(planned node) (node, error) {
	if call, ok := planned.(interpreter.InterpretableCall); ok && call.Function() == wrapFunction {
		return r.wrappers[call.ID()](call.Args()[0]), nil
	}
	return planned, nil
}
