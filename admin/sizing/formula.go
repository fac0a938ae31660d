package sizing

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"math"
	"slices"
	"strconv"

	"ringlog/engine/readcache"
)

// formula is an arithmetic expression over inputs and earlier figures. The text
// that --explain prints is the text that is evaluated, so the two cannot differ.
// Formulas are constants of this package; a malformed one panics in every test.
type formula struct {
	expression ast.Expr
	operands   []string
}

// roundingSlack keeps a floating-point error from adding a broker.
const roundingSlack = 1e-12

func ceil(x float64) float64 { return math.Ceil(x * (1 - roundingSlack)) }

var functions = map[string]func([]float64) float64{
	"min":        slices.Min[[]float64],
	"max":        slices.Max[[]float64],
	"ceil":       func(x []float64) float64 { return ceil(x[0]) },
	"roundup":    func(x []float64) float64 { return ceil(x[0]/x[1]) * x[1] },
	"pow2":       func(x []float64) float64 { return math.Exp2(ceil(math.Log2(x[0]))) },
	"spare":      func(x []float64) float64 { return float64(readcache.SpareBytes(int64(x[0]), int64(x[1]))) },
	"writeback":  writeBackBytes,
	"saturated":  saturatedRate,
	"amplify":    diskBytesPerByte,
	"operations": operationsPerByte,
	"when": func(x []float64) float64 {
		if x[0] != 0 {
			return x[1]
		}
		return x[2]
	},
}

func compile(text string) formula {
	expression, err := parser.ParseExpr(text)
	if err != nil {
		panic(fmt.Sprintf("sizing: formula %q: %v", text, err))
	}
	f := formula{expression: expression}
	for node := range ast.Preorder(expression) {
		if name, ok := node.(*ast.Ident); ok && functions[name.Name] == nil && !slices.Contains(f.operands, name.Name) {
			f.operands = append(f.operands, name.Name)
		}
	}
	return f
}

func evaluate(expression ast.Expr, values map[string]float64) float64 {
	switch e := expression.(type) {
	case *ast.ParenExpr:
		return evaluate(e.X, values)
	case *ast.BasicLit:
		if value, err := strconv.ParseFloat(e.Value, 64); err == nil {
			return value
		}
	case *ast.Ident:
		if value, ok := values[e.Name]; ok {
			return value
		}
	case *ast.CallExpr:
		arguments := make([]float64, len(e.Args))
		for i, argument := range e.Args {
			arguments[i] = evaluate(argument, values)
		}
		return functions[e.Fun.(*ast.Ident).Name](arguments)
	case *ast.BinaryExpr:
		x, y := evaluate(e.X, values), evaluate(e.Y, values)
		switch e.Op {
		case token.ADD:
			return x + y
		case token.SUB:
			return x - y
		case token.MUL:
			return x * y
		case token.QUO:
			if x == 0 { // no work takes no time, even without capacity
				return 0
			}
			return x / y
		}
	}
	panic(fmt.Sprintf("sizing: cannot evaluate %v", expression))
}
