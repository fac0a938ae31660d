package lint

import (
	"go/ast"
	"go/token"
	"strconv"
)

// finalName is the last name of an expression such as a.b.c; "" when it is none.
func finalName(expression ast.Expr) string {
	switch e := expression.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// constantText is the text of a string literal or of a sum of them, with gap for what is not constant in it.
func constantText(expression ast.Expr, gap string) string {
	switch e := expression.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return text
		}
	case *ast.BinaryExpr:
		return constantText(e.X, gap) + constantText(e.Y, gap)
	case *ast.ParenExpr:
		return constantText(e.X, gap)
	}
	return gap
}
