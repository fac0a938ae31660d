package lint

import (
	"go/ast"
	"go/token"
	"slices"
)

// levelFiles negotiate, store or report the feature level itself. Everything else asks about a named feature.
var levelFiles = []string{"meta/level.go", "meta/feature.go", "broker/level.go", "server/level.go", "cluster/level.go", "cluster/floor.go",
	"cluster/rpc/methods.go", "frontend/kafka/update_features.go", "admin/clusterstatus/upgrade.go", "admin/health/facts.go"}

const levelRemedy = "add a feature to meta/feature.go, and ask Image.Finalized, Image.Allows, Image.RequireFeature or FeatureLevel.Has"

// checkLevels bans gates that name a feature level and not a feature.
func checkLevels(t *Tree) (findings []Finding) {
	for _, f := range t.Go {
		if f.Test || slices.Contains(levelFiles, f.Path) || f.Package != "meta" && !f.importsAny(t.Module+"/meta", t.Module+"/broker") {
			continue
		}
		report := func(at token.Pos, breach string) {
			findings = append(findings, Finding{Path: f.Path, Line: t.line(at), Breach: breach, Remedy: levelRemedy})
		}
		ast.Inspect(f.Syntax, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.Ident:
				if node.Name == "LevelRecovery" || node.Name == "RequiredLevel" {
					report(node.Pos(), "names a feature level with "+node.Name)
				}
			case *ast.CallExpr:
				if name := finalName(node.Fun); (name == "Supports" || name == "Require") && len(node.Args) == 1 {
					report(node.Pos(), "asks for a feature level with "+name)
				}
			case *ast.BinaryExpr:
				if node.Op.Precedence() == token.EQL.Precedence() && (isFeatureLevel(node.X) || isFeatureLevel(node.Y)) {
					report(node.Pos(), "compares feature levels")
				}
			}
			return true
		})
	}
	return findings
}

func isFeatureLevel(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		return slices.Contains([]string{"Level", "FoundingLevel", "supportedLevel"}, finalName(call.Fun))
	}
	return finalName(e) == "LevelInitial" || finalName(e) == "LevelMax"
}

func (f *GoFile) importsAny(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return f.localName(path) != "" })
}
