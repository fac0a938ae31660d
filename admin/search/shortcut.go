package search

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"ringlog/internal/base/jsonbytes"
)

// shortcut evaluates a.b.c and a.b.c == "text" on a document's index, without a CEL value for each step. It leaves
// every other case, including a missing field, to the node that CEL planned.
type shortcut struct {
	node
	variable string
	fields   []string
	compares bool
	text     types.String
}

// findShortcuts returns them by expression id, without their planned nodes.
func findShortcuts(root ast.Expr) map[int64]*shortcut {
	found := map[int64]*shortcut{}
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		id, s := e.ID(), &shortcut{}
		if call := e.AsCall(); call.FunctionName() == operators.Equals {
			if text, ok := call.Args()[1].AsLiteral().(types.String); ok && equalsOnlyText(text) {
				e, s.text, s.compares = call.Args()[0], text, true
			}
		}
		for ; e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly(); e = e.AsSelect().Operand() {
			s.fields = slices.Insert(s.fields, 0, e.AsSelect().FieldName())
			delete(found, e.ID())
		}
		if s.variable = e.AsIdent(); s.variable != "" && len(s.fields) > 0 {
			found[id] = s
		}
	}))
	return found
}

func (s *shortcut) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	variable, _ := frame.ResolveName(s.variable)
	if o, ok := variable.(*object); ok {
		if result := s.evaluate(o); result != nil {
			return result
		}
	}
	return s.node.Exec(frame)
}

func (s *shortcut) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, s.Exec)
}

func (s *shortcut) evaluate(o *object) ref.Val {
	t, ok := o.source.(*tree)
	if !ok {
		if len(s.fields) > 1 {
			return nil
		}
		header := o.source.lookUp(o.index, s.fields[0])
		if text, ok := header.(types.String); header != nil && s.compares {
			return types.Bool(ok && text == s.text)
		}
		return header
	}
	at, searched := o.index, 0
	for _, name := range s.fields {
		if t.raw(at)[0] != '{' {
			return nil
		}
		at, searched = t.member(at, name)
		if t.budget.work(searched); at == 0 {
			return nil
		}
	}
	if !s.compares {
		return t.at(at)
	}
	raw := t.raw(at)
	return types.Bool(raw[0] == '"' && len(raw)-2 <= jsonbytes.EscapeBytes*len(s.text) && string(t.content(at)) == string(s.text))
}
